{{- if (.Values.prometheusRule).enabled -}}
{{- if not (or .Values.serviceMonitor.enabled .Values.prometheusRule.job) }}
  {{- fail "prometheusRule needs serviceMonitor.enabled, or the name of your own scrape job in prometheusRule.job" }}
{{- end }}
{{- $job := .Values.prometheusRule.job | default (print "pushrail/" .Release.Namespace) | printf "job=%q" }}
{{- $alerts := .Files.Get "alerts.yml" | fromYaml }}
{{- /* Limits each metric to this cluster's job, so that two installations do not raise each other's alerts. */}}
{{- range $alerts.groups }}
  {{- range .rules }}
    {{- $expr := regexReplaceAll `pushrail_\w+` .expr "${0}{JOB}" | replace "{JOB}{" "{JOB, " }}
    {{- $_ := set . "expr" ($expr | replace `job=~"pushrail.*"` "JOB" | replace "JOB" $job) }}
    {{- /* An AlertmanagerConfig receives only the alerts that have its namespace as a label. */}}
    {{- $_ := set .labels "namespace" $.Release.Namespace }}
  {{- end }}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: pushrail
  namespace: {{ .Release.Namespace }}
  {{- with .Values.prometheusRule.labels }}
  labels: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
