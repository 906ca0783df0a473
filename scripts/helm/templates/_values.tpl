{{/*
The defaults of the values that came after kv 0.8. `helm upgrade --reuse-values` takes the defaults of the installed chart,
so these may be absent. A template cannot read values.yaml, and a test keeps the two equal.
*/}}
{{- define "kv.laterDefaults" -}}
nameOverride: ""
fullnameOverride: ""
passwordSecretKey: password
allowNoPassword: false
users: {}
tlsTransition: false
reads: confirmed
allowLeasedReads: false
announceZones: false
config: ""
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""
podSecurityContext: {}
securityContext: {}
openshift: false
commonLabels: {}
commonAnnotations: {}
podLabels: {}
podAnnotations: {}
service: { type: ClusterIP, labels: {}, annotations: {}, loadBalancerSourceRanges: [], ipFamilyPolicy: "", trafficDistribution: "" }
networkPolicy: { enabled: false, clients: [], monitoring: [] }
metrics:
  podMonitor: { enabled: false, labels: {}, interval: 15s, tokenSecret: "" }
  prometheusRule: { enabled: false, labels: {} }
sidecars: []
initContainers: []
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
{{- end }}

{{/*
The keys of kv 0.8, and those that a parent chart sets. They get no defaults here, because an absent one has a meaning of
its own, as `sentinelPort: null` has.
*/}}
{{- define "kv.earlierKeys" -}}
global:
enabled:
image:
imagePullPolicy:
imagePullSecrets:
replicas:
separateNodes:
clusterDomain:
passwordSecret:
tlsSecret:
sentinelPort:
announceReplicas:
shards:
shardPort:
archive:
  url:
  keep:
  keySecret:
  region:
  endpoint:
  credentialsSecret:
  roleArn:
  caConfigMap:
  restoreFrom:
serviceAccountName:
args:
storage:
  size:
  className:
resources:
  requests:
  limits:
  claims:
nodeSelector:
tolerations:
{{- end }}

{{/* The values with those defaults, as JSON. Every template reads this instead of .Values. */}}
{{- define "kv.values" -}}
{{- $values := .Values | toJson | fromJson }}
{{- include "kv.fill" (list $values (include "kv.laterDefaults" . | fromYaml)) }}
{{- range $name, $user := $values.users }}{{ if not $user }}{{ $_ := unset $values.users $name }}{{ end }}{{ end }}
{{- toJson $values }}
{{- end }}

{{/* Takes a map and its defaults, and adds to the map what it lacks. */}}
{{- define "kv.fill" -}}
{{- $values := first . }}
{{- range $key, $default := last . }}
{{- if kindIs "invalid" (index $values $key) }}
{{- $_ := set $values $key $default }}
{{- else if kindIs "map" $default }}
{{- include "kv.fill" (list (index $values $key) $default) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
The keys that this chart does not have, separated by commas. The schema cannot refuse them, since it would do so in an
upgrade too, and a release may have carried one from its install on.
*/}}
{{- define "kv.unknownValues" -}}
{{- $known := print (include "kv.laterDefaults" .) "\n" (include "kv.earlierKeys" .) | fromYaml }}
{{- $found := include "kv.unknownIn" (list "" .Values $known) }}
{{- range $name, $user := .Values.users }}
{{- $keys := dict "rules" "" "passwordSecret" "" "passwordSecretKey" "" }}
{{- $found = print $found (include "kv.unknownIn" (list (print "users." $name ".") (default dict $user) $keys)) }}
{{- end }}
{{- trimSuffix ", " $found }}
{{- end }}

{{/* Takes a prefix, a map, and the keys that the map may have. Below a key without keys of its own, any is allowed. */}}
{{- define "kv.unknownIn" -}}
{{- $prefix := index . 0 }}
{{- $known := index . 2 }}
{{- $ours := dict "auth" "passwordSecret" "existingSecret" "passwordSecret" "replicaCount" "replicas" "persistence" "storage" "tls" "tlsSecret" "metrics.serviceMonitor" "metrics.podMonitor" "containerSecurityContext" "securityContext" }}
{{- range $key, $value := index . 1 }}
{{- $path := print $prefix $key }}
{{- if kindIs "invalid" $value }}
{{- else if not (hasKey $known $key) }}
{{- $path }}{{ with get $ours $path }} (use {{ . }}){{ end }}{{ ", " }}
{{- else if and (kindIs "map" $value) (index $known $key) }}
{{- include "kv.unknownIn" (list (print $path ".") $value (index $known $key)) }}
{{- end }}
{{- end }}
{{- end }}
