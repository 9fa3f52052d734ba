{{- if not .Values.maintenance -}}
# Replaces the pods after the StatefulSet has changed.
apiVersion: batch/v1
kind: Job
metadata:
  name: pushrail-rollout
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # Argo CD would run Helm's hook only once all pods are ready, so the job could not replace a broken one.
    argocd.argoproj.io/hook: Sync
spec:
  activeDeadlineSeconds: {{ int .Values.jobDeadlineSeconds }}
  template:
    metadata:
      {{- include "pushrail.labels" (list . "pushrail-rollout") | nindent 6 }}
    spec:
      {{- include "pushrail.jobPod" . | nindent 6 }}
      serviceAccountName: pushrail-rollout
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
        - {{ include "pushrail.container" . | indent 10 | trim }}
          {{- include "pushrail.script" (.Files.Get "scripts/rollout.sh") | nindent 10 }}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          volumeMounts:
            - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: secrets
          projected:
            sources:
              - secret: {name: {{ include "pushrail.caSecret" . }}, items: [{key: ca.crt, path: ca.crt}]}
{{- end }}
