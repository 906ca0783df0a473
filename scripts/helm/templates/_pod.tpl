{{/* The parts of the pods' specification. Each is JSON or YAML, and takes the root context. */}}

{{- define "kv.podSecurityContext" -}}
{{- $values := include "kv.values" . | fromJson }}
{{- $own := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not $values.openshift }}{{ $own = merge $own (dict "runAsUser" 65534 "runAsGroup" 65534 "fsGroup" 65534) }}{{ end }}
{{- include "kv.overlaid" (list $own $values.podSecurityContext) }}
{{- end }}

{{- define "kv.securityContext" -}}
{{- $own := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- include "kv.overlaid" (list $own (include "kv.values" . | fromJson).securityContext) }}
{{- end }}

{{/* The value `affinity`, and the rules that keep the pods apart. Separate zones are only ever a preference. */}}
{{- define "kv.affinity" -}}
{{- $affinity := (include "kv.values" . | fromJson).affinity }}
{{- $pods := dict "matchLabels" (include "kv.selector" . | fromJson) }}
{{- $node := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods }}
{{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $pods }}
{{- $required := list }}
{{- $preferred := list (dict "weight" 50 "podAffinityTerm" $zone) }}
{{- if .Values.separateNodes }}
{{- $required = list $node }}
{{- else }}
{{- $preferred = prepend $preferred (dict "weight" 100 "podAffinityTerm" $node) }}
{{- end }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- range $kind, $terms := dict "required" $required "preferred" $preferred }}
{{- $key := print $kind "DuringSchedulingIgnoredDuringExecution" }}
{{- with concat $terms (index $anti $key | default list) }}{{ $_ := set $anti $key . }}{{ end }}
{{- end }}
{{- set $affinity "podAntiAffinity" $anti | toJson }}
{{- end }}

{{- define "kv.topologySpreadConstraints" -}}
{{- $all := list }}
{{- range (include "kv.values" . | fromJson).topologySpreadConstraints }}
{{- $own := dict "maxSkew" 1 "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" (dict "matchLabels" (include "kv.selector" $ | fromJson)) }}
{{- $all = append $all (include "kv.overlaid" (list $own .) | fromJson) }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/*
The annotations whose change restarts the pods. A Secret is represented by its version, since whoever may see a pod could
test guesses against a hash. `helm template` finds no Secrets.
*/}}
{{- define "kv.restartAnnotations" -}}
{{- $values := include "kv.values" . | fromJson }}
{{- $names := list $values.passwordSecret }}
{{- range $values.users }}{{ $names = append $names .passwordSecret }}{{ end }}
{{- $versions := list }}
{{- range compact $names | uniq }}
{{- with lookup "v1" "Secret" $.Release.Namespace . }}{{ $versions = append $versions .metadata.resourceVersion }}{{ end }}
{{- end }}
{{- $all := dict }}
{{- with $versions }}{{ $_ := set $all "kv/secret-versions" (join "," .) }}{{ end }}
{{- with $values.config }}{{ $_ := set $all "kv/config-checksum" (sha256sum .) }}{{ end }}
{{- toJson $all }}
{{- end }}

{{- define "kv.args" -}}
{{- $values := include "kv.values" . | fromJson }}
{{- $archive := $values.archive | default dict -}}
- server
{{- if $values.config }}
- /config/redis.conf
{{- end }}
- "--http=[::]:9780"
{{- if $values.tlsSecret }}
- --tls=/tls
{{- end }}
{{- if $values.tlsTransition }}
- --tls-transition=yes
{{- end }}
{{- if or $values.tlsTransition (not $values.tlsSecret) }}
- --insecure
{{- end }}
{{- if gt (int $values.replicas) 1 }}
- --advertise=$(POD).{{ include "kv.domain" . }}
- --peers={{ include "kv.peers" . }}
{{- end }}
{{- if not (kindIs "invalid" $values.sentinelPort) }}
- --sentinel-port={{ int $values.sentinelPort }}
{{- end }}
{{- if not $values.announceReplicas }}
- --replica-announced
- "no"
{{- end }}
{{- if ne $values.reads "confirmed" }}
- --reads={{ $values.reads }}
{{- end }}
{{- if $values.announceZones }}
- --availability-zone
- $(POD_ZONE)
{{- end }}
{{- if gt (int $values.shards) 1 }}
- --shards={{ int $values.shards }}
{{- end }}
{{- with int $values.shardPort }}
- --shard-port={{ . }}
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
{{- if $values.users }}
- --user-passwords=/users
{{- end }}
{{- range $name, $user := $values.users }}
- --user
- {{ quote $name }}
- "on"
{{- range regexFindAll "\\S+" $user.rules -1 }}
- {{ quote . }}
{{- end }}
{{- end }}
{{- range $values.args }}
- {{ kindIs "float64" . | ternary (toJson .) . | quote }}
{{- end }}
{{- end }}

{{/* The variables with which kv's commands log in. */}}
{{- define "kv.loginEnv" -}}
{{- $values := include "kv.values" . | fromJson }}
{{- with $values.passwordSecret }}
- name: KV_REDIS_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ quote . }}, key: {{ quote $values.passwordSecretKey }} } }
{{- end }}
{{- if $values.tlsSecret }}
- { name: KV_TLS, value: /tls }
{{- end }}
{{- if $values.tlsTransition }}
- { name: KV_TLS_TRANSITION, value: "yes" }
{{- end }}
{{- end }}

{{- define "kv.env" -}}
{{- $values := include "kv.values" . | fromJson }}
{{- $archive := $values.archive | default dict -}}
- { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
- { name: KV_POD, value: $(POD) }
- { name: KV_POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
- { name: KV_HELM_RELEASE, value: {{ quote .Release.Name }} }
{{- if $values.announceZones }}
- { name: POD_ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
{{- end }}
{{- include "kv.loginEnv" . }}
{{- if $values.passwordSecret }}
- { name: KV_NEXT_PASSWORD_FILE, value: /password/next }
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
{{- range $values.extraEnv }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The volumes beside the data. Each is mounted read-only, at its name. */}}
{{- define "kv.volumes" -}}
{{- $values := include "kv.values" . | fromJson }}
{{- $archive := $values.archive | default dict }}
{{- with $values.passwordSecret }}
- name: password
  secret: { secretName: {{ quote . }}, items: [{ key: {{ quote $values.passwordSecretKey }}, path: next }] }
{{- end }}
{{- with $values.users }}
- name: users
  projected:
    sources:
      {{- range $name, $user := . }}
      - secret: { name: {{ quote $user.passwordSecret }}, items: [{ key: {{ $user.passwordSecretKey | default "password" | quote }}, path: {{ quote $name }} }] }
      {{- end }}
{{- end }}
{{- with $values.tlsSecret }}
- { name: tls, secret: { secretName: {{ quote . }} } }
{{- end }}
{{- if $values.config }}
- { name: config, configMap: { name: {{ include "kv.name" . }}-config } }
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
{{- end }}

{{/* What the servers' pods share with that of `helm test`. */}}
{{- define "kv.podSettings" -}}
{{- $values := include "kv.values" . | fromJson -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with $values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
imagePullSecrets: {{ toJson $values.imagePullSecrets }}
nodeSelector: {{ toJson $values.nodeSelector }}
tolerations: {{ toJson $values.tolerations }}
securityContext: {{ include "kv.podSecurityContext" . }}
{{- end }}
