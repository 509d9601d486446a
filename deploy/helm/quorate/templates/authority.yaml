{{- if not .Values.authority.existingSecret }}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "quorate.authority" .) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "quorate.metadata" (list . "-authority") | nindent 2 }}
  annotations:
    # The volumes outlast the release, and belong to the cluster that this authority names.
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
data:
  {{- if $kept }}
  {{- toYaml $kept.data | nindent 2 }}
  {{- else }}
  {{- $new := genCAWithKey (printf "Quorate %s" (randAlphaNum 22)) 3650 (genPrivateKey "ecdsa") }}
  tls.crt: {{ b64enc $new.Cert }}
  tls.key: {{ b64enc $new.Key }}
  {{- end }}
{{- end }}
