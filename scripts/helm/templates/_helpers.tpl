{{/* The name of the StatefulSet and of the Service. */}}
{{- define "kv.name" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if contains (.Values.nameOverride | default "") .Release.Name }}
{{- .Release.Name }}
{{- else }}
{{- .Release.Name }}-{{ .Values.nameOverride }}
{{- end }}
{{- end }}

{{/*
The labels that select the pods. A StatefulSet's selector cannot change. The instance is the objects' name, so that two
copies of this chart in one release never select each other's pods.
*/}}
{{- define "kv.selector" -}}
{{- dict "app.kubernetes.io/name" "kv" "app.kubernetes.io/instance" (include "kv.name" .) | toJson }}
{{- end }}

{{/* An object's metadata. It takes `root`, and optionally a `suffix` for the name, `labels` and `annotations`. */}}
{{- define "kv.metadata" -}}
{{- $values := include "kv.values" .root | fromJson -}}
name: {{ print (include "kv.name" .root) (.suffix | default "") | quote }}
labels: {{ include "kv.strings" (list $values.commonLabels .labels (include "kv.selector" .root | fromJson)) }}
annotations: {{ include "kv.strings" (list $values.commonAnnotations .annotations) }}
{{- end }}

{{/* Joins a list of maps into one of strings. A later map wins. */}}
{{- define "kv.strings" -}}
{{- $all := dict }}
{{- range compact . }}
{{- range $key, $value := . }}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $all $key (kindIs "string" $value | ternary $value (toJson $value)) }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* Takes two maps, and gives the first one the keys of the second. A null removes its key. */}}
{{- define "kv.overlaid" -}}
{{- $all := first . }}
{{- range $key, $value := last . }}
{{- if kindIs "invalid" $value }}{{ $_ := unset $all $key }}{{ else }}{{ $_ := set $all $key $value }}{{ end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* "true" if every caller needs a password or a certificate, and otherwise empty. */}}
{{- define "kv.needsLogin" -}}
{{- if or .Values.passwordSecret (and .Values.tlsSecret (not .Values.tlsTransition)) }}true{{ end }}
{{- end }}

{{- define "kv.domain" -}}
{{ include "kv.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "kv.peers" -}}
{{- range $i := until (int .Values.replicas) }}{{ if $i }},{{ end }}{{ include "kv.name" $ }}-{{ $i }}.{{ include "kv.domain" $ }}{{ end }}
{{- end }}

{{/* The ports that speak Redis' protocol, as a JSON list of names and numbers. */}}
{{- define "kv.redisPorts" -}}
{{- $ports := list (dict "name" "redis" "port" 6379) }}
{{- with int .Values.sentinelPort }}{{ $ports = append $ports (dict "name" "sentinel" "port" .) }}{{ end }}
{{- with $first := int .Values.shardPort }}
{{- range until (int ($.Values.shards | default 1)) }}
{{- $ports = append $ports (dict "name" (print "shard-" .) "port" (add $first .)) }}
{{- end }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* The StatefulSet as it is before this upgrade, as JSON. It is empty at an install, and in `helm template`. */}}
{{- define "kv.live" -}}
{{- if .Release.IsUpgrade }}{{ lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kv.name" .) | toJson }}{{ else }}{}{{ end }}
{{- end }}

{{- define "kv.kubectl" -}}
kubectl -n {{ .Release.Namespace }}
{{- end }}
