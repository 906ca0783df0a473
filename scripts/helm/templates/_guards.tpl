{{/* Refuses values that contradict each other. */}}
{{- define "kv.checkValues" -}}
{{- $values := include "kv.values" . | fromJson }}
{{- with and .Release.IsInstall (include "kv.unknownValues" .) }}
{{- fail (print "this chart has no such values: " . ". `helm show values` lists those that it has") }}
{{- end }}
{{- if and (ne (int $values.replicas) 1) (lt (int $values.replicas) 3) }}{{ fail "replicas must be 1, or at least 3" }}{{ end }}
{{- if and (or $values.nameOverride $values.fullnameOverride) (gt (len (include "kv.name" .)) 52) }}
{{- fail (print "the name " (include "kv.name" .) " has more than 52 characters, so its pods could not start. Set a shorter fullnameOverride") }}
{{- end }}
{{- $archive := $values.archive | default dict }}
{{- range compact (list $archive.url $archive.restoreFrom) }}
{{- if not (hasPrefix "s3://" .) }}{{ fail "archive.url and archive.restoreFrom must be s3://BUCKET/PREFIX" }}{{ end }}
{{- if not (or $archive.region $archive.endpoint) }}{{ fail "set archive.region for AWS, or archive.endpoint" }}{{ end }}
{{- if not (or $archive.credentialsSecret $archive.roleArn) }}{{ fail "set archive.credentialsSecret or archive.roleArn" }}{{ end }}
{{- end }}
{{- if and $values.tlsTransition (not $values.tlsSecret) }}{{ fail "tlsTransition needs tlsSecret" }}{{ end }}
{{- if not (or (include "kv.needsLogin" .) $values.allowNoPassword) }}
{{- fail "without a password, whoever reaches the pods could read and change the data. Store one in a Secret, and name that in passwordSecret. To do without, set allowNoPassword=true" }}
{{- end }}
{{- if and (eq $values.reads "leased") (not $values.allowLeasedReads) }}
{{- fail "reads is leased, so a paused pod could return an old value. --reuse-values keeps that from an older chart: set reads=confirmed. To rely on clocks, set allowLeasedReads=true" }}
{{- end }}
{{- if hasKey $values.users "default" }}{{ fail "users cannot have the user default: its password is that of passwordSecret" }}{{ end }}
{{- range $name, $user := $values.users }}
{{- if regexMatch "^[.-]|/" $name }}{{ fail (printf "the user %q cannot begin with a dot or a dash, or have a slash" $name) }}{{ end }}
{{- if regexMatch "(^|\\s)[<>#!]" $user.rules }}
{{- fail (printf "the rules of the user %q have a password, which the pods' arguments would show. Put it into the Secret of its passwordSecret" $name) }}
{{- end }}
{{- end }}
{{- $monitor := $values.metrics.podMonitor }}
{{- if and $monitor.enabled $values.tlsSecret (not (or $monitor.tokenSecret $values.passwordSecret)) }}
{{- fail "with TLS, the metrics need a login: set metrics.podMonitor.tokenSecret or passwordSecret" }}
{{- end }}
{{- if and $values.metrics.prometheusRule.enabled (not $monitor.enabled) }}
{{- fail "the alerts of metrics.prometheusRule read what metrics.podMonitor collects, so enable that too" }}
{{- end }}
{{- end }}

{{/* Refuses an upgrade that would leave the data behind, or that could not finish. */}}
{{- define "kv.checkUpgrade" -}}
{{- $live := include "kv.live" . | fromJson }}
{{- if $live }}
{{- include "kv.checkPassword" (list . $live) }}
{{- include "kv.checkTls" (list . $live) }}
{{- include "kv.checkStorage" (list . $live) }}
{{- else if .Release.IsUpgrade }}
{{- include "kv.checkName" . }}
{{- end }}
{{- end }}

{{/* The annotation kv/chart tells this copy of the chart from one under another alias. The chart of kv 0.8 lacks it. */}}
{{- define "kv.checkName" -}}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- $isOurs := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name }}
{{- $isKv := eq (dig "spec" "selector" "matchLabels" "app.kubernetes.io/name" "" .) "kv" }}
{{- if and $isOurs $isKv (eq (dig "metadata" "annotations" "kv/chart" "kv" .) $.Chart.Name) }}
{{- fail (printf "the name would change from %s to %s, and the new pods would start without the data. Keep it with --set fullnameOverride=%[1]s" .metadata.name (include "kv.name" $)) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kv.checkPassword" -}}
{{- $values := (first .).Values }}
{{- $hadPassword := contains "KV_REDIS_PASSWORD" (toJson (last .).spec.template.spec.containers) }}
{{- if and $hadPassword (not $values.passwordSecret) (not $values.allowNoPassword) }}
{{- fail "this release has a password, and the upgrade would drop it. Keep passwordSecret; with --reuse-values, Helm does that. To do without, set allowNoPassword=true" }}
{{- end }}
{{- end }}

{{- define "kv.checkTls" -}}
{{- $values := (first .).Values }}
{{- $spec := (last .).spec }}
{{- $hadTls := false }}
{{- range $spec.template.spec.containers }}{{ if has "--tls=/tls" (.args | default list) }}{{ $hadTls = true }}{{ end }}{{ end }}
{{- $hasPeers := gt (int $spec.replicas) 1 }}
{{- $isRolling := ne (dig "status" "currentRevision" "" (last .)) (dig "status" "updateRevision" "" (last .)) }}
{{- $wasInTransition := contains "--tls-transition" (toJson $spec.template.spec.containers) }}
{{- if and $hasPeers $hadTls (not $wasInTransition) (not $values.tlsSecret) }}
{{- fail "a cluster that requires TLS cannot turn it off pod by pod. Keep tlsSecret; with --reuse-values, Helm does that" }}
{{- end }}
{{- /* A stalled rollout may need the value. */}}
{{- if and $values.tlsTransition $hadTls (not $wasInTransition) (not $isRolling) }}
{{- fail "this release has TLS already, and tlsTransition is only for turning it on. Upgrade with --set tlsTransition=false" }}
{{- end }}
{{- if and $hasPeers $values.tlsSecret (not $values.tlsTransition) }}
{{- if not $hadTls }}
{{- fail "pods with TLS cannot talk to those without it. Upgrade with --set tlsTransition=true first, and set that to false when the clients use TLS" }}
{{- else if and $wasInTransition $isRolling }}
{{- fail (printf "some pods may not have TLS yet. Wait for: %s rollout status statefulset/%s" (include "kv.kubectl" (first .)) (last .).metadata.name) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "kv.checkStorage" -}}
{{- $root := first . }}
{{- $live := last . }}
{{- $before := (first $live.spec.volumeClaimTemplates).spec.resources.requests.storage }}
{{- $size := toString $root.Values.storage.size }}
{{- $growth := subf (include "kv.bytes" $size) (include "kv.bytes" $before) }}
{{- $kubectl := include "kv.kubectl" $root }}
{{- if lt $growth 0.0 }}
{{- fail (printf "storage.size is %s, and a volume cannot shrink to %s" $before $size) }}
{{- else if gt $growth 0.0 }}
{{- $claims := list }}
{{- range until (int $live.spec.replicas) }}{{ $claims = append $claims (printf "data-%s-%d" $live.metadata.name .) }}{{ end }}
{{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" $size))) | toJson }}
{{- fail (printf "Kubernetes cannot change storage.size in a StatefulSet. Run these commands, which leave the pods running, and then upgrade again:\n  %s patch pvc %s -p '%s'\n  %[1]s delete statefulset %[4]s --cascade=orphan" $kubectl (join " " $claims) $patch $live.metadata.name) }}
{{- end }}
{{- end }}

{{/* A quantity as a number. Kubernetes stores 1.5Gi as 1536Mi. */}}
{{- define "kv.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" . }}
{{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 "m" 1e-3 }}
{{- mulf (trimSuffix $unit .) (get $factors $unit) }}
{{- end }}
