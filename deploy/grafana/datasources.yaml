# Grafana's data sources for all of Quorate. Copy this file to provisioning/datasources/, and give Grafana two variables:
#
#   QUORATE_URL    the HTTP address of a node or of a proxy, such as http://quorate:7400
#   QUORATE_TOKEN  a token with the role `read`. With `rules` too, Grafana can edit rules, silences and notification settings.
apiVersion: 1
datasources:
  - name: Quorate
    uid: quorate
    type: prometheus
    access: proxy
    url: $QUORATE_URL
    isDefault: true
    jsonData:
      httpHeaderName1: Authorization
      prometheusType: Mimir
      prometheusVersion: 2.9.1
      manageAlerts: true
      alertmanagerUid: quorate-alerts
      timeInterval: 15s
      exemplarTraceIdDestinations:
        - name: trace_id
          datasourceUid: quorate-traces
    secureJsonData:
      httpHeaderValue1: Bearer $QUORATE_TOKEN

  - name: Quorate alerts
    uid: quorate-alerts
    type: alertmanager
    access: proxy
    url: $QUORATE_URL/mimir
    jsonData:
      httpHeaderName1: Authorization
      implementation: mimir
      # Grafana's own alerts need the role `write`.
      handleGrafanaManagedAlerts: false
    secureJsonData:
      httpHeaderValue1: Bearer $QUORATE_TOKEN

  - name: Quorate logs
    uid: quorate-logs
    type: loki
    access: proxy
    url: $QUORATE_URL/logs
    jsonData:
      httpHeaderName1: Authorization
      manageAlerts: true
      alertmanagerUid: quorate-alerts
      derivedFields:
        - name: Trace
          matcherType: label
          matcherRegex: trace_id
          datasourceUid: quorate-traces
          url: $${__value.raw}
    secureJsonData:
      httpHeaderValue1: Bearer $QUORATE_TOKEN

  - name: Quorate traces
    uid: quorate-traces
    type: tempo
    access: proxy
    url: $QUORATE_URL/tempo
    jsonData:
      httpHeaderName1: Authorization
      # Streaming needs Tempo's gRPC API.
      streamingEnabled:
        search: false
        metrics: false
      serviceMap:
        datasourceUid: quorate
      tracesToMetrics:
        datasourceUid: quorate
      tracesToLogsV2: &logs
        datasourceUid: quorate-logs
        spanStartTimeShift: -1m
        spanEndTimeShift: 1m
        tags:
          - key: service.name
            value: service_name
        customQuery: true
        query: '{$${__tags}} | trace_id="$${__span.traceId}"'
    secureJsonData:
      httpHeaderValue1: Bearer $QUORATE_TOKEN

  - name: Quorate traces by Jaeger's API
    uid: quorate-jaeger
    type: jaeger
    access: proxy
    url: $QUORATE_URL/jaeger
    jsonData:
      httpHeaderName1: Authorization
      tracesToLogsV2: *logs
    secureJsonData:
      httpHeaderValue1: Bearer $QUORATE_TOKEN
