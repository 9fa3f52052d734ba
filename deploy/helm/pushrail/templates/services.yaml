# Gives each node a stable name, such as pushrail-1.pushrail-nodes.
apiVersion: v1
kind: Service
metadata:
  name: pushrail-nodes
  namespace: {{ .Release.Namespace }}
  labels: {app.kubernetes.io/name: pushrail, app.kubernetes.io/component: nodes}
  {{- with (.Values.service).headlessAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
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
  namespace: {{ .Release.Namespace }}
  {{- with (.Values.service).annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {app.kubernetes.io/name: pushrail}
  ports:
    - {name: grpc, port: 7400, targetPort: grpc}
    - {name: https, port: 7402, targetPort: https}
