{{- $service := (include "kv.values" . | fromJson).service -}}
# Every ready pod serves all keys, so most clients need no Sentinel mode.
apiVersion: v1
kind: Service
metadata: {{- include "kv.metadata" (dict "root" . "labels" $service.labels "annotations" $service.annotations) | nindent 2 }}
spec:
  {{- /* The chart of kv 0.8 had no type. Naming the default would undo one that was set with kubectl. */}}
  {{- if ne $service.type "ClusterIP" }}
  type: {{ $service.type }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- with $service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  {{- with $service.trafficDistribution }}
  trafficDistribution: {{ . }}
  {{- end }}
  selector: {{ include "kv.selector" . }}
  ports:
    {{- range include "kv.redisPorts" . | fromJsonArray }}
    - { name: {{ .name }}, port: {{ int .port }} }
    {{- end }}
    {{- if eq $service.type "ClusterIP" }}
    - { name: http, port: 9780 }
    {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "kv.metadata" (dict "root" . "suffix" "-peers") | nindent 2 }}
spec:
  clusterIP: None
  {{- with $service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  # A pod gets ready only when it has found its peers.
  publishNotReadyAddresses: true
  selector: {{ include "kv.selector" . }}
  ports:
    - { name: node, port: 9666 }
