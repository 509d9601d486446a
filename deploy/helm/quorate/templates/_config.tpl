{{/* The nodes' configuration file. */}}
{{- define "quorate.config" -}}
{{- $config := dict "scrape" (dict "folders" "/etc/quorate/scrape,/var/run/secrets/kubernetes.io/serviceaccount") -}}
{{- /* Only a new cluster uses these numbers. */ -}}
{{- range list "traces" "logs" -}}
  {{- $_ := set $config . (dict "groups" 6) -}}
{{- end -}}
{{- if eq (int .Values.replicas) 1 -}}
  {{- $_ := set $config "replication_factor" 1 -}}
{{- end -}}
{{- if or .Values.credentials (include "quorate.hasAgent" .) -}}
  {{- $_ := set $config "credentials_dir" "/etc/quorate/credentials" -}}
{{- end -}}
{{- with include "quorate.publicHost" . -}}
  {{- $_ := set $config "alerting" (dict "external_url" (printf "https://%s" .)) -}}
{{- end -}}
{{- $backups := .Values.backups -}}
{{- if $backups.url -}}
  {{- $store := dict "url" $backups.url -}}
  {{- if $backups.keySecret -}}
    {{- $_ := set $store "key_file" "/etc/quorate/backup-key/key" -}}
  {{- else if dig "store" "encrypt" true .Values.config -}}
    {{- fail "backups.url needs backups.keySecret, or config.store.encrypt=false" -}}
  {{- end -}}
  {{- if $backups.credentialsSecret -}}
    {{- $_ := set $store "credentials_file" "/etc/quorate/backup-credentials/credentials" -}}
  {{- end -}}
  {{- $_ := set $config "store" $store -}}
{{- else if or $backups.keySecret $backups.credentialsSecret -}}
  {{- fail "backups.keySecret and backups.credentialsSecret need backups.url" -}}
{{- end -}}
{{- $operator := dict -}}
{{- with .Values.monitors.namespaces -}}
  {{- $trusted := $.Values.monitors.trustedNamespaces -}}
  {{- if kindIs "invalid" $trusted -}}
    {{- /* A trusted namespace must be mapped. */ -}}
    {{- $isMapped := regexMatch (printf ",(\\*|%s)=" $.Release.Namespace) (printf ",%s" (join "," .)) -}}
    {{- $trusted = ternary (list $.Release.Namespace) (list) $isMapped -}}
  {{- end -}}
  {{- $operator = dict "namespaces" . "trusted_namespaces" $trusted -}}
  {{- with $.Values.monitors.dashboardSelector -}}
    {{- $_ := set $operator "dashboard_selector" . -}}
  {{- end -}}
  {{- if $.Values.monitors.writeStatus -}}
    {{- $_ := set $operator "write_status" true -}}
  {{- end -}}
{{- end -}}
{{- if include "quorate.monitors" . -}}
  {{- $_ := set $operator "objects_file" "/etc/quorate/config/objects.yaml" -}}
{{- end -}}
{{- if (.Values.kubernetes).events -}}
  {{- $_ := set $operator "store_events" true -}}
{{- end -}}
{{- with $operator -}}
  {{- $_ := set $config "operator" . -}}
{{- end -}}
{{- mustMergeOverwrite $config (deepCopy .Values.config) | toYaml -}}
{{- end -}}

{{/* The Alertmanager configuration. The hooks have its templates in their working directory, and not where kube-prometheus-stack has them. */}}
{{- define "quorate.receivers" -}}
{{- $config := deepCopy .Values.receivers.config -}}
{{- if kindIs "slice" $config.templates -}}
  {{- $patterns := list -}}
  {{- range $config.templates -}}
    {{- $patterns = append $patterns (toString . | trimPrefix "/etc/alertmanager/config/") -}}
  {{- end -}}
  {{- $_ := set $config "templates" $patterns -}}
{{- end -}}
{{- toYaml $config -}}
{{- end -}}

{{/* The entries of a Secret with the files that hooks check and apply. Receivers and scrape jobs may have passwords. */}}
{{- define "quorate.settings" -}}
quorate.yaml: {{ include "quorate.config" . | b64enc }}
{{- range $file, $isOn := include "quorate.rules" . | fromYaml }}
{{- if not $isOn }}
{{- /* A file without groups deletes the rules that it had. */}}
{{ $file }}: {{ b64enc "groups: []\n" }}
{{- end }}
{{- end }}
{{- if .Values.receivers.config }}
alertmanager.yml: {{ include "quorate.receivers" . | b64enc }}
{{- end }}
{{- range $name, $text := .Values.receivers.templates }}
{{ quote $name }}: {{ b64enc $text | quote }}
{{- end }}
{{- with .Values.scrape }}
prometheus.yml: {{ toYaml . | b64enc }}
{{- end }}
{{- end -}}
