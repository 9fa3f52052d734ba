# Generated from the Helm chart by deploy/kubernetes/generate. README.md has the commands.
---
# Forms the cluster at the first install. Nodes never form one by themselves.
apiVersion: batch/v1
kind: Job
metadata:
  name: pushrail-init
  namespace: pushrail
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # Argo CD would run Helm's hook only once the pods are ready, and they need this job to become ready.
    argocd.argoproj.io/hook: Sync
spec:
  activeDeadlineSeconds: 1800
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pushrail-init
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
          command:
            - bash
            - -euc
            - |
              # Forms the cluster. Running nodes that already belong to one are not changed.
              if [ ! -s "$PUSHRAIL_API_KEY_FILE" ]; then
                echo 'No cluster was formed, because the Secret pushrail has no first-key.'
                exit 0
              fi
              members=()
              for n in $(seq "$REPLICAS"); do
                host=pushrail-$n.pushrail-nodes
                until id=$(curl -fsS --max-time 5 --cacert "$PUSHRAIL_CA_FILE" -o /dev/null -w '%header{pushrail-node}' \
                  "https://$host:7402/healthz"); do sleep 2; done
                members+=(--member "$id=$host:7401,$host:7400,$host:7402")
              done
              until pushrail cluster init "${members[@]}"; do sleep 2; done
              for n in $(seq "$REPLICAS"); do
                until curl -fsS --max-time 5 --cacert "$PUSHRAIL_CA_FILE" "https://pushrail-$n.pushrail-nodes:7402/readyz"; do
                  sleep 2
                done
              done
          env:
            - {name: REPLICAS, value: "3"}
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
              - secret: {name: pushrail, items: [{key: ca.crt, path: ca.crt}]}
              - secret: {name: pushrail, optional: true, items: [{key: first-key, path: first-key}]}
