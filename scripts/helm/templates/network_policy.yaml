{{- $policy := (include "kv.values" . | fromJson).networkPolicy }}
{{- if $policy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "kv.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ include "kv.selector" . }}
  policyTypes: [Ingress]
  ingress:
    # The servers, and the pod of `helm test`, reach every port.
    - from:
        - podSelector: { matchLabels: {{ include "kv.selector" . }} }
        - podSelector: { matchLabels: { app.kubernetes.io/name: kv-test, app.kubernetes.io/instance: {{ include "kv.name" . | quote }} } }
    - ports:
        {{- range include "kv.redisPorts" . | fromJsonArray }}
        - port: {{ int .port }}
        {{- end }}
      {{- with $policy.clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{ port: 9780 }]
      {{- with $policy.monitoring | default $policy.clients }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
