{{- /* A container that runs one command. Takes a list of the root context, the container's name, and the arguments. */}}
{{- define "quorate.step" }}
{{- $root := first . }}
{{- $endpoints := list }}
{{- range list 1 2 3 }}
{{- $endpoints = append $endpoints (printf "%s-%d.%s:7401" (include "quorate.name" $root) . (include "quorate.domain" $root)) }}
{{- end -}}
- name: {{ index . 1 }}
  {{- include "quorate.container" $root | nindent 2 }}
  args: {{ last . | toJson }}
  workingDir: /etc/quorate/files
  env:
    - {name: QUORATE_ENDPOINT, value: {{ join "," $endpoints | quote }}}
    - {name: QUORATE_CERTIFICATES_DIR, value: /run/quorate/admin}
  resources:
    requests: {cpu: 10m, memory: 32Mi}
    limits: {memory: 256Mi}
  volumeMounts:
    - {name: certificates, mountPath: /run/quorate}
    - {name: authority, mountPath: /etc/quorate/authority, readOnly: true}
    - {name: files, mountPath: /etc/quorate/files, readOnly: true}
{{- end }}

{{- /* A Job that logs in, and then runs its steps in order. The image has no shell, so each step is a container. */}}
{{- define "quorate.hook" }}
{{- $root := .root }}
{{- $login := list "login" (list "stateful-set" "login" "--authority=/etc/quorate/authority" "--out=/run/quorate/admin") }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "quorate.metadata" (list $root (printf "-%s" .name)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ .events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  {{- toYaml .limits | nindent 2 }}
  template:
    metadata:
      labels: {{ merge (include "quorate.labels" $root | fromYaml) (dict "app.kubernetes.io/component" "hook") $root.Values.podLabels | toJson }}
    spec:
      {{- include "quorate.pod" $root | nindent 6 }}
      restartPolicy: Never
      automountServiceAccountToken: false
      initContainers:
        {{- range prepend (initial .steps) $login }}
        {{- include "quorate.step" (prepend . $root) | nindent 8 }}
        {{- end }}
      containers:
        {{- include "quorate.step" (prepend (last .steps) $root) | nindent 8 }}
      volumes:
        {{- include "quorate.certificateVolumes" $root | nindent 8 }}
        - {{ merge (dict "name" "files") .files | toJson }}
{{- end }}

{{- $name := include "quorate.name" . }}
{{- $replicas := printf "--replicas=%d" (int .Values.replicas) }}

{{- /* Before a change, the ConfigMap still has the old number of pods. Argo CD runs this hook before the installation too. */}}
{{- $prepare := list "stateful-set" "prepare" $replicas "--replicas-file=replicas" }}
{{- if .Values.upgrade.allowDown }}
{{- $prepare = append $prepare "--allow-down" }}
{{- end }}
{{- include "quorate.hook" (dict
  "root" .
  "name" "prepare"
  "events" "pre-upgrade,pre-rollback"
  "limits" (dict "backoffLimit" 0)
  "files" (dict "configMap" (dict "name" $name "optional" true))
  "steps" (list (list "prepare" $prepare))
) }}
---
{{- $steps := list (list "settle" (list "stateful-set" "settle" $replicas)) }}
{{- if .Values.receivers.config }}
{{- $steps = append $steps (list "receivers" (list "alerts" "config" "apply" "alertmanager.yml")) }}
{{- end }}
{{- if .Values.scrape }}
{{- $steps = append $steps (list "scrape" (list "scrape" "apply" "prometheus.yml")) }}
{{- end }}
{{- with .Values.limits }}
{{- $set := list "cluster" "limits" "set" "--yes" }}
{{- range $limit, $value := . }}
{{- /* Helm reads numbers as floats, and would print a million as 1e+06. */}}
{{- $set = append $set (printf "%s=%v" $limit (ternary $value (int64 $value) (kindIs "string" $value))) }}
{{- end }}
{{- $steps = append $steps (list "limits" $set) }}
{{- end }}
{{- $apply := list "rules" "apply" }}
{{- range $file, $_ := .Values.rules }}
{{- $apply = append $apply (printf "%s.yml" $file) }}
{{- end }}
{{- include "quorate.hook" (dict
  "root" .
  "name" "apply"
  "events" "post-install,post-upgrade,post-rollback"
  "limits" (dict "backoffLimit" 3 "activeDeadlineSeconds" 3600)
  "files" (dict "secret" (dict "secretName" (printf "%s-settings" $name) "defaultMode" 288))
  "steps" (append $steps (list "rules" $apply))
) }}
