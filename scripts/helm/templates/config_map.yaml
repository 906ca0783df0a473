{{- with (include "kv.values" . | fromJson).config }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "kv.metadata" (dict "root" $ "suffix" "-config") | nindent 2 }}
data:
  redis.conf: {{ toJson . }}
{{- end }}
