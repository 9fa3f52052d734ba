# Generated from the Helm chart by deploy/kubernetes/generate. README.md has the commands.
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pushrail
  namespace: pushrail
spec:
  serviceName: pushrail-nodes
  replicas: 3
  ordinals: {start: 1}
  # No node is ready without a majority, so the pods must start together.
  podManagementPolicy: Parallel
  # A rolling update of parallel pods deletes a pod even while another is down, which loses the majority. The job
  # pushrail-rollout replaces the pods instead.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels: {app.kubernetes.io/name: pushrail}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: pushrail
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
      # The grace period must be longer than the preStop sleep and the node's `shutdown.limit` together.
      terminationGracePeriodSeconds: 45
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
          - labelSelector:
              matchLabels:
                app.kubernetes.io/name: pushrail
            topologyKey: kubernetes.io/hostname
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: pushrail}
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
              # Starts the node with the ID that is stored in its volume.
              file=/var/lib/pushrail/node-id
              if [ ! -s $file ]; then
                # Pods 1 to 3 are never removed, so they use their own number, as does any volume that has data but no ID yet. The
                # other pods come and go, and a cluster never accepts an ID twice, so their IDs start with the time.
                id=$POD_NUMBER
                [ "$id" -le 3 ] || [ -e /var/lib/pushrail/data/identity ] || id=$(date +%s)$id
                echo "$id" >$file.new
                sync $file.new
                mv $file.new $file
                sync /var/lib/pushrail
              fi
              # [::] accepts IPv4 connections too, but is not available on machines without IPv6.
              if [[ $POD_IPS == *:* ]]; then
                export PUSHRAIL_LISTEN='[::]:7400' PUSHRAIL_PEER_LISTEN='[::]:7401' PUSHRAIL_HTTP_LISTEN='[::]:7402'
              fi
              exec pushrail serve --node-id "$(cat $file)"
          env:
            - name: POD_NUMBER
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: POD_IPS
              valueFrom:
                fieldRef: {fieldPath: status.podIPs}
            # Client settings for `kubectl exec pushrail-1 -- pushrail …`.
            - {name: PUSHRAIL_SERVER, value: "https://localhost:7400"}
            - {name: PUSHRAIL_CA_FILE, value: /etc/pushrail/secrets/ca.crt}
            - {name: PUSHRAIL_API_KEY_FILE, value: /etc/pushrail/secrets/first-key}
          ports:
            - {name: grpc, containerPort: 7400}
            - {name: peer, containerPort: 7401}
            - {name: https, containerPort: 7402}
          # Allow ten minutes for startup, because the node reads its whole Raft log first.
          startupProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 120
          # This probe succeeds even if the cluster has no majority, because restarting the pod would not restore the
          # majority.
          livenessProbe:
            httpGet: {path: /healthz, port: https, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            # Waits for the Service to stop sending new connections to this pod.
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 8Gi
            requests:
              cpu: "1"
              memory: 1Gi
          volumeMounts:
            - {name: data, mountPath: /var/lib/pushrail}
            - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: pushrail}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 100Gi}
---
# Gives each node a stable name, such as pushrail-1.pushrail-nodes.
apiVersion: v1
kind: Service
metadata:
  name: pushrail-nodes
  namespace: pushrail
  labels: {app.kubernetes.io/name: pushrail, app.kubernetes.io/component: nodes}
spec:
  clusterIP: None
  # Publish pods that are not ready, because nodes must find each other to become ready, and a withdrawn node votes.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: pushrail}
  ports:
    - {name: grpc, port: 7400, targetPort: grpc}
    - {name: peer, port: 7401, targetPort: peer}
    - {name: https, port: 7402, targetPort: https}
---
# The address for clients. It forwards only to nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: pushrail
  namespace: pushrail
spec:
  selector: {app.kubernetes.io/name: pushrail}
  ports:
    - {name: grpc, port: 7400, targetPort: grpc}
    - {name: https, port: 7402, targetPort: https}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: pushrail
  namespace: pushrail
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: pushrail}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: pushrail-rollout
  namespace: pushrail
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: pushrail-rollout
  namespace: pushrail
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [pushrail]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods]
    resourceNames: [pushrail-1, pushrail-2, pushrail-3, pushrail-4, pushrail-5]
    verbs: [get]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [data-pushrail-4, data-pushrail-5]
    verbs: [get]
  - apiGroups: [""]
    resources: [pods/eviction]
    resourceNames: [pushrail-1, pushrail-2, pushrail-3, pushrail-4, pushrail-5]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: pushrail-rollout
  namespace: pushrail
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: pushrail-rollout}
subjects:
  - {kind: ServiceAccount, name: pushrail-rollout, namespace: pushrail}
