# The chart installs one cluster per namespace, and reads its keys from the Secret `pushrail`. The guide is
# deploy/kubernetes/README.md in Pushrail's repository.

image:
  repository: registry.example.com/pushrail
  # The default is the chart's appVersion. To pin a digest, use the form 0.3.0@sha256:DIGEST.
  tag: ""
  # The names of Secrets with credentials for the registry.
  pullSecrets: []

# The number of pods, from 3 to 5. After the first install, you must also add or remove the members.
replicas: 3

# Each node's volume. Kubernetes does not allow changing these values after the first install.
storage:
  size: 100Gi
  # The default is the Kubernetes cluster's default storage class.
  className: ""

resources:
  requests: {cpu: "1", memory: 1Gi}
  # With cgroup v2, Kubernetes kills all of a container's processes when the container reaches this limit. The limit is
  # high enough for a script or driver process to reach its own limit first, which ends only that process.
  limits: {memory: 8Gi}

# Emails to tenants' contacts about failing destinations. See node/docs/email.md.
email:
  # The SMTP server, such as smtp.example.com:587. Without one, email is off.
  server: ""
  # starttls, implicit or "off".
  tls: starttls
  # If set, the password comes from the key `password` of the Secret `pushrail-email`.
  username: ""
  # For example, Shop <webhooks@shop.example>.
  from: ""
  # For example, https://shop.example/{tenant}/webhooks/{destination}.
  link: ""

# Environment variables for the nodes. They set any configuration key, including single sign-on, and the OTEL_* settings
# for traces. For example:
#   - {name: PUSHRAIL_DELIVERY__ALLOWED_NETWORKS, value: 10.0.0.0/8}
env: []
# Secrets and ConfigMaps whose keys become environment variables of the nodes. For example:
#   - secretRef: {name: otel}
envFrom: []
# Annotations for the nodes' pods.
podAnnotations: {}

# The values from here to `securityContext` apply to the nodes and to the chart's other pods.
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# For example, {options: [{name: ndots, value: "2"}]}. Keep ndots at 2 or more, or the nodes look up each other's names
# outside Kubernetes first.
dnsConfig: {}
# Pods other than the nodes get only `nodeAffinity`. Each node needs its own machine, unless you replace the list
# podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution.
affinity: {}
# Omits the default runAsUser, runAsGroup and fsGroup, which are 7400. Enable it on OpenShift, which assigns its own.
platformAssignsUser: false
# Overrides fields of each pod's security context. The defaults meet the `restricted` Pod Security Standard. Any user
# works, because fsGroup gives access to the volumes and Secrets. If you change the user later, change fsGroup too.
podSecurityContext: {}
# Overrides fields of each container's security context. By default, the root file system is read-only, and the
# container has no capabilities and cannot gain privileges.
securityContext: {}

# The service account of all pods except the rollout job's, which has its own. It needs no permissions in Kubernetes.
serviceAccount:
  create: false
  # The default is `pushrail` if the chart creates the account, and otherwise the namespace's default account.
  name: ""
  annotations: {}

service:
  # Annotations for the Service `pushrail`, which clients use.
  annotations: {}
  # Annotations for the headless Service `pushrail-nodes`.
  headlessAnnotations: {}

# The time after which the jobs that form the cluster and replace its pods give up.
jobDeadlineSeconds: 1800

# A pod's number stops all nodes, and mounts that pod's volume in the pod `maintenance`. 0 runs the nodes.
maintenance: 0

backup:
  enabled: true
  schedule: "17 * * * *"
  # A backup that takes longer is stopped, so that it does not block the following ones.
  deadlineSeconds: 10800
  # The volume for backups, unless they go to S3.
  storage:
    # Must be large enough for both the previous and the new backup.
    size: 200Gi
    className: ""
  # Stores the backups in S3 or a compatible store. The AWS_* variables come from the Secret `pushrail-s3`.
  s3:
    # For example, s3://acme-backups/pushrail.
    url: ""
    # The number of backups to keep.
    keep: 24
    # Uploads only new files, and needs no scratch space. Backups then share objects, so the bucket must not have a
    # lifecycle rule that expires objects by age.
    incremental: false
    # The age public keys to which backups are encrypted. By default, Pushrail does not encrypt them.
    recipients: []
    # Space on the machine's own disk for one temporary copy of a node's data.
    scratchSize: 10Gi
    # Keeps that copy on the volume `backup-scratch` instead. The default size and class are those of `storage`.
    scratchVolume:
      enabled: false
      size: ""
      className: ""
    # Your service account for backups and restores, if it provides the credentials instead of the Secret. It overrides
    # `serviceAccount`.
    serviceAccountName: ""

# Lets cert-manager issue the nodes' certificate. It is stored in the Secret `pushrail-tls`.
certManager:
  enabled: false
  # An issuer that provides `ca.crt`, such as {kind: Issuer, name: my-ca}. Any certificate from its CA can connect as a
  # node, so use the CA for nothing else. By default, the chart creates a CA.
  issuerRef: {}
  # Additional host names that clients use.
  dnsNames: []
  clusterDomain: cluster.local

# Lets the Prometheus Operator scrape each node, with the key `api-key` of the Secret `pushrail-metrics`.
serviceMonitor:
  enabled: false
  interval: 15s
  # The labels by which your Prometheus selects ServiceMonitors.
  labels: {}

# Installs Pushrail's alerts for this cluster, for the Prometheus Operator.
prometheusRule:
  enabled: false
  # The labels by which your Prometheus selects PrometheusRules.
  labels: {}
  # The `job` label of the nodes' metrics. Set it only if you scrape them without `serviceMonitor`.
  job: ""

# Limits incoming connections. Only nodes can reach the peer port. Outgoing connections are not limited.
networkPolicy:
  enabled: false
  # The sources that can reach the gRPC and HTTP ports, in addition to the chart's own pods. Include your applications,
  # Prometheus and the ingress controller. For example:
  #   - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}
  clients: []

# Exposes the HTTP API, the console and the portal.
ingress:
  enabled: false
  className: ""
  host: ""
  # The Secret with the certificate for `host`. The default is the ingress controller's own certificate.
  tlsSecretName: ""
  # The controller must connect to the nodes with HTTPS. Most controllers need an annotation for that.
  annotations: {}
