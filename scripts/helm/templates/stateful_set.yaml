{{- if and (ne (int .Values.replicas) 1) (lt (int .Values.replicas) 3) }}{{ fail "replicas must be 1, or at least 3" }}{{ end }}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.tlsSecret) }}
{{- $archive := .Values.archive | default dict }}
{{- range compact (list $archive.url $archive.restoreFrom) }}
{{- if not (hasPrefix "s3://" .) }}{{ fail "archive.url and archive.restoreFrom must be s3://BUCKET/PREFIX" }}{{ end }}
{{- if not (or $archive.region $archive.endpoint) }}{{ fail "set archive.region for AWS, or archive.endpoint" }}{{ end }}
{{- if not (or $archive.credentialsSecret $archive.roleArn) }}{{ fail "set archive.credentialsSecret or archive.roleArn" }}{{ end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "kv.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-peers
  replicas: {{ .Values.replicas }}
  # No pod gets ready before the others run.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "kv.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "kv.labels" . | nindent 8 }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "kv.labels" . | fromYaml)) }}
          {{- if .Values.separateNodes }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ toJson $term }} }]
          {{- end }}
      containers:
        - name: kv
          image: {{ .Values.image | quote }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          args:
            - server
            - --http=0.0.0.0:9780
            - {{ ternary "--insecure" "--tls=/tls" (empty .Values.tlsSecret) }}
            {{- if gt (int .Values.replicas) 1 }}
            - --advertise=$(POD).{{ include "kv.domain" . }}
            - --peers={{ include "kv.peers" . }}
            {{- end }}
            {{- if not (kindIs "invalid" .Values.sentinelPort) }}
            - --sentinel-port={{ int .Values.sentinelPort }}
            {{- end }}
            {{- if not .Values.announceReplicas }}
            - --replica-announced
            - "no"
            {{- end }}
            {{- if gt (int .Values.shards) 1 }}
            - --shards={{ int .Values.shards }}
            {{- end }}
            {{- with .Values.shardPort }}
            - --shard-port={{ int . }}
            {{- end }}
            {{- with $archive.url }}
            - {{ print "--archive=" . | quote }}
            - {{ print "--archive-keep=" ($archive.keep | default "7d") | quote }}
            {{- end }}
            {{- if $archive.keySecret }}
            - --archive-key=/archive-key/archive.key
            {{- end }}
            {{- with $archive.restoreFrom }}
            - {{ print "--restore-from=" . | quote }}
            {{- end }}
            {{- range .Values.args }}
            - {{ kindIs "float64" . | ternary (toJson .) . | quote }}
            {{- end }}
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            {{- with .Values.passwordSecret }}
            - { name: KV_REDIS_PASSWORD, valueFrom: { secretKeyRef: { name: {{ quote . }}, key: password } } }
            {{- end }}
            {{- if .Values.tlsSecret }}
            - { name: KV_TLS, value: /tls }
            {{- end }}
            {{- with $archive.region }}
            - { name: AWS_REGION, value: {{ quote . }} }
            {{- end }}
            {{- with $archive.endpoint }}
            - { name: AWS_ENDPOINT_URL, value: {{ quote . }} }
            {{- end }}
            {{- with $archive.roleArn }}
            - { name: AWS_ROLE_ARN, value: {{ quote . }} }
            - { name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /archive-identity/token }
            {{- end }}
            {{- if $archive.caConfigMap }}
            - { name: AWS_CA_BUNDLE, value: /archive-ca/ca.crt }
            {{- end }}
          {{- with $archive.credentialsSecret }}
          envFrom: [{ secretRef: { name: {{ quote . }} } }]
          {{- end }}
          ports:
            - { name: redis, containerPort: 6379 }
            - { name: http, containerPort: 9780 }
            {{- with .Values.sentinelPort }}
            - { name: sentinel, containerPort: {{ int . }} }
            {{- end }}
            {{- if .Values.shardPort }}
            {{- range until (int (.Values.shards | default 1)) }}
            - { name: shard-{{ . }}, containerPort: {{ add $.Values.shardPort . }} }
            {{- end }}
            {{- end }}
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
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            {{- if .Values.tlsSecret }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
            {{- if $archive.keySecret }}
            - { name: archive-key, mountPath: /archive-key, readOnly: true }
            {{- end }}
            {{- if $archive.roleArn }}
            - { name: archive-identity, mountPath: /archive-identity, readOnly: true }
            {{- end }}
            {{- if $archive.caConfigMap }}
            - { name: archive-ca, mountPath: /archive-ca, readOnly: true }
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- with .Values.tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }} } }
        {{- end }}
        {{- with $archive.keySecret }}
        - { name: archive-key, secret: { secretName: {{ quote . }} } }
        {{- end }}
        {{- if $archive.roleArn }}
        - name: archive-identity
          projected: { sources: [{ serviceAccountToken: { audience: sts.amazonaws.com, path: token } }] }
        {{- end }}
        {{- with $archive.caConfigMap }}
        - { name: archive-ca, configMap: { name: {{ quote . }} } }
        {{- end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.storage.size }} }
