{{- /* Refuses what the schema can't describe. It makes no object. */}}
{{- $name := include "quorate.name" . }}
{{- $namespace := .Release.Namespace }}
{{- if not (regexMatch "^[a-z]" $name) }}
{{- fail "the release's name must begin with a letter, because Services are named after it" }}
{{- end }}
{{- if and .Values.receivers.templates (not .Values.receivers.config) }}
{{- fail "receivers.templates needs receivers.config" }}
{{- end }}

{{- $monitors := .Values.monitors }}
{{- if and (not $monitors.namespaces) (or $monitors.trustedNamespaces $monitors.secretNamespaces) }}
{{- fail "the other values of monitors need monitors.namespaces" }}
{{- end }}
{{- if and $monitors.secretNamespaces (not .Values.rbac.create) }}
{{- fail "monitors.secretNamespaces needs rbac.create" }}
{{- end }}
{{- if has $namespace $monitors.secretNamespaces }}
{{- fail (printf "monitors.secretNamespaces has %s, so monitors could read the authority's key; install Quorate in a namespace of its own" $namespace) }}
{{- end }}
{{- range list (include "quorate.authority" .) (printf "%s-settings" $name) .Values.backups.keySecret .Values.backups.credentialsSecret }}
{{- if has . $.Values.scrapeSecrets }}
{{- fail (printf "scrapeSecrets has Quorate's own Secret %s, which scrape jobs and monitors could send anywhere" .) }}
{{- end }}
{{- end }}

{{- /* Claims outlast a release. `helm template` finds none. */}}
{{- if not (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- $replicas := int .Values.replicas }}
{{- $kept := list }}
{{- range untilStep 1 (add $replicas 2 | int) 1 }}
{{- if lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s-%d" $name .) }}
{{- $kept = append $kept . }}
{{- end }}
{{- end }}
{{- if and $kept (gt (first $kept | int) $replicas) }}
{{- fail (printf "the claim data-%s-%d is left of a cluster, and %d empty pods would found a second one; delete the old claims" $name (first $kept) $replicas) }}
{{- end }}
{{- else if not (or .Values.authority.existingSecret (lookup "v1" "Secret" $namespace (include "quorate.authority" .))) }}
{{- $secret := include "quorate.authority" . }}
{{- $id := dig "data" "cluster-id" "ID" (lookup "v1" "ConfigMap" $namespace $name) }}
{{- fail (printf "the Secret %s with the cluster's CA is missing; restore it, or move the cluster to a new CA: run `quorate cert init --cluster-id %s --secret %s | kubectl apply --filename -` in this namespace" $secret $id $secret) }}
{{- end }}
