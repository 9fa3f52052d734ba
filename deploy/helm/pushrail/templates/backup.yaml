{{- $s3 := .Values.backup.s3 -}}
{{- $needsScratch := and $s3.url (not $s3.incremental) -}}
{{- $scratchVolume := and $needsScratch ($s3.scratchVolume).enabled -}}
{{- if and $s3.recipients (not $s3.url) }}
  {{- fail "backup.s3.recipients needs backup.s3.url, because backups on a volume are not encrypted" }}
{{- end }}
{{- if and $s3.incremental (not $s3.url) }}
  {{- fail "backup.s3.incremental needs backup.s3.url; backups on a volume always reuse unchanged files" }}
{{- end }}
{{- if .Values.backup.enabled -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: backup
  namespace: {{ .Release.Namespace }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  {{- if .Values.maintenance }}
  suspend: true
  {{- end }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int .Values.backup.deadlineSeconds }}
      backoffLimit: 2
      template:
        metadata:
          {{- include "pushrail.labels" (list . "pushrail-backup") | nindent 10 }}
        spec:
          {{- include "pushrail.jobPod" . | nindent 10 }}
          automountServiceAccountToken: false
          {{- with $s3.serviceAccountName | default (include "pushrail.serviceAccount" .) }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          restartPolicy: Never
          containers:
            - {{ include "pushrail.container" . | indent 14 | trim }}
              {{- include "pushrail.script" (.Files.Get "scripts/backup.sh") | nindent 14 }}
              {{- if $s3.url }}
              args:
                - backup
                - {{ print "--to=" $s3.url | quote }}
                - --keep={{ int $s3.keep }}
                {{- if $s3.incremental }}
                - --incremental
                {{- end }}
                {{- range $s3.recipients }}
                - {{ print "--recipient=" . | quote }}
                {{- end }}
              envFrom:
                - secretRef: {name: pushrail-s3, optional: true}
              resources:
                requests: {cpu: 100m, memory: 256Mi{{ if and $needsScratch (not $scratchVolume) }}, ephemeral-storage: {{ $s3.scratchSize }}{{ end }}}
              {{- else }}
              # Each run transfers only what has changed, and replaces the previous backup.
              args: [backup, --to=/backups/latest]
              resources:
                requests: {cpu: 100m, memory: 256Mi}
              {{- end }}
              volumeMounts:
                {{- if not $s3.url }}
                - {name: backups, mountPath: /backups}
                {{- end }}
                - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: tmp
              {{- if $scratchVolume }}
              persistentVolumeClaim: {claimName: backup-scratch}
              {{- else if $s3.url }}
              emptyDir: {sizeLimit: {{ $s3.scratchSize }}}
              {{- else }}
              emptyDir: {}
            - name: backups
              persistentVolumeClaim: {claimName: backups}
              {{- end }}
            - name: secrets
              projected:
                defaultMode: 0440
                sources:
                  - secret: {name: {{ include "pushrail.caSecret" . }}, items: [{key: ca.crt, path: ca.crt}]}
                  - secret: {name: pushrail-backup, optional: true, items: [{key: api-key, path: api-key}]}
                  - secret: {name: pushrail, optional: true, items: [{key: first-key, path: first-key}]}
{{- if not $s3.url }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  {{- include "pushrail.claim" .Values.backup.storage | nindent 2 }}
{{- else if $scratchVolume }}
---
# All runs share one claim. With ephemeral volumes, each finished pod in the CronJob's history would keep its own.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backup-scratch
  namespace: {{ .Release.Namespace }}
spec:
  {{- include "pushrail.claim" (merge (dict) $s3.scratchVolume .Values.storage) | nindent 2 }}
{{- end }}
{{- end }}
