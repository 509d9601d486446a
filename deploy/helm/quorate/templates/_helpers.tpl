{{/* The name of the StatefulSet, and the beginning of all others. Labels that Kubernetes derives from it have 63 bytes. */}}
{{- define "quorate.name" -}}
{{- ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "quorate.authority" -}}
{{ .Values.authority.existingSecret | default (printf "%s-authority" (include "quorate.name" .)) }}
{{- end -}}

{{- define "quorate.labels" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Selects the nodes' pods, and not those of the hooks. */}}
{{- define "quorate.selector" -}}
{{ include "quorate.labels" . }}
app.kubernetes.io/component: node
{{- end -}}

{{/* Takes a list of the root context and what follows the name. */}}
{{- define "quorate.metadata" -}}
{{- $root := first . -}}
name: {{ include "quorate.name" $root }}{{ last . }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "quorate.labels" $root | nindent 2 }}
{{- end -}}

{{/* What the pods of nodes and hooks have in common. */}}
{{- define "quorate.pod" -}}
# The variables of a Service named quorate would be taken for configuration keys.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values.scheduling "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "quorate.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* The volumes from which a pod issues its certificates. */}}
{{- define "quorate.certificateVolumes" -}}
- name: authority
  secret:
    secretName: {{ include "quorate.authority" . | quote }}
    defaultMode: 0440
- name: certificates
  emptyDir:
    medium: Memory
    sizeLimit: 1Mi
{{- end -}}

{{/* The nodes' configuration file. */}}
{{- define "quorate.config" -}}
{{- $config := dict "http_listen" "0.0.0.0:7400" "grpc_listen" "0.0.0.0:7401" -}}
{{- $_ := set $config "scrape" (dict "folders" "/etc/quorate/scrape,/var/run/secrets/kubernetes.io/serviceaccount") -}}
{{- /* Only a new cluster uses these numbers. A restore would split the backup's shards into 32, so it gets no number. */ -}}
{{- $restores := .Values.config.restore_from -}}
{{- range .Values.env -}}
  {{- $restores = or $restores (eq .name "QUORATE_RESTORE_FROM") -}}
{{- end -}}
{{- if not $restores -}}
  {{- $_ := set $config "shards" 32 -}}
{{- end -}}
{{- range list "traces" "logs" -}}
  {{- $_ := set $config . (dict "groups" 6) -}}
{{- end -}}
{{- with .Values.ingress.host -}}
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
{{- with .Values.monitors.namespaces -}}
  {{- $trusted := $.Values.monitors.trustedNamespaces -}}
  {{- if kindIs "invalid" $trusted -}}
    {{- /* A trusted namespace must be mapped. */ -}}
    {{- $isMapped := regexMatch (printf ",(\\*|%s)=" $.Release.Namespace) (printf ",%s" (join "," .)) -}}
    {{- $trusted = ternary (list $.Release.Namespace) (list) $isMapped -}}
  {{- end -}}
  {{- $_ := set $config "operator" (dict "namespaces" . "trusted_namespaces" $trusted) -}}
{{- end -}}
{{- mustMergeOverwrite $config (deepCopy .Values.config) | toYaml -}}
{{- end -}}

{{/* The entries of a Secret with the files that hooks check and apply. Receivers and scrape jobs may have passwords. */}}
{{- define "quorate.settings" -}}
quorate.yaml: {{ include "quorate.config" . | b64enc }}
{{- range $name, $isOn := .Values.rules }}
{{- if not $isOn }}
{{- /* A file without groups deletes the rules that it had. */}}
{{ $name }}.yml: {{ b64enc "groups: []\n" }}
{{- end }}
{{- end }}
{{- with .Values.receivers.config }}
alertmanager.yml: {{ toYaml . | b64enc }}
{{- end }}
{{- range $name, $text := .Values.receivers.templates }}
{{ quote $name }}: {{ b64enc $text | quote }}
{{- end }}
{{- with .Values.scrape }}
prometheus.yml: {{ toYaml . | b64enc }}
{{- end }}
{{- end -}}

{{/* Names the template of the nodes' pods. They restart when it changes. */}}
{{- define "quorate.change" -}}
pods-{{ include "quorate.nodePod" . | sha256sum | trunc 8 }}
{{- end -}}
