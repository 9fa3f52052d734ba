{{- if gt (int .Values.maintenance) (int .Values.replicas) -}}
{{- fail "maintenance must be the number of a pod, and so cannot exceed replicas" -}}
{{- end -}}
{{- if .Values.maintenance -}}
{{- $s3 := .Values.backup.s3 -}}
{{- $volume := and .Values.backup.enabled (not $s3.url) -}}
# Mounts a stopped node's volume and the backups, for `pushrail cluster restore` and `pushrail doctor --data-dir`.
apiVersion: v1
kind: Pod
metadata:
  name: maintenance
  namespace: {{ .Release.Namespace }}
  {{- with .Values.podLabels }}
  labels: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- include "pushrail.jobPod" . | nindent 2 }}
  automountServiceAccountToken: false
  {{- with $s3.serviceAccountName | default (include "pushrail.serviceAccount" .) }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  terminationGracePeriodSeconds: 1
  containers:
    - {{ include "pushrail.container" . | indent 6 | trim }}
      command: [sleep, infinity]
      envFrom:
        - secretRef: {name: pushrail-s3, optional: true}
      volumeMounts:
        - {name: data, mountPath: /var/lib/pushrail}
        {{- if $volume }}
        - {name: backups, mountPath: /backups}
        {{- end }}
        - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - name: tmp
      emptyDir: {}
    - name: data
      persistentVolumeClaim: {claimName: data-pushrail-{{ .Values.maintenance }}}
    {{- if $volume }}
    - name: backups
      persistentVolumeClaim: {claimName: backups}
    {{- end }}
    - name: secrets
      secret: {secretName: pushrail, defaultMode: 0440}
{{- end }}
