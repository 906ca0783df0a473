apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "kv.metadata" (dict "root" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "kv.selector" . }}
