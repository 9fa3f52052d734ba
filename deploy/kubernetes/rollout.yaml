# Generated from the Helm chart by deploy/kubernetes/generate. README.md has the commands.
---
# Replaces the pods after the StatefulSet has changed.
apiVersion: batch/v1
kind: Job
metadata:
  name: pushrail-rollout
  namespace: pushrail
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    # Argo CD would run Helm's hook only once all pods are ready, so the job could not replace a broken one.
    argocd.argoproj.io/hook: Sync
spec:
  activeDeadlineSeconds: 1800
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pushrail-rollout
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
      serviceAccountName: pushrail-rollout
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
              # Replaces the outdated pods one at a time, and only while all other nodes are ready.
              account=/var/run/secrets/kubernetes.io/serviceaccount
              namespace=namespaces/$(cat $account/namespace)
              server=$KUBERNETES_SERVICE_HOST
              [[ $server != *:* ]] || server=[$server]
              api() {
                curl -fsS --max-time 10 --cacert $account/ca.crt -H @<(echo "authorization: Bearer $(cat $account/token)") \
                  "https://$server:$KUBERNETES_SERVICE_PORT/$1?pretty=false" "${@:2}"
              }
              # Prints the first value of a field in a JSON document.
              field() { grep -oP "\"$1\":\"?\K[^\",}]+" <<<"$2" | head -n 1; }
              # Calls the nodes directly, because Kubernetes can take a minute to notice that a machine has failed.
              ready_except() {
                local n
                for n in $(seq "$replicas"); do
                  [ "$n" = "$1" ] || curl -fs --max-time 5 --cacert /etc/pushrail/secrets/ca.crt -o /dev/null \
                    "https://pushrail-$n.pushrail-nodes:7402/readyz" || { echo "waiting for pushrail-$n"; return 1; }
                done
              }
              # `helm rollback` and `kubectl apply` can lower the replicas and delete pods that are still members. The remaining pods
              # are then a bare majority. This job has no API key to list the members, so it looks for the deleted pods' volumes.
              no_member_is_missing() {
                local n status
                for n in $(seq $((replicas + 1)) 5); do
                  status=$(api "api/v1/$namespace/persistentvolumeclaims/data-pushrail-$n" -o /dev/null -w '%{http_code}' 2>/dev/null)
                  [ "$status" != 404 ] || continue
                  echo "waiting for pushrail-$n, which may be a member: raise replicas, or remove the member and delete its volume"
                  return 1
                done
              }
              # An eviction respects the disruption budget, so it cannot coincide with the draining of another pod's machine.
              evict() {
                api "api/v1/$namespace/pods/$1/eviction" -o /dev/null -H 'content-type: application/json' \
                  -d "{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}"
              }
              started=no
              while sleep 1; do
                set=$(api "apis/apps/v1/$namespace/statefulsets/pushrail") || continue
                [ "$(field observedGeneration "$set")" = "$(field generation "$set")" ] || continue
                replicas=$(field replicas "$set")
                available=$(field availableReplicas "$set")
                current=0
                for n in $(seq "$replicas" -1 1); do
                  pod=$(api "api/v1/$namespace/pods/pushrail-$n") || continue
                  if [ "$(field controller-revision-hash "$pod")" = "$(field updateRevision "$set")" ]; then
                    current=$((current + 1))
                    continue
                  fi
                  started=yes
                  [[ $pod != *'"deletionTimestamp"'* ]] || continue
                  no_member_is_missing || continue
                  ready_except "$n" || continue
                  # Keep a ready pod until the previous replacement has been ready for minReadySeconds.
                  [ "$available" = "$replicas" ] || ! grep -qP '"type":"Ready",[^}]*"status":"True"' <<<"$pod" || continue
                  if evict "pushrail-$n"; then
                    echo "replacing pushrail-$n"
                    break
                  fi
                done
                # If no pod was outdated, do not wait for readiness: new pods become ready only after they are added as members.
                if [ $current = "$replicas" ] && { [ $started = no ] || { ready_except 0 && [ "$available" = "$replicas" ]; }; }; then
                  echo 'all pods are up to date'
                  exit 0
                fi
              done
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
              - secret: {name: pushrail, items: [{key: ca.crt, path: ca.crt}]}
