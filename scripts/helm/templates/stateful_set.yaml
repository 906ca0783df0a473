{{- include "kv.checkValues" . }}
{{- include "kv.checkUpgrade" . }}
{{- $values := include "kv.values" . | fromJson }}
{{- $name := include "kv.name" . }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty $values.tlsSecret) }}
{{- $volumes := include "kv.volumes" . | fromYamlArray }}
{{- $annotations := dict "kv/chart" .Chart.Name }}
{{- /* Helm does not show the notes of a subchart. */}}
{{- with include "kv.unknownValues" . }}{{ $_ := set $annotations "kv/ignored-values" . }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "kv.metadata" (dict "root" . "annotations" $annotations) | nindent 2 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ int $values.replicas }}
  # No pod gets ready before the others run.
  podManagementPolicy: Parallel
  # With the pause before a stop, a pod has been ready for 10 s when the next one stops. Older Kubernetes ignores
  # this under Parallel, which is safe, since readiness waits for the in-sync set.
  minReadySeconds: 5
  selector:
    matchLabels: {{ include "kv.selector" . }}
  template:
    metadata:
      labels: {{ include "kv.strings" (list $values.commonLabels $values.podLabels (include "kv.selector" . | fromJson)) }}
      annotations: {{ include "kv.strings" (list $values.commonAnnotations $values.podAnnotations (include "kv.restartAnnotations" . | fromJson)) }}
    spec:
      {{- include "kv.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: 65
      {{- with $values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      affinity: {{ include "kv.affinity" . }}
      topologySpreadConstraints: {{ include "kv.topologySpreadConstraints" . }}
      {{- with $values.initContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: kv
          image: {{ $values.image | quote }}
          imagePullPolicy: {{ $values.imagePullPolicy }}
          {{- if eq (int $values.replicas) 1 }}
          # A further pod of `kubectl scale` would be a second standalone server, with other data, behind the same Service.
          command:
            - sh
            - -c
            - |
              [ "$POD" != {{ $name }}-0 ] || exec kv entrypoint "$@"
              echo "kv: this release has one server. Scale back to 1, and grow it with: helm upgrade {{ .Release.Name }} CHART --reuse-values --set replicas=3 (Helm 4 also needs --force-conflicts)" >&2
              exit 2
            - kv
          {{- else }}
          # The Service sends new connections here until every node has learned that the pod is stopping.
          lifecycle: { preStop: { exec: { command: [sleep, "5"] } } }
          {{- end }}
          args: {{- include "kv.args" . | nindent 12 }}
          env: {{- include "kv.env" . | nindent 12 }}
          {{- with ($values.archive | default dict).credentialsSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          ports:
            {{- range include "kv.redisPorts" . | fromJsonArray }}
            - { name: {{ .name }}, containerPort: {{ int .port }} }
            {{- end }}
            - { name: http, containerPort: 9780 }
          startupProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 10
            failureThreshold: 12
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $values.resources }}
          securityContext: {{ include "kv.securityContext" . }}
          volumeMounts:
            - { name: data, mountPath: /data }
            # `kubectl drain` would refuse a pod with an emptyDir.
            - { name: data, mountPath: /tmp, subPath: tmp }
            {{- range $volumes }}
            - { name: {{ .name }}, mountPath: /{{ .name }}, readOnly: true }
            {{- end }}
            {{- range $values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range $values.sidecars }}
        - {{ toJson . }}
        {{- end }}
      volumes: {{ concat $volumes $values.extraVolumes | default list | toJson }}
  # Kubernetes refuses any change to this part, even a label.
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ toJson $values.storage.size }} }
