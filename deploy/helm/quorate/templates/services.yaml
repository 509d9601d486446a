# The names of the pods. Nodes need each other to become ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list . "-nodes") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 7400, targetPort: https}
    - {name: grpc, port: 7401, targetPort: grpc}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "quorate.selector" . | nindent 4 }}
  ports:
    - {name: https, port: 7400, targetPort: https, appProtocol: https}
    - {name: grpc, port: 7401, targetPort: grpc}
{{- $ingress := .Values.ingress }}
{{- if $ingress.host }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "quorate.metadata" (list . "") | nindent 2 }}
  annotations: {{ merge (deepCopy $ingress.annotations) (dict
    "nginx.ingress.kubernetes.io/backend-protocol" "HTTPS"
    "nginx.ingress.kubernetes.io/proxy-body-size" "32m"
  ) | toJson }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote $ingress.host }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "quorate.name" . }}
                port:
                  name: https
{{- else if or $ingress.className $ingress.annotations $ingress.tlsSecret }}
{{- fail "the other values of ingress need ingress.host" }}
{{- end }}
