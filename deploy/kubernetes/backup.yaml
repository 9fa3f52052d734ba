# Generated from the Helm chart by deploy/kubernetes/generate. README.md has the commands.
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
  namespace: pushrail
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 200Gi}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: backup
  namespace: pushrail
spec:
  schedule: "17 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: 10800
      backoffLimit: 2
      template:
        metadata:
          labels:
            app.kubernetes.io/name: pushrail-backup
        spec:
          # Keeps Kubernetes from setting variables such as PUSHRAIL_PORT, which look like configuration.
          enableServiceLinks: false
          securityContext:
            fsGroup: 7400
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 7400
            runAsNonRoot: true
            runAsUser: 7400
            seccompProfile:
              type: RuntimeDefault
          automountServiceAccountToken: false
          restartPolicy: Never
          containers:
            - name: pushrail
              image: registry.example.com/pushrail:0.3.0
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
              command:
                - bash
                - -euc
                - |
                  # Uses the bootstrap key until the Secret pushrail-backup exists.
                  key=/etc/pushrail/secrets/api-key
                  [ -s $key ] || key=/etc/pushrail/secrets/first-key
                  exec pushrail cluster backup --ca-file /etc/pushrail/secrets/ca.crt --api-key-file $key \
                    --server=https://pushrail-{1,2,3}.pushrail-nodes:7400 "$@"
              # Each run transfers only what has changed, and replaces the previous backup.
              args: [backup, --to=/backups/latest]
              resources:
                requests: {cpu: 100m, memory: 256Mi}
              volumeMounts:
                - {name: backups, mountPath: /backups}
                - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
                - {name: tmp, mountPath: /tmp}
          volumes:
            - name: tmp
              emptyDir: {}
            - name: backups
              persistentVolumeClaim: {claimName: backups}
            - name: secrets
              projected:
                defaultMode: 0440
                sources:
                  - secret: {name: pushrail, items: [{key: ca.crt, path: ca.crt}]}
                  - secret: {name: pushrail-backup, optional: true, items: [{key: api-key, path: api-key}]}
                  - secret: {name: pushrail, optional: true, items: [{key: first-key, path: first-key}]}
