{{/*
`helm upgrade --reuse-values` ignores the new chart's values.yaml. The security defaults are therefore in this file, and
templates read newer values with parentheses, as in `(.Values.service).annotations`, which allow a missing parent.
*/}}

{{/* The settings that all pods share. */}}
{{- define "pushrail.pod" -}}
{{- $security := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not .Values.platformAssignsUser }}
  {{- $security = merge $security (dict "runAsUser" 7400 "runAsGroup" 7400 "fsGroup" 7400) }}
{{- end -}}
# Keeps Kubernetes from setting variables such as PUSHRAIL_PORT, which look like configuration.
enableServiceLinks: false
securityContext: {{- mergeOverwrite $security (.Values.podSecurityContext | default dict) | toYaml | nindent 2 }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.dnsConfig }}
dnsConfig: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The settings of the pods that are not nodes. Rules that keep nodes apart could leave no machine for these pods. */}}
{{- define "pushrail.jobPod" -}}
{{ include "pushrail.pod" . }}
{{- with (.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end }}

{{/* The nodes' default affinity. */}}
{{- define "pushrail.affinity" -}}
podAntiAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    - topologyKey: kubernetes.io/hostname
      labelSelector:
        matchLabels: {app.kubernetes.io/name: pushrail}
{{- end }}

{{/* A pod's labels, from a list of the chart's context and the value of the name label. */}}
{{- define "pushrail.labels" -}}
{{- $labels := (first .).Values.podLabels | default dict }}
{{- if hasKey $labels "app.kubernetes.io/name" }}
  {{- fail "podLabels cannot set app.kubernetes.io/name, because the chart selects its pods by that label" }}
{{- end -}}
labels: {{- merge (dict "app.kubernetes.io/name" (last .)) $labels | toYaml | nindent 2 }}
{{- end }}

{{/* The name of the pods' service account. It is empty for the namespace's default account. */}}
{{- define "pushrail.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}pushrail{{ end }}{{ end }}
{{- end }}

{{/* The settings that all containers share. */}}
{{- define "pushrail.container" -}}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) -}}
name: pushrail
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
securityContext: {{- mergeOverwrite $security (.Values.securityContext | default dict) | toYaml | nindent 2 }}
{{- end }}

{{/* A container's command, from the text of a script. */}}
{{- define "pushrail.script" -}}
command:
  - bash
  - -euc
  - |
    {{- trim . | nindent 4 }}
{{- end }}

{{/* The name of the Secret that contains ca.crt. */}}
{{- define "pushrail.caSecret" -}}
{{ ternary "pushrail-tls" "pushrail" .Values.certManager.enabled }}
{{- end }}

{{/* The spec of a PersistentVolumeClaim, from a `storage` value. */}}
{{- define "pushrail.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .size }}}
{{- end }}
