{{- /* Refuses what the schema can't describe. It makes no object. */}}
{{- $name := include "quorate.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $replicas := int .Values.replicas }}
{{- if eq (toString .Values.enabled) "false" }}
{{- fail "enabled=false works only in a chart that gives this dependency `condition: quorate.enabled`" }}
{{- end }}
{{- if not (regexMatch "^[a-z]" $name) }}
{{- fail "the release's name must begin with a letter, because Services are named after it" }}
{{- end }}
{{- if eq $replicas 2 }}
{{- fail "replicas must be at least 3, or 1 for development: two nodes have no majority if either is down" }}
{{- end }}
{{- range list "name" "instance" "component" }}
{{- if hasKey ($.Values.commonLabels | default dict) (printf "app.kubernetes.io/%s" .) }}
{{- fail (printf "commonLabels has app.kubernetes.io/%s, which the chart sets for its selectors" .) }}
{{- end }}
{{- end }}

{{- if and .Values.receivers.templates (not .Values.receivers.config) }}
{{- fail "receivers.templates needs receivers.config" }}
{{- end }}
{{- $unloaded := deepCopy (.Values.receivers.templates | default dict) }}
{{- range (include "quorate.receivers" . | fromYaml).templates | toStrings }}
{{- $glob := ternary . (printf "/etc/quorate/files/%s" .) (isAbs .) | clean | replace "**/" "" | regexQuoteMeta }}
{{- $regex := $glob | replace `\*` "[^/]*" | replace `\?` "[^/]" | replace `\[!` "[^" | replace `\[\^` "[^" | replace `\[` "[" | replace `\]` "]" }}
{{- range keys $unloaded }}
{{- if regexMatch (printf "^%s$" $regex) (printf "/etc/quorate/files/%s" .) }}
{{- $_ := unset $unloaded . }}
{{- end }}
{{- end }}
{{- end }}
{{- with $unloaded }}
{{- fail (printf "no pattern in receivers.config.templates loads %s of receivers.templates; add the pattern *.tmpl" (keys . | sortAlpha | join ", ")) }}
{{- end }}

{{- $monitors := .Values.monitors }}
{{- if and (not $monitors.namespaces) (or $monitors.trustedNamespaces $monitors.secretNamespaces $monitors.secretNames) }}
{{- fail "the other values of monitors need monitors.namespaces" }}
{{- end }}
{{- if and (or $monitors.secretNamespaces $monitors.secretNames) (not .Values.rbac.create) }}
{{- fail "monitors.secretNamespaces and monitors.secretNames need rbac.create" }}
{{- end }}
{{- if has $namespace $monitors.secretNamespaces }}
{{- fail (printf "monitors.secretNamespaces has %s, so monitors could read the authority's key; install Quorate in a namespace of its own" $namespace) }}
{{- end }}
{{- $own := list (include "quorate.authority" .) .Values.backups.keySecret .Values.backups.credentialsSecret }}
{{- range list "authority" "settings" "proposed" "agent" }}
{{- $own = append $own (printf "%s-%s" $name .) }}
{{- end }}
{{- range $own }}
{{- if has . $.Values.scrapeSecrets }}
{{- fail (printf "scrapeSecrets has Quorate's own Secret %s, which scrape jobs and monitors could send anywhere" .) }}
{{- end }}
{{- end }}

{{- /* A release's record has its values, and one of the chart of 0.6.0 has the authority's key. */}}
{{- range $monitors.secretNames }}
{{- if or (has . (concat $own ($.Values.credentials | default list))) (hasPrefix "sh.helm.release." .) }}
{{- fail (printf "monitors.secretNames has Quorate's own Secret %s, which monitors could send anywhere; give theirs another name" .) }}
{{- end }}
{{- end }}

{{- /* The checks below need the cluster, so `helm template` skips them. */}}
{{- $selector := include "quorate.selector" (list . "node") }}
{{- range (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- if and (ne .metadata.name $name) (eq (toJson .spec.selector.matchLabels) $selector) }}
{{- fail (printf "the release's StatefulSet is %s, and under the name %s its pods would have empty volumes; set fullnameOverride=%s" .metadata.name $name .metadata.name) }}
{{- end }}
{{- end }}
{{- with lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-1" $name) }}
{{- $isSingle := eq (dig "metadata" "annotations" "quorate/single-pod" "" .) "true" }}
{{- if and $isSingle (ne $replicas 1) }}
{{- fail (printf "the claim %s belongs to a single pod, whose cluster would keep one copy of its data on %d pods too; keep replicas=1, or install a new release" .metadata.name $replicas) }}
{{- else if and (not $isSingle) (eq $replicas 1) }}
{{- fail (printf "the claim %s belongs to a cluster of several pods, and one pod has no majority of their copies; keep at least 3 replicas, or install a new release" .metadata.name) }}
{{- end }}
{{- end }}

{{- /* Claims outlast a release. */}}
{{- if not (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- $kept := list }}
{{- range untilStep 1 (add $replicas 2 | int) 1 }}
{{- if lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name .) }}
{{- $kept = append $kept . }}
{{- end }}
{{- end }}
{{- if and $kept (gt (first $kept | int) $replicas) }}
{{- fail (printf "the claim data-%s-%d is left of a cluster, and %d empty pods would bootstrap a second one; delete the old claims" $name (first $kept) $replicas) }}
{{- end }}
{{- else if not (or .Values.authority.existingSecret (lookup "v1" "Secret" $namespace (include "quorate.authority" .))) }}
{{- $secret := include "quorate.authority" . }}
{{- $id := dig "data" "cluster-id" "ID" (lookup "v1" "ConfigMap" $namespace $name) }}
{{- fail (printf "the Secret %s with the cluster's CA is missing; restore it, or move the cluster to a new CA: run `quorate cert init --cluster-id %s --secret %s | kubectl apply --filename -` in this namespace" $secret $id $secret) }}
{{- end }}
