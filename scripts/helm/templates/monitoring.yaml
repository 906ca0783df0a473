{{- $values := include "kv.values" . | fromJson }}
{{- $monitor := $values.metrics.podMonitor }}
{{- $job := print .Release.Namespace "/" (include "kv.name" .) }}
{{- if $monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{- include "kv.metadata" (dict "root" . "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{ include "kv.selector" . }}
  podMetricsEndpoints:
    - port: http
      interval: {{ quote $monitor.interval }}
      relabelings: [{ action: replace, targetLabel: job, replacement: {{ quote $job }} }]
      {{- if $monitor.tokenSecret }}
      authorization: { credentials: { name: {{ quote $monitor.tokenSecret }}, key: token } }
      {{- else if $values.passwordSecret }}
      authorization: { credentials: { name: {{ quote $values.passwordSecret }}, key: {{ quote $values.passwordSecretKey }} } }
      {{- end }}
      {{- with $values.tlsSecret }}
      scheme: https
      tlsConfig: { serverName: node.kv, ca: { secret: { name: {{ quote . }}, key: ca.crt } } }
      {{- end }}
{{- end }}
{{- if $values.metrics.prometheusRule.enabled }}
{{- /* The alerts are written for a Prometheus with one cluster. Each selector gets this release's job. */}}
{{- $alerts := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- range $alerts.groups }}
{{- $rules := list }}
{{- range .rules }}
{{- /* The chart runs no kv backup, which would report that metric. */}}
{{- if not (contains "kv_backup_" .expr) }}
{{- $expr := regexReplaceAll "\\b(kv_\\w+)(\\{|\\b)" .expr "${1}{job=\"kv\",}${2}" | replace ",}{" "," | replace ",}" "}" }}
{{- $_ := set . "expr" (replace "job=\"kv\"" (print "job=" (quote $job)) $expr) }}
{{- $_ := set . "labels" (merge (dict "namespace" $.Release.Namespace "job" $job) .labels) }}
{{- $rules = append $rules . }}
{{- end }}
{{- end }}
{{- $_ := set . "rules" $rules }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "kv.metadata" (dict "root" . "labels" $values.metrics.prometheusRule.labels) | nindent 2 }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
