apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "quorate.metadata" (list . "") | nindent 2 }}
data:
  # It is no part of the pods' template, so scaling restarts no pod.
  replicas: {{ .Values.replicas | int | quote }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "quorate.metadata" (list . "-settings") | nindent 2 }}
data:
  {{- include "quorate.settings" . | nindent 2 }}
