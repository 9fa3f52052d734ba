# Generated from the Helm chart by deploy/kubernetes/generate. README.md has the commands.
---
# Mounts a stopped node's volume and the backups, for `pushrail cluster restore` and `pushrail doctor --data-dir`.
apiVersion: v1
kind: Pod
metadata:
  name: maintenance
  namespace: pushrail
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
  terminationGracePeriodSeconds: 1
  containers:
    - name: pushrail
      image: registry.example.com/pushrail:0.3.0
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
      command: [sleep, infinity]
      envFrom:
        - secretRef: {name: pushrail-s3, optional: true}
      volumeMounts:
        - {name: data, mountPath: /var/lib/pushrail}
        - {name: backups, mountPath: /backups}
        - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
        - {name: tmp, mountPath: /tmp}
  volumes:
    - name: tmp
      emptyDir: {}
    - name: data
      persistentVolumeClaim: {claimName: data-pushrail-1}
    - name: backups
      persistentVolumeClaim: {claimName: backups}
    - name: secrets
      secret: {secretName: pushrail, defaultMode: 0440}
