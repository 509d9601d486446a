{{- /* A hook creates the CA, because a render can't know whether one exists. The chart of 0.6.0 rendered it, and such a
Secret stays in the release, because Helm can't roll back to an object that the present revision lacks. */}}
{{- $kept := lookup "v1" "Secret" .Release.Namespace (include "quorate.authority" .) }}
{{- if and (not .Values.authority.existingSecret) (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $kept) .Release.Name) }}
apiVersion: v1
kind: Secret
metadata:
  {{- include "quorate.metadata" (list . "-authority") | nindent 2 }}
  annotations:
    # The volumes outlast the release, and belong to the cluster that this CA stands for.
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
data:
  {{- toYaml $kept.data | nindent 2 }}
{{- end }}
