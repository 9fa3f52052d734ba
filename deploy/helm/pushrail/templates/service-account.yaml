{{- $account := .Values.serviceAccount | default dict -}}
{{- if eq (include "pushrail.serviceAccount" .) "pushrail-rollout" }}
  {{- fail "serviceAccount.name cannot be pushrail-rollout, because that account can evict the nodes" }}
{{- end }}
{{- if and $account.annotations (not $account.create) }}
  {{- fail "serviceAccount.annotations needs serviceAccount.create" }}
{{- end }}
{{- if $account.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "pushrail.serviceAccount" . | quote }}
  namespace: {{ .Release.Namespace }}
  {{- with $account.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
