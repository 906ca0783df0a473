{{- define "kv.labels" -}}
app.kubernetes.io/name: kv
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kv.domain" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "kv.peers" -}}
{{- range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.{{ include "kv.domain" $ }}{{ end }}
{{- end }}
