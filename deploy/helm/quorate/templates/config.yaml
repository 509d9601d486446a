apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quorate.metadata" (list . "") | nindent 2 }}
data:
  # It is no part of the pods' template, so scaling restarts no pod.
  replicas: {{ .Values.replicas | int | quote }}
  quorate.yaml: |
    {{- include "quorate.config" . | nindent 4 }}
---
# The files that the hook applies. Receivers and scrape jobs may have passwords.
apiVersion: v1
kind: Secret
metadata:
  {{- include "quorate.metadata" (list . "-settings") | nindent 2 }}
data:
  {{- range $name, $isOn := .Values.rules }}
  {{- /* A file without groups deletes the rules that it had. */}}
  {{ $name }}.yml: {{ ternary ($.Files.Get (printf "rules/%s.yml" $name)) "groups: []\n" $isOn | required "the chart lacks its link to deploy/rules" | b64enc }}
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
