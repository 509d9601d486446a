# Traefik as a tracing proxy. It starts a trace for each request, and passes `traceparent` on to the service.
# Run it in this directory: traefik --configfile traefik.yaml

global:
  checkNewVersion: false
  sendAnonymousUsage: false

entryPoints:
  web:
    address: 127.0.0.1:8080

providers:
  file:
    filename: routes.yaml

tracing:
  serviceName: traefik
  otlp:
    http:
      endpoint: http://127.0.0.1:7400/v1/traces
      # headers:
      #   X-Scope-OrgID: team-a
      #   Authorization: Bearer TOKEN
