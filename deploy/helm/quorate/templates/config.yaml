apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quorate.metadata" (list . "") | nindent 2 }}
data:
  # These are no part of the pods' template, so a change restarts no pod. A hook adds cluster-id.
  replicas: {{ .Values.replicas | int | quote }}
  {{- if kindIs "bool" .Values.allowBootstrap }}
  allow-bootstrap: {{ quote .Values.allowBootstrap }}
  {{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "quorate.metadata" (list . "-settings") | nindent 2 }}
data:
  {{- include "quorate.settings" . | nindent 2 }}
