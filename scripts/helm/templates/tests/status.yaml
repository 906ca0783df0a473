{{- $values := include "kv.values" . | fromJson }}
{{- $name := include "kv.name" . }}
{{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation" -}}
# `helm test`: the Service answers a client, and the cluster is healthy. It writes nothing.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  # With the servers' labels, the Service would send clients here.
  labels: {{ include "kv.strings" (list $values.commonLabels (dict "app.kubernetes.io/name" "kv-test" "app.kubernetes.io/instance" $name)) }}
  annotations: {{ include "kv.strings" (list $values.commonAnnotations $hook) }}
spec:
  {{- include "kv.podSettings" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: test
      image: {{ $values.image | quote }}
      imagePullPolicy: {{ $values.imagePullPolicy }}
      command:
        - sh
        - -ec
        - |
          {{- if $values.passwordSecret }}
          export REDISCLI_AUTH="$KV_REDIS_PASSWORD"
          {{- end }}
          {{- /* With TLS and without a password, only a user could log in. */}}
          {{- if or $values.passwordSecret (not $values.tlsSecret) }}
          redis-cli -e -h {{ $name }} {{- if $values.tlsSecret }} --tls --cacert /tls/ca.crt{{ end }} dbsize
          {{- else }}
          redis-cli -h {{ $name }} --tls --cacert /tls/ca.crt ping | grep -E 'PONG|NOAUTH'
          {{- end }}
          {{- /* A standalone server's gRPC port is on its loopback. */}}
          {{- if gt (int $values.replicas) 1 }}
          kv status --addr {{ include "kv.peers" . }}
          {{- end }}
      env: {{ include "kv.loginEnv" . | fromYamlArray | default list | toJson }}
      resources: { requests: { cpu: 100m, memory: 192Mi }, limits: { memory: 192Mi } }
      securityContext: {{ include "kv.securityContext" . }}
      {{- with $values.tlsSecret }}
      volumeMounts: [{ name: tls, mountPath: /tls, readOnly: true }]
  volumes: [{ name: tls, secret: { secretName: {{ quote . }} } }]
      {{- end }}
