{{- if not .Values.maintenance -}}
# Forms the cluster at the first install. Nodes never form one by themselves.
apiVersion: batch/v1
kind: Job
metadata:
  name: pushrail-init
  namespace: {{ .Release.Namespace }}
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # Argo CD would run Helm's hook only once the pods are ready, and they need this job to become ready.
    argocd.argoproj.io/hook: Sync
spec:
  activeDeadlineSeconds: {{ int .Values.jobDeadlineSeconds }}
  template:
    metadata:
      {{- include "pushrail.labels" (list . "pushrail-init") | nindent 6 }}
    spec:
      {{- include "pushrail.jobPod" . | nindent 6 }}
      automountServiceAccountToken: false
      {{- with include "pushrail.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
        - {{ include "pushrail.container" . | indent 10 | trim }}
          {{- include "pushrail.script" (.Files.Get "scripts/init.sh") | nindent 10 }}
          env:
            - {name: REPLICAS, value: "{{ .Values.replicas }}"}
            - {name: PUSHRAIL_SERVER, value: "https://pushrail-1.pushrail-nodes:7400"}
            - {name: PUSHRAIL_CA_FILE, value: /etc/pushrail/secrets/ca.crt}
            - {name: PUSHRAIL_API_KEY_FILE, value: /etc/pushrail/secrets/first-key}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          volumeMounts:
            - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: {{ include "pushrail.caSecret" . }}, items: [{key: ca.crt, path: ca.crt}]}
              - secret: {name: pushrail, optional: true, items: [{key: first-key, path: first-key}]}
{{- end }}
