{{- range $n := untilStep (add1 .Values.replicas | int) 6 1 }}
  {{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace (printf "pushrail-%d" $n)) }}
    {{- if and (eq .type "Ready") (eq .status "True") }}
      {{- fail (printf "pushrail-%d is still a member; run `pushrail cluster remove` before you lower replicas" $n) }}
    {{- end }}
  {{- end }}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: pushrail
  namespace: {{ .Release.Namespace }}
spec:
  serviceName: pushrail-nodes
  replicas: {{ if .Values.maintenance }}0{{ else }}{{ .Values.replicas }}{{ end }}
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
      {{- include "pushrail.labels" (list . "pushrail") | nindent 6 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "pushrail.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      {{- with include "pushrail.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      # The grace period must be longer than the preStop sleep and the node's `shutdown.limit` together.
      terminationGracePeriodSeconds: 45
      {{- $affinity := include "pushrail.affinity" . | fromYaml }}
      affinity: {{- mergeOverwrite $affinity (.Values.affinity | default dict) | toYaml | nindent 8 }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: pushrail}
      containers:
        - {{ include "pushrail.container" . | indent 10 | trim }}
          {{- include "pushrail.script" (.Files.Get "scripts/start.sh") | nindent 10 }}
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
            {{- $email := .Values.email | default dict }}
            {{- if $email.server }}
            - {name: PUSHRAIL_EMAIL__SERVER, value: {{ quote $email.server }}}
            - {name: PUSHRAIL_EMAIL__TLS, value: {{ $email.tls | default "starttls" | quote }}}
            - {name: PUSHRAIL_EMAIL__FROM, value: {{ required "email.server needs email.from" $email.from | quote }}}
            - {name: PUSHRAIL_EMAIL__LINK, value: {{ required "email.server needs email.link" $email.link | quote }}}
            {{- with $email.username }}
            - {name: PUSHRAIL_EMAIL__USERNAME, value: {{ quote . }}}
            - {name: PUSHRAIL_EMAIL__PASSWORD_FILE, value: /etc/pushrail/secrets/email-password}
            {{- end }}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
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
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/pushrail}
            - {name: secrets, mountPath: /etc/pushrail/secrets, readOnly: true}
      volumes:
        - name: secrets
          projected:
            defaultMode: 0440
            sources:
              - secret: {name: pushrail}
              {{- if and $email.server $email.username }}
              - secret:
                  name: pushrail-email
                  items: [{key: password, path: email-password}]
              {{- end }}
              {{- if .Values.certManager.enabled }}
              - secret:
                  name: pushrail-tls
                  items:
                    - {key: ca.crt, path: ca.crt}
                    - {key: tls.crt, path: node.crt}
                    - {key: tls.key, path: node.key}
              {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "pushrail.claim" .Values.storage | nindent 8 }}
