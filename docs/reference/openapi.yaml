# Generated from the routes in node/frontends/http. To update it, run make reference.
openapi: "3.1.0"
info:
  description: Every node serves all routes. `x-role` is the role that an operation needs.
  license:
    identifier: Apache-2.0
    name: Apache-2.0
  title: Quorate HTTP API
  version: "1"
servers:
- url: http://127.0.0.1:7400
tags:
- description: >-
    These routes follow Prometheus's API. [PromQL](promql.md) describes the
    language. A sample is a Unix timestamp in seconds and its value as a string.
  name: Queries
- description: These routes follow Prometheus's API.
  name: Series and labels
- description: Another Prometheus can read from Quorate through these routes.
  name: Remote read and federation
- description: These routes follow Prometheus's API, and cover the whole cluster.
  name: Targets
- description: >-
    A success means that the samples are on disk on a majority of their replicas.
    After 400, the samples that the response doesn't name as refused are stored. After
    503, send the request again.
  name: Remote write
- description: >-
    These routes follow the Pushgateway's API.
    [Protocols](protocols.md#pushgateway) lists the differences.
  name: Pushgateway
- description: "[Protocols](protocols.md) describes each format and how its series are named. A body may be compressed with `gzip`, `deflate`, `zstd`, `snappy` or `lz4`."
  name: Other write protocols
- description: "[Protocols](protocols.md#spans) says which spans are rejected or truncated. A body may be compressed with `gzip`, `deflate`, `zstd`, `snappy` or `lz4`."
  name: Span ingestion
- description: "[Log lines](logs.md) says how each protocol is mapped, and what is truncated. A body may be compressed with `gzip`, `deflate`, `zstd`, `snappy` or `lz4`."
  name: Log ingestion
- description: "[Log lines](logs.md#elasticsearch) says how documents are mapped, and what each sender does. Every response has the header `X-Elastic-Product`. A token may also be sent as `Authorization: ApiKey`."
  name: Elasticsearch's bulk API
- description: >-
    Clients call these routes before they write, or beside their writes. None of
    them stores anything.
  name: Probes of InfluxDB and Datadog clients
- description: "[Trace APIs](trace-apis.md) shows how to connect Grafana, and lists the differences from Tempo. The header `Quorate-Warning` says why a successful response is incomplete."
  name: "Traces: Tempo's API"
- description: "`errors` holds the reason for a failure, and also says why a successful response is incomplete. [Trace APIs](trace-apis.md) lists the differences from Jaeger."
  name: "Traces: Jaeger's API"
- description: "The parameters may also have their older names, such as `query.service_name` and `query.num_traces`. An error is `{\"error\": {\"httpCode\": 400, \"message\": \"…\"}}`."
  name: "Traces: Jaeger's API v3"
- description: The route returns 503 unless `enable_admin_api` is set.
  name: "Traces: deletion"
- description: >-
    A time is Unix seconds, Unix nanoseconds or RFC 3339. [Loki's API](logql.md)
    explains paging, tails and the differences from Loki.
  name: "Logs: Loki's API"
- description: "`/api/v1/rules` and `/api/v1/alerts` follow Prometheus's API. The others are Quorate's own."
  name: Rules and alerts
- description: These routes are Quorate's own.
  name: Acknowledgements
- description: >-
    These routes are Quorate's own. People and schedules are part of the
    notification configuration.
  name: On call
- description: These routes are Quorate's own. They store and send nothing.
  name: Checks and previews
- description: >-
    These routes follow the API of Mimir's ruler, which Grafana and `mimirtool`
    use. They see and change only groups in PromQL.
  name: Rule configuration
- description: >-
    These routes follow the API of Loki's ruler, which Grafana and `lokitool` use.
    They see and change only groups in LogQL.
  name: Rules in LogQL
- description: >-
    These routes follow version 2 of Alertmanager's API. Give `amtool` or
    Prometheus the URL `http://NODE:7400/alertmanager`, and Grafana `http://NODE:7400/mimir`.
  name: Alertmanager
- description: These routes follow version 2 of Alertmanager's API.
  name: Silences
- description: >-
    Each tenant has one configuration, in Alertmanager's format. Grafana and
    `mimirtool` edit it as in Mimir.
  name: Notification configuration
- description: >-
    These routes are Quorate's own. They read the series of one tenant, as a query
    does.
  name: Analysis
- description: >-
    These routes are Quorate's own. They store [Grafana's dashboard
    files](../guides/dashboards.md), unchanged and by tenant.
  name: Dashboards
- description: >-
    These routes follow Grafana's API. Dashboards [show what they
    store](../guides/dashboards.md#mark-deploys-and-alerts).
  name: Annotations
- description: The routes below `/api/v1/admin` return 503 unless `enable_admin_api` is set.
  name: Storage
- description: These routes are Quorate's own. They work without a majority.
  name: The cluster
- description: These routes follow Prometheus's API.
  name: Status
- description: >-
    These routes are Quorate's own, and only read. The `quorate` command changes
    credentials and limits.
  name: Access and limits
- description: >-
    These routes are Quorate's own. A browser that has signed in sends the cookie
    `quorate_session`, or at the root of a host with HTTPS `__Host-quorate_session`.
  name: Sign-in
- description: "[Assistants](../guides/assistants.md) read a tenant's data by the Model Context Protocol."
  name: Assistants
- description: Use `/-/healthy` as a liveness probe and `/-/ready` as a readiness probe.
  name: Health, metrics and the web UI
paths:
  /:
    get:
      description: >-
        The views of the web UI, such as `/explore`, and its files are directly below
        `/`.
      operationId: get
      responses:
        "200":
          content:
            text/html: {}
            text/plain: {}
          description: The body holds the web UI, or one line if `Accept` lacks HTML.
      security: []
      summary: Open the web UI
      tags:
      - Health, metrics and the web UI
      x-role: none
  /-/healthy:
    get:
      operationId: get_healthy
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds one line.
      security: []
      summary: Check that the process runs
      tags:
      - Health, metrics and the web UI
      x-role: none
  /-/ready:
    get:
      description: >-
        A node is ready while it can write to every shard and read it linearizably.
        Otherwise it returns 503, with a line for each thing that it waits for. With
        `?exclude=quorum`, a node that has caught up once stays ready while shards have no
        quorum or no room.
      operationId: get_ready
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds one line.
        "503":
          $ref: "#/components/responses/Text503"
      security: []
      summary: Check that the node can serve requests
      tags:
      - Health, metrics and the web UI
      x-role: none
  "/-/refused/{reason}":
    get:
      description: >-
        Clients don't call this route. The node redirects a request here internally if
        it can't parse its head.
      operationId: get_refused_reason
      parameters:
      - description: What is wrong, such as `not-http`.
        in: path
        name: reason
        required: true
        schema:
          type: string
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds one line.
        "414":
          $ref: "#/components/responses/Text414"
        "431":
          $ref: "#/components/responses/Text431"
        "503":
          $ref: "#/components/responses/Text503"
        "505":
          $ref: "#/components/responses/Text505"
      security: []
      summary: Explain a malformed request
      tags:
      - Health, metrics and the web UI
      x-role: none
  /alertmanager/-/healthy:
    get:
      operationId: get_alertmanager_healthy
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds one line.
      security: []
      summary: Check that the process runs
      tags:
      - Health, metrics and the web UI
      x-role: none
  /alertmanager/-/ready:
    get:
      description: >-
        A node is ready while it can write to every shard and read it linearizably.
        Otherwise it returns 503, with a line for each thing that it waits for. With
        `?exclude=quorum`, a node that has caught up once stays ready while shards have no
        quorum or no room.
      operationId: get_alertmanager_ready
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds one line.
        "503":
          $ref: "#/components/responses/Text503"
      security: []
      summary: Check that the node can serve requests
      tags:
      - Health, metrics and the web UI
      x-role: none
  /alertmanager/alertmanager/api/v2/alerts:
    get:
      description: >-
        The field `deliveries` is Quorate's own. It shows the state of each
        notification.
      operationId: get_alertmanager_alertmanager_api_v2_alerts
      parameters:
      - description: A label matcher, such as `severity="page"`. All must match.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out alerts that are neither silenced nor inhibited."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silenced alerts."
        in: query
        name: silenced
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out inhibited alerts."
        in: query
        name: inhibited
        required: false
        schema:
          type: boolean
      - description: "Has no effect: an alert is routed as soon as it is accepted."
        in: query
        name: unprocessed
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/RoutedAlert"
                type: array
          description: List routed alerts
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List routed alerts
      tags:
      - Alertmanager
      x-role: read@TENANT
    post:
      description: If some alerts are invalid, the status is 400 and the valid ones are accepted.
      operationId: post_alertmanager_alertmanager_api_v2_alerts
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              items:
                $ref: "#/components/schemas/PostedAlert"
              type: array
        description: Send alerts
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/JsonString413"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Send alerts
      tags:
      - Alertmanager
      x-role: write@TENANT
  /alertmanager/alertmanager/api/v2/alerts/groups:
    get:
      operationId: get_alertmanager_alertmanager_api_v2_alerts_groups
      parameters:
      - description: A label matcher, such as `severity="page"`. All must match.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out alerts that are neither silenced nor inhibited."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silenced alerts."
        in: query
        name: silenced
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out inhibited alerts."
        in: query
        name: inhibited
        required: false
        schema:
          type: boolean
      - description: "Has no effect: an alert is routed as soon as it is accepted."
        in: query
        name: unprocessed
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out groups that a time interval mutes."
        in: query
        name: muted
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/AlertGroup"
                type: array
          description: List alerts by notification group
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List alerts by notification group
      tags:
      - Alertmanager
      x-role: read@TENANT
  /alertmanager/alertmanager/api/v2/receivers:
    get:
      operationId: get_alertmanager_alertmanager_api_v2_receivers
      parameters:
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/Receiver"
                type: array
          description: List receivers
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List receivers
      tags:
      - Alertmanager
      x-role: read@TENANT
  "/alertmanager/alertmanager/api/v2/silence/{id}":
    delete:
      operationId: delete_alertmanager_alertmanager_api_v2_silence_id
      parameters:
      - description: The id of the silence.
        in: path
        name: id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Expire a silence
      tags:
      - Silences
      x-role: rules@TENANT
    get:
      operationId: get_alertmanager_alertmanager_api_v2_silence_id
      parameters:
      - description: The id of the silence.
        in: path
        name: id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Silence"
          description: Get a silence
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a silence
      tags:
      - Silences
      x-role: read@TENANT
  /alertmanager/alertmanager/api/v2/silences:
    get:
      operationId: get_alertmanager_alertmanager_api_v2_silences
      parameters:
      - description: Return only silences that have exactly this matcher.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out active silences."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silences that have not started."
        in: query
        name: pending
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out expired silences."
        in: query
        name: expired
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/Silence"
                type: array
          description: List silences
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List silences
      tags:
      - Silences
      x-role: read@TENANT
    post:
      description: With `id`, the request updates that silence.
      operationId: post_alertmanager_alertmanager_api_v2_silences
      parameters:
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PostedSilence"
        description: Create or update a silence
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  silenceID:
                    type: string
                required:
                - silenceID
                type: object
          description: Create or update a silence
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "412":
          $ref: "#/components/responses/JsonString412"
        "413":
          $ref: "#/components/responses/JsonString413"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Create or update a silence
      tags:
      - Silences
      x-role: rules@TENANT
  /alertmanager/alertmanager/api/v2/status:
    get:
      description: "`config.original` is the notification configuration with its secrets masked. It includes the AlertmanagerConfigs of Kubernetes, which `config.fragments` also lists on their own."
      operationId: get_alertmanager_alertmanager_api_v2_status
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AlertmanagerStatus"
          description: Get the Alertmanager status
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the Alertmanager status
      tags:
      - Alertmanager
      x-role: read@TENANT
  /alertmanager/api/v1/alerts:
    delete:
      operationId: delete_alertmanager_api_v1_alerts
      parameters:
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete the notification configuration
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete the notification configuration
      tags:
      - Notification configuration
      x-role: rules@TENANT
    get:
      description: Secrets read `<secret>`.
      operationId: get_alertmanager_api_v1_alerts
      parameters:
      - description: "With `named`, each secret of a receiver reads `<secret>#ID`. Such a mask keeps its secret when receivers are renamed or integrations are moved, and is refused once that secret may have been replaced. Default: `plain`, with which a receiver gets the secrets that are stored under its name."
        in: query
        name: masks
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: >-
            The body holds the configuration as a string in `alertmanager_config`, and
            templates by name in `template_files`.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the notification configuration
      tags:
      - Notification configuration
      x-role: rules@TENANT
    post:
      description: "`warnings` names the keys that have no effect. A key that names a file of the nodes needs `admin@*`. `<secret>` keeps the stored secret, unless the place that it is sent to has changed."
      operationId: post_alertmanager_api_v1_alerts
      parameters:
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds the configuration as a string in `alertmanager_config`, and
          templates by name in `template_files`.
        required: true
      responses:
        "201":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set the notification configuration
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set the notification configuration
      tags:
      - Notification configuration
      x-role: rules@TENANT
  /alertmanager/api/v1/status/buildinfo:
    get:
      operationId: get_alertmanager_api_v1_status_buildinfo
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties: {}
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Tell Grafana that the configuration can be edited
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Tell Grafana that the configuration can be edited
      tags:
      - Notification configuration
      x-role: any
  /alertmanager/api/v2/alerts:
    get:
      description: >-
        The field `deliveries` is Quorate's own. It shows the state of each
        notification.
      operationId: get_alertmanager_api_v2_alerts
      parameters:
      - description: A label matcher, such as `severity="page"`. All must match.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out alerts that are neither silenced nor inhibited."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silenced alerts."
        in: query
        name: silenced
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out inhibited alerts."
        in: query
        name: inhibited
        required: false
        schema:
          type: boolean
      - description: "Has no effect: an alert is routed as soon as it is accepted."
        in: query
        name: unprocessed
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/RoutedAlert"
                type: array
          description: List routed alerts
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List routed alerts
      tags:
      - Alertmanager
      x-role: read@TENANT
    post:
      description: If some alerts are invalid, the status is 400 and the valid ones are accepted.
      operationId: post_alertmanager_api_v2_alerts
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              items:
                $ref: "#/components/schemas/PostedAlert"
              type: array
        description: Send alerts
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/JsonString413"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Send alerts
      tags:
      - Alertmanager
      x-role: write@TENANT
  /alertmanager/api/v2/alerts/groups:
    get:
      operationId: get_alertmanager_api_v2_alerts_groups
      parameters:
      - description: A label matcher, such as `severity="page"`. All must match.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out alerts that are neither silenced nor inhibited."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silenced alerts."
        in: query
        name: silenced
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out inhibited alerts."
        in: query
        name: inhibited
        required: false
        schema:
          type: boolean
      - description: "Has no effect: an alert is routed as soon as it is accepted."
        in: query
        name: unprocessed
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out groups that a time interval mutes."
        in: query
        name: muted
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/AlertGroup"
                type: array
          description: List alerts by notification group
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List alerts by notification group
      tags:
      - Alertmanager
      x-role: read@TENANT
  /alertmanager/api/v2/receivers:
    get:
      operationId: get_alertmanager_api_v2_receivers
      parameters:
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/Receiver"
                type: array
          description: List receivers
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List receivers
      tags:
      - Alertmanager
      x-role: read@TENANT
  "/alertmanager/api/v2/silence/{id}":
    delete:
      operationId: delete_alertmanager_api_v2_silence_id
      parameters:
      - description: The id of the silence.
        in: path
        name: id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Expire a silence
      tags:
      - Silences
      x-role: rules@TENANT
    get:
      operationId: get_alertmanager_api_v2_silence_id
      parameters:
      - description: The id of the silence.
        in: path
        name: id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Silence"
          description: Get a silence
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a silence
      tags:
      - Silences
      x-role: read@TENANT
  /alertmanager/api/v2/silences:
    get:
      operationId: get_alertmanager_api_v2_silences
      parameters:
      - description: Return only silences that have exactly this matcher.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out active silences."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silences that have not started."
        in: query
        name: pending
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out expired silences."
        in: query
        name: expired
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/Silence"
                type: array
          description: List silences
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List silences
      tags:
      - Silences
      x-role: read@TENANT
    post:
      description: With `id`, the request updates that silence.
      operationId: post_alertmanager_api_v2_silences
      parameters:
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PostedSilence"
        description: Create or update a silence
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  silenceID:
                    type: string
                required:
                - silenceID
                type: object
          description: Create or update a silence
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "412":
          $ref: "#/components/responses/JsonString412"
        "413":
          $ref: "#/components/responses/JsonString413"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Create or update a silence
      tags:
      - Silences
      x-role: rules@TENANT
  /alertmanager/api/v2/status:
    get:
      description: "`config.original` is the notification configuration with its secrets masked. It includes the AlertmanagerConfigs of Kubernetes, which `config.fragments` also lists on their own."
      operationId: get_alertmanager_api_v2_status
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AlertmanagerStatus"
          description: Get the Alertmanager status
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the Alertmanager status
      tags:
      - Alertmanager
      x-role: read@TENANT
  /api/annotations:
    get:
      description: The newest are first.
      operationId: get_api_annotations
      parameters:
      - description: The start of the time range, in milliseconds since 1970.
        in: query
        name: from
        required: false
        schema:
          type: integer
      - description: Its end.
        in: query
        name: to
        required: false
        schema:
          type: integer
      - description: A tag that they must have.
        in: query
        name: tags
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`true` makes one of the tags enough."
        in: query
        name: matchAny
        required: false
        schema:
          type: boolean
      - description: The dashboard that they belong to.
        in: query
        name: dashboardUID
        required: false
        schema:
          type: string
      - description: The panel that they belong to.
        in: query
        name: panelId
        required: false
        schema:
          type: integer
      - description: "`alert` gives none, because alerts have their own history."
        in: query
        name: type
        required: false
        schema:
          type: string
      - description: "The most to return. Default: 100. At most 1,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/Annotation"
                type: array
          description: List annotations
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List annotations
      tags:
      - Annotations
      x-role: read@TENANT
    post:
      description: Grafana's field `data`, which its dashboards don't show, isn't stored.
      operationId: post_api_annotations
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              description: >-
                An annotation as a client posts it. Clients written in Go send 0 or `null` for
                the fields that they don't set.
              properties:
                dashboardId:
                  description: >-
                    This field is refused unless `dashboardUID` is also given, because Quorate's
                    dashboards have no numeric ids.
                  type: integer
                dashboardUID:
                  description: >-
                    The dashboard that shows the annotation. Without this field, dashboards find
                    the annotation by its tags.
                  type: string
                panelId:
                  description: The only panel of that dashboard that shows the annotation.
                  type: integer
                tags:
                  description: The tags, at most 20.
                  items:
                    type: string
                  type: array
                text:
                  description: What happened, in at most 64 KiB. It is required for a new annotation.
                  type: string
                time:
                  description: "The time in milliseconds since 1970. Default: now."
                  type: integer
                timeEnd:
                  description: The end of a time range.
                  type: integer
              type: object
        description: Add an annotation
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AnnotationChange"
          description: Add an annotation
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Add an annotation
      tags:
      - Annotations
      x-role: write@TENANT
  /api/annotations/graphite:
    post:
      operationId: post_api_annotations_graphite
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              properties:
                data:
                  description: The rest of the text.
                  type: string
                tags:
                  anyOf:
                  - items:
                      type: string
                    type: array
                  - type: string
                  description: Tags, as a list or as one string of words that are separated by spaces.
                what:
                  description: The first line of the text.
                  type: string
                when:
                  description: "The time in seconds since 1970. Default: now."
                  type: integer
              required:
              - what
              type: object
        description: Add an annotation in Graphite's format
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AnnotationChange"
          description: Add an annotation in Graphite's format
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Add an annotation in Graphite's format
      tags:
      - Annotations
      x-role: write@TENANT
  "/api/annotations/{id}":
    delete:
      operationId: delete_api_annotations_id
      parameters:
      - description: The id of the annotation.
        in: path
        name: id
        required: true
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AnnotationChange"
          description: Delete an annotation
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete an annotation
      tags:
      - Annotations
      x-role: write@TENANT
    get:
      operationId: get_api_annotations_id
      parameters:
      - description: The id of the annotation.
        in: path
        name: id
        required: true
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Annotation"
          description: Get an annotation
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get an annotation
      tags:
      - Annotations
      x-role: read@TENANT
    patch:
      description: >-
        Only the times, the text and the tags can change. What is left out stays, but
        `PUT` without `tags` removes them. The audit log records a change of somebody
        else's annotation.
      operationId: patch_api_annotations_id
      parameters:
      - description: The id of the annotation.
        in: path
        name: id
        required: true
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              description: >-
                An annotation as a client posts it. Clients written in Go send 0 or `null` for
                the fields that they don't set.
              properties:
                dashboardId:
                  description: >-
                    This field is refused unless `dashboardUID` is also given, because Quorate's
                    dashboards have no numeric ids.
                  type: integer
                dashboardUID:
                  description: >-
                    The dashboard that shows the annotation. Without this field, dashboards find
                    the annotation by its tags.
                  type: string
                panelId:
                  description: The only panel of that dashboard that shows the annotation.
                  type: integer
                tags:
                  description: The tags, at most 20.
                  items:
                    type: string
                  type: array
                text:
                  description: What happened, in at most 64 KiB. It is required for a new annotation.
                  type: string
                time:
                  description: "The time in milliseconds since 1970. Default: now."
                  type: integer
                timeEnd:
                  description: The end of a time range.
                  type: integer
              type: object
        description: Change an annotation
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AnnotationChange"
          description: Change an annotation
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "404":
          $ref: "#/components/responses/Json404"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Change an annotation
      tags:
      - Annotations
      x-role: write@TENANT
    put:
      description: >-
        Only the times, the text and the tags can change. What is left out stays, but
        `PUT` without `tags` removes them. The audit log records a change of somebody
        else's annotation.
      operationId: put_api_annotations_id
      parameters:
      - description: The id of the annotation.
        in: path
        name: id
        required: true
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              description: >-
                An annotation as a client posts it. Clients written in Go send 0 or `null` for
                the fields that they don't set.
              properties:
                dashboardId:
                  description: >-
                    This field is refused unless `dashboardUID` is also given, because Quorate's
                    dashboards have no numeric ids.
                  type: integer
                dashboardUID:
                  description: >-
                    The dashboard that shows the annotation. Without this field, dashboards find
                    the annotation by its tags.
                  type: string
                panelId:
                  description: The only panel of that dashboard that shows the annotation.
                  type: integer
                tags:
                  description: The tags, at most 20.
                  items:
                    type: string
                  type: array
                text:
                  description: What happened, in at most 64 KiB. It is required for a new annotation.
                  type: string
                time:
                  description: "The time in milliseconds since 1970. Default: now."
                  type: integer
                timeEnd:
                  description: The end of a time range.
                  type: integer
              type: object
        description: Change an annotation
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AnnotationChange"
          description: Change an annotation
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "404":
          $ref: "#/components/responses/Json404"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Change an annotation
      tags:
      - Annotations
      x-role: write@TENANT
  /api/beta/sketches:
    post:
      description: Send distributions to `sockets.statsd_listen` instead.
      operationId: post_api_beta_sketches
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                required:
                - errors
                type: object
          description: Refuse Datadog's sketches
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Refuse Datadog's sketches
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /api/prom/rules:
    get:
      operationId: get_api_prom_rules
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get all LogQL rule groups
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  "/api/prom/rules/{namespace}":
    delete:
      operationId: delete_api_prom_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete the LogQL rule groups of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_api_prom_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: read@TENANT
    post:
      operationId: post_api_prom_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds one rule group, or a rule file with `groups` that replaces the
          whole namespace.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set a LogQL rule group, or replace those of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set a LogQL rule group, or replace those of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
  "/api/prom/rules/{namespace}/{group}":
    delete:
      operationId: delete_api_prom_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a LogQL rule group
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_api_prom_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds the rule group.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  /api/put:
    post:
      operationId: post_api_put
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: If present, return 200 with the counts `success` and `failed`.
        in: query
        name: summary
        required: false
        schema:
          type: string
      - description: The same as `summary`.
        in: query
        name: details
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds a data point or a list of them.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTSDB data points
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_put
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: If present, return 200 with the counts `success` and `failed`.
        in: query
        name: summary
        required: false
        schema:
          type: string
      - description: The same as `summary`.
        in: query
        name: details
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds a data point or a list of them.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTSDB data points
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/access/changes:
    get:
      operationId: get_api_v1_access_changes
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/AuditedChange"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the audited changes, the oldest first
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the audited changes, the oldest first
      tags:
      - Access and limits
      x-role: admin@*
  /api/v1/access/refusals:
    get:
      operationId: get_api_v1_access_refusals
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/NodeRefusals"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the requests that each node has refused
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the requests that each node has refused
      tags:
      - Access and limits
      x-role: admin@*
  /api/v1/access/sessions:
    delete:
      operationId: delete_api_v1_access_sessions
      parameters:
      - description: The subject, or the name if only one person has it.
        in: query
        name: person
        required: true
        schema:
          type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/EndedSessions"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: End all sessions of a person
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: End all sessions of a person
      tags:
      - Sign-in
      x-role: admin@*
    get:
      operationId: get_api_v1_access_sessions
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/Session"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the sessions of all people
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the sessions of all people
      tags:
      - Sign-in
      x-role: admin@*
  /api/v1/access/sign_out:
    post:
      operationId: post_api_v1_access_sign_out
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: End the session of the request
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: End the session of the request
      tags:
      - Sign-in
      x-role: any
  /api/v1/access/tokens:
    get:
      operationId: get_api_v1_access_tokens
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/Token"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the tokens, without their secrets
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the tokens, without their secrets
      tags:
      - Access and limits
      x-role: admin@*
  /api/v1/access/users:
    get:
      operationId: get_api_v1_access_users
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/User"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the users
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the users
      tags:
      - Access and limits
      x-role: admin@*
  /api/v1/admin/traces/delete:
    post:
      description: >-
        It takes either `trace_id` or `query`. If the cluster has a store, it makes a
        backup first. Spans that arrive later are stored.
      operationId: post_api_v1_admin_traces_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "With `query`, the latest start of a span. Default: no bound."
                  type: string
                no_backup:
                  description: With `true`, no backup is made first.
                  type: boolean
                query:
                  description: >-
                    Delete the spans that match one span set of TraceQL, such as `{ span.user.id =
                    "17" }`.
                  type: string
                start:
                  description: "With `query`, the earliest start of a span. Default: no bound."
                  type: string
                timeout:
                  description: "The longest duration to wait. Default and maximum: `read.timeout`."
                  type: string
                trace_id:
                  description: Delete all spans of this trace. A request may name 1,000.
                  items:
                    type: string
                  type: array
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete traces or spans
      tags:
      - "Traces: deletion"
      x-role: admin@TENANT
  /api/v1/admin/tsdb/clean_tombstones:
    post:
      description: >-
        If a node or a shard did not take part, or if deleted samples may still be in
        the archive, the status is 200 and `warnings` says so.
      operationId: post_api_v1_admin_tsdb_clean_tombstones
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                timeout:
                  description: "The longest duration to wait. Default and maximum: one hour."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Remove deleted samples from all disks
      tags:
      - Storage
      x-role: admin@TENANT
    put:
      description: >-
        If a node or a shard did not take part, or if deleted samples may still be in
        the archive, the status is 200 and `warnings` says so.
      operationId: put_api_v1_admin_tsdb_clean_tombstones
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                timeout:
                  description: "The longest duration to wait. Default and maximum: one hour."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Remove deleted samples from all disks
      tags:
      - Storage
      x-role: admin@TENANT
  /api/v1/admin/tsdb/delete_series:
    post:
      description: >-
        If the cluster has a store, it makes a backup first, and deletes nothing if
        that fails. Archived samples are hidden at once, and leave the store when a backup
        has rewritten their days and the older backups are gone.
      operationId: post_api_v1_admin_tsdb_delete_series
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest timestamp. Default: no bound."
                  type: string
                "match[]":
                  description: A series selector, such as `up{job="node"}`.
                  items:
                    type: string
                  type: array
                no_backup:
                  description: With `true`, no backup is made first.
                  type: boolean
                start:
                  description: "The earliest timestamp. Default: no bound."
                  type: string
                timeout:
                  description: "The longest duration to wait. Default and maximum: `read.timeout`."
                  type: string
              required:
              - match[]
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete series
      tags:
      - Storage
      x-role: admin@TENANT
    put:
      description: >-
        If the cluster has a store, it makes a backup first, and deletes nothing if
        that fails. Archived samples are hidden at once, and leave the store when a backup
        has rewritten their days and the older backups are gone.
      operationId: put_api_v1_admin_tsdb_delete_series
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest timestamp. Default: no bound."
                  type: string
                "match[]":
                  description: A series selector, such as `up{job="node"}`.
                  items:
                    type: string
                  type: array
                no_backup:
                  description: With `true`, no backup is made first.
                  type: boolean
                start:
                  description: "The earliest timestamp. Default: no bound."
                  type: string
                timeout:
                  description: "The longest duration to wait. Default and maximum: `read.timeout`."
                  type: string
              required:
              - match[]
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete series
      tags:
      - Storage
      x-role: admin@TENANT
  /api/v1/alert_counts:
    get:
      description: In a storm, a node reuses its response for up to 5 seconds.
      operationId: get_api_v1_alert_counts
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/AlertCounts"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Count firing alerts, failing receivers and failing rules
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count firing alerts, failing receivers and failing rules
      tags:
      - Rules and alerts
      x-role: read@TENANT
  /api/v1/alert_events:
    get:
      description: >-
        The newest event comes first. The header `Quorate-History-Start` has the time
        of the oldest event that the tenant keeps, whatever the filters.
      operationId: get_api_v1_alert_events
      parameters:
      - description: "The earliest timestamp. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The latest timestamp. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: Return only events of these kinds.
        in: query
        name: kind
        required: false
        schema:
          items:
            $ref: "#/components/schemas/EventKind"
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A text to find, regardless of case and quotes.
        in: query
        name: search
        required: false
        schema:
          type: string
      - description: The maximum number of results. 0, the default, returns all.
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: >-
          All labels of one alert, such as `{alertname="DiskFull",job="node"}`. Return
          only its events, and those of its groups while it fired.
        in: query
        name: alert
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/AlertEvent"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the history of alerts and notifications
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the history of alerts and notifications
      tags:
      - Rules and alerts
      x-role: read@TENANT
  "/api/v1/alert_receivers/{receiver}/test":
    post:
      operationId: post_api_v1_alert_receivers_receiver_test
      parameters:
      - description: The name of the receiver.
        in: path
        name: receiver
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/TestedIntegration"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Send a test notification
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Send a test notification
      tags:
      - Notification configuration
      x-role: rules@TENANT
  /api/v1/alert_summary:
    get:
      operationId: get_api_v1_alert_summary
      parameters:
      - description: A label matcher, such as `severity="page"`. All must match.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A text to find, regardless of case and quotes.
        in: query
        name: search
        required: false
        schema:
          type: string
      - description: >-
          Return only alerts in one of these states. An unhandled alert fires, and is not
          acknowledged, silenced or inhibited.
        in: query
        name: state
        required: false
        schema:
          items:
            enum:
            - firing
            - pending
            - unhandled
            - acknowledged
            - silenced
            - inhibited
            - retrying
            type: string
          type: array
      - description: Return only the alerts with these fingerprints.
        in: query
        name: fingerprint
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "Sort by severity, then unhandled alerts first, then the newest first. Default: by urgency, the oldest first."
        in: query
        name: sort
        required: false
        schema:
          enum:
          - severity
          type: string
      - description: >-
          A label. The alerts are sorted by severity, and listed in `groups`, at most
          1,000 in all.
        in: query
        name: group_by
        required: false
        schema:
          type: string
      - description: "How many alerts of each group to list. Default: 5."
        in: query
        name: limit_per_group
        required: false
        schema:
          type: integer
      - description: "How many alerts, groups and failing rules to list. Default: 100. Maximum: 1,000."
        in: query
        name: limit_alerts
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/AlertSummary"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Count alerts and list the most urgent ones
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count alerts and list the most urgent ones
      tags:
      - Rules and alerts
      x-role: read@TENANT
  /api/v1/alertmanagers:
    get:
      description: "`warnings` names failed requests and dropped alerts."
      operationId: get_api_v1_alertmanagers
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Alertmanagers"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the external Alertmanagers
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the external Alertmanagers
      tags:
      - Targets
      x-role: read@TENANT
  /api/v1/alerts:
    get:
      operationId: get_api_v1_alerts
      parameters:
      - description: >-
          The maximum length of each list of alerts. Firing alerts come first, and
          `totals` counts all.
        in: query
        name: limit_alerts
        required: false
        schema:
          type: integer
      - description: "Return only the alerts of rules in this language. Default: all."
        in: query
        name: language
        required: false
        schema:
          enum:
          - promql
          - logql
          - all
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/RuleAlerts"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List pending and firing alerts
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List pending and firing alerts
      tags:
      - Rules and alerts
      x-role: read@TENANT
  /api/v1/alerts/acknowledge:
    post:
      description: "An alert must have one of the `fingerprints` and match all of `filter`; at least one of the two is needed. The login is recorded, or `by` if the cluster needs none. An alert with the severity `none` is acknowledged only by its fingerprint. With `ifUnacknowledged`, alerts that are acknowledged already stay as they are: they count in `matched`, but not in `changed`. It expires after `duration`, such as `4h`, or else after the route's `acknowledgement_timeout`."
      operationId: post_api_v1_alerts_acknowledge
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                by:
                  default: ""
                  type: string
                comment:
                  default: ""
                  type: string
                duration:
                  default: null
                  type: string
                filter:
                  default: []
                  items:
                    type: string
                  type: array
                fingerprints:
                  default: []
                  items:
                    type: string
                  type: array
                ifUnacknowledged:
                  default: false
                  type: boolean
              type: object
        description: Acknowledge firing alerts
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Acknowledged"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Acknowledge firing alerts
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Acknowledge firing alerts
      tags:
      - Acknowledgements
      x-role: rules@TENANT
  /api/v1/alerts/unacknowledge:
    post:
      description: The request has no `comment`, `duration` or `ifUnacknowledged`.
      operationId: post_api_v1_alerts_unacknowledge
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                by:
                  default: ""
                  type: string
                comment:
                  default: ""
                  type: string
                duration:
                  default: null
                  type: string
                filter:
                  default: []
                  items:
                    type: string
                  type: array
                fingerprints:
                  default: []
                  items:
                    type: string
                  type: array
                ifUnacknowledged:
                  default: false
                  type: boolean
              type: object
        description: Take acknowledgements back
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Acknowledged"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Take acknowledgements back
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Take acknowledgements back
      tags:
      - Acknowledgements
      x-role: rules@TENANT
  /api/v1/analysis/advise:
    get:
      description: Hot shards are listed only with the role `read@*`.
      operationId: get_api_v1_analysis_advise
      parameters:
      - description: "The most lines of each kind, from 1 to 100. Default: 10."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "How long a metric must have been unread, and an alert firing or silent. Default: `7d`."
        in: query
        name: history
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/AdviceReport"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List what could be dropped, aggregated or scraped less often
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List what could be dropped, aggregated or scraped less often
      tags:
      - Analysis
      x-role: read@TENANT
    post:
      description: Hot shards are listed only with the role `read@*`.
      operationId: post_api_v1_analysis_advise
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                history:
                  description: "How long a metric must have been unread, and an alert firing or silent. Default: `7d`."
                  type: string
                limit:
                  description: "The most lines of each kind, from 1 to 100. Default: 10."
                  type: integer
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/AdviceReport"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List what could be dropped, aggregated or scraped less often
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List what could be dropped, aggregated or scraped less often
      tags:
      - Analysis
      x-role: read@TENANT
  /api/v1/analysis/diagnose:
    get:
      description: It takes `alert`, or `query`, or `time` alone. It refuses `partial_response`.
      operationId: get_api_v1_analysis_diagnose
      parameters:
      - description: The name of an alert, or a selector over its labels.
        in: query
        name: alert
        required: false
        schema:
          type: string
      - description: A PromQL expression.
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "About when the change began. Default with `query`: now."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: >-
          The duration before that time that is compared, at most `7d`. The default
          follows the data.
        in: query
        name: before
        required: false
        schema:
          type: string
      - description: >-
          The duration after that time that is compared, at most `7d`. The default
          follows the data.
        in: query
        name: after
        required: false
        schema:
          type: string
      - description: Compare only the series that match one of these selectors.
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "The maximum number of changes, from 1 to 100. Default: 10."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Diagnosis"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Rank the series that changed with an alert, with an expression, or at a time
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Rank the series that changed with an alert, with an expression, or at a time
      tags:
      - Analysis
      x-role: read@TENANT
    post:
      description: It takes `alert`, or `query`, or `time` alone. It refuses `partial_response`.
      operationId: post_api_v1_analysis_diagnose
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                after:
                  description: >-
                    The duration after that time that is compared, at most `7d`. The default
                    follows the data.
                  type: string
                alert:
                  description: The name of an alert, or a selector over its labels.
                  type: string
                before:
                  description: >-
                    The duration before that time that is compared, at most `7d`. The default
                    follows the data.
                  type: string
                limit:
                  description: "The maximum number of changes, from 1 to 100. Default: 10."
                  type: integer
                "match[]":
                  description: Compare only the series that match one of these selectors.
                  items:
                    type: string
                  type: array
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A PromQL expression.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                time:
                  description: "About when the change began. Default with `query`: now."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Diagnosis"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Rank the series that changed with an alert, with an expression, or at a time
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Rank the series that changed with an alert, with an expression, or at a time
      tags:
      - Analysis
      x-role: read@TENANT
  /api/v1/analysis/explain:
    get:
      description: The most unusual series comes first. Its `score` is that of `anomaly_score`.
      operationId: get_api_v1_analysis_explain
      parameters:
      - description: An instant vector, or an expression that calls `anomaly_score` on one.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The time of the values. Default: now."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: "The maximum number of series. 0 returns all. Default: 20."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Explanations"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Say why the values of an expression are usual or unusual
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Say why the values of an expression are usual or unusual
      tags:
      - Analysis
      x-role: read@TENANT
    post:
      description: The most unusual series comes first. Its `score` is that of `anomaly_score`.
      operationId: post_api_v1_analysis_explain
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                limit:
                  description: "The maximum number of series. 0 returns all. Default: 20."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: An instant vector, or an expression that calls `anomaly_score` on one.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                time:
                  description: "The time of the values. Default: now."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Explanations"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Say why the values of an expression are usual or unusual
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Say why the values of an expression are usual or unusual
      tags:
      - Analysis
      x-role: read@TENANT
  /api/v1/analysis/related:
    get:
      description: >-
        They select the same service, instance, pod or host. A query that would find
        nothing is left out.
      operationId: get_api_v1_analysis_related
      parameters:
      - description: The labels of the series or the alert, as a selector.
        in: query
        name: series
        required: false
        schema:
          type: string
      - description: >-
          The PromQL that has made it. The `=` matchers of its first selector count as
          labels too.
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the time range. Default: an hour before its end."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "Its end. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Related"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Find the queries for the lines and spans of a series or an alert
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Find the queries for the lines and spans of a series or an alert
      tags:
      - Analysis
      x-role: read@TENANT
    post:
      description: >-
        They select the same service, instance, pod or host. A query that would find
        nothing is left out.
      operationId: post_api_v1_analysis_related
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "Its end. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: >-
                    The PromQL that has made it. The `=` matchers of its first selector count as
                    labels too.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                series:
                  description: The labels of the series or the alert, as a selector.
                  type: string
                start:
                  description: "The start of the time range. Default: an hour before its end."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Related"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Find the queries for the lines and spans of a series or an alert
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Find the queries for the lines and spans of a series or an alert
      tags:
      - Analysis
      x-role: read@TENANT
  /api/v1/check_run:
    post:
      operationId: post_api_v1_check_run
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  status:
                    type: string
                required:
                - status
                type: object
          description: Discard Datadog's service checks, events and host metadata
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Discard Datadog's service checks, events and host metadata
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /api/v1/dashboard_check:
    post:
      description: Nothing is stored.
      operationId: post_api_v1_dashboard_check
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: "The body holds Grafana's JSON in UTF-8: a dashboard, or an object that has it under the key `dashboard`."
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/DashboardReport"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Check which panels of a dashboard are shown
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Check which panels of a dashboard are shown
      tags:
      - Dashboards
      x-role: read@TENANT
  /api/v1/dashboards:
    get:
      description: They are sorted by title, and have neither `json` nor `report`.
      operationId: get_api_v1_dashboards
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/Dashboard"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List dashboards
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List dashboards
      tags:
      - Dashboards
      x-role: read@TENANT
    post:
      description: >-
        Its uid is the file's `uid`, or is derived from its title. Saving the stored
        text again changes nothing. The response has no `json`.
      operationId: post_api_v1_dashboards
      parameters:
      - description: "The revision that the stored dashboard must have, or 0 if it must not exist. Default: replace any."
        in: query
        name: revision
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/json: {}
        description: "The body holds Grafana's JSON in UTF-8: a dashboard, or an object that has it under the key `dashboard`."
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Dashboard"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Save a dashboard
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "409":
          $ref: "#/components/responses/Json409"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Save a dashboard
      tags:
      - Dashboards
      x-role: rules@TENANT
  "/api/v1/dashboards/{uid}":
    delete:
      operationId: delete_api_v1_dashboards_uid
      parameters:
      - description: The uid of the dashboard.
        in: path
        name: uid
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a dashboard
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a dashboard
      tags:
      - Dashboards
      x-role: rules@TENANT
    get:
      operationId: get_api_v1_dashboards_uid
      parameters:
      - description: The uid of the dashboard.
        in: path
        name: uid
        required: true
        schema:
          type: string
      - description: "The revision of one of its versions. Default: the newest."
        in: query
        name: revision
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Dashboard"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get a dashboard
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a dashboard
      tags:
      - Dashboards
      x-role: read@TENANT
  "/api/v1/dashboards/{uid}/versions":
    get:
      description: >-
        The newest is first. To go back to one, get it by its `revision`, and save its
        `json`.
      operationId: get_api_v1_dashboards_uid_versions
      parameters:
      - description: The uid of the dashboard.
        in: path
        name: uid
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/Dashboard"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the versions of a dashboard
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the versions of a dashboard
      tags:
      - Dashboards
      x-role: read@TENANT
  /api/v1/features:
    get:
      operationId: get_api_v1_features
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties:
                      additionalProperties:
                        type: boolean
                      type: object
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the enabled features of the API and PromQL
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the enabled features of the API and PromQL
      tags:
      - Status
      x-role: any
  /api/v1/format_query:
    get:
      operationId: get_api_v1_format_query
      parameters:
      - description: A PromQL expression.
        in: query
        name: query
        required: true
        schema:
          type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: string
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Format an expression
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Format an expression
      tags:
      - Queries
      x-role: any
    post:
      operationId: post_api_v1_format_query
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                query:
                  description: A PromQL expression.
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: string
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Format an expression
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Format an expression
      tags:
      - Queries
      x-role: any
  /api/v1/import:
    post:
      operationId: post_api_v1_import
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds a series on each line, as VictoriaMetrics exports it.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import JSON lines
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds a series on each line, as VictoriaMetrics exports it.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import JSON lines
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/import/collectd:
    post:
      operationId: post_api_v1_import_collectd
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          text/plain: {}
        description: The body holds value lists in JSON, or `PUTVAL` lines.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store the values of collectd
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import_collectd
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          text/plain: {}
        description: The body holds value lists in JSON, or `PUTVAL` lines.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store the values of collectd
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/import/csv:
    post:
      operationId: post_api_v1_import_csv
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The columns, separated by commas: `N:metric:NAME`, `N:label:NAME` or `N:time:FORMAT`."
        in: query
        name: format
        required: true
        schema:
          type: string
      - description: "What separates cells. Default: detected."
        in: query
        name: delimiter
        required: false
        schema:
          enum:
          - comma
          - semicolon
          - tab
          - pipe
          type: string
      - description: The decimal separator.
        in: query
        name: decimal
        required: false
        schema:
          enum:
          - point
          - comma
          type: string
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/csv: {}
        description: The body holds rows in UTF-8.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import CSV
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import_csv
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The columns, separated by commas: `N:metric:NAME`, `N:label:NAME` or `N:time:FORMAT`."
        in: query
        name: format
        required: true
        schema:
          type: string
      - description: "What separates cells. Default: detected."
        in: query
        name: delimiter
        required: false
        schema:
          enum:
          - comma
          - semicolon
          - tab
          - pipe
          type: string
      - description: The decimal separator.
        in: query
        name: decimal
        required: false
        schema:
          enum:
          - point
          - comma
          type: string
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/csv: {}
        description: The body holds rows in UTF-8.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import CSV
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/import/events:
    post:
      operationId: post_api_v1_import_events
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: The prefix of the metric names.
        in: query
        name: name
        required: false
        schema:
          type: string
      - description: The fields that become labels, separated by commas.
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: "The fields that become samples. Default: all numbers and booleans."
        in: query
        name: values
        required: false
        schema:
          type: string
      - description: "The field with the timestamp. Default: `@timestamp`, `time`, `timestamp` or `date`."
        in: query
        name: time
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds objects, as a list or one on each line.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import the numbers in JSON events
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import_events
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: The prefix of the metric names.
        in: query
        name: name
        required: false
        schema:
          type: string
      - description: The fields that become labels, separated by commas.
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: "The fields that become samples. Default: all numbers and booleans."
        in: query
        name: values
        required: false
        schema:
          type: string
      - description: "The field with the timestamp. Default: `@timestamp`, `time`, `timestamp` or `date`."
        in: query
        name: time
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds objects, as a list or one on each line.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import the numbers in JSON events
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/import/graphite:
    post:
      operationId: post_api_v1_import_graphite
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Graphite's plaintext protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import Graphite lines
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import_graphite
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Graphite's plaintext protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import Graphite lines
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/import/logs:
    post:
      operationId: post_api_v1_import_logs
      parameters:
      - description: "The fields that may have the time, separated by commas. Default: `@timestamp,time,timestamp,ts,date`."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: "The fields that may have the text. The others then become structured metadata. Default: the text is the whole line."
        in: query
        name: message
        required: false
        schema:
          type: string
      - description: The fields that become labels, separated by commas.
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: A label to add to every stream, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-ndjson: {}
          text/plain: {}
        description: The body holds an object or any text on each line, or a list of objects.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import log lines
      tags:
      - Log ingestion
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import_logs
      parameters:
      - description: "The fields that may have the time, separated by commas. Default: `@timestamp,time,timestamp,ts,date`."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: "The fields that may have the text. The others then become structured metadata. Default: the text is the whole line."
        in: query
        name: message
        required: false
        schema:
          type: string
      - description: The fields that become labels, separated by commas.
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: A label to add to every stream, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-ndjson: {}
          text/plain: {}
        description: The body holds an object or any text on each line, or a list of objects.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import log lines
      tags:
      - Log ingestion
      x-role: write@TENANT
  /api/v1/import/prometheus:
    post:
      operationId: post_api_v1_import_prometheus
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Prometheus's text format.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import Prometheus's text format
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import_prometheus
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Prometheus's text format.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import Prometheus's text format
      tags:
      - Other write protocols
      x-role: write@TENANT
  "/api/v1/import/prometheus/metrics/job/{key}":
    post:
      description: Unlike a group of the Pushgateway, the samples are stored only once.
      operationId: post_api_v1_import_prometheus_metrics_job_key
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Prometheus's text format.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import the text format with labels from the path
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      description: Unlike a group of the Pushgateway, the samples are stored only once.
      operationId: put_api_v1_import_prometheus_metrics_job_key
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Prometheus's text format.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import the text format with labels from the path
      tags:
      - Other write protocols
      x-role: write@TENANT
  "/api/v1/import/prometheus/metrics/job@base64/{key}":
    post:
      description: Unlike a group of the Pushgateway, the samples are stored only once.
      operationId: post_api_v1_import_prometheus_metrics_job_base64_key
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Prometheus's text format.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import the text format with labels from the path
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      description: Unlike a group of the Pushgateway, the samples are stored only once.
      operationId: put_api_v1_import_prometheus_metrics_job_base64_key
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The Unix time in milliseconds of samples without one. Default: now."
        in: query
        name: timestamp
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds Prometheus's text format.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import the text format with labels from the path
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/import/xml:
    post:
      operationId: post_api_v1_import_xml
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/xml: {}
        description: The body holds an element `metrics`.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import XML
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_import_xml
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/xml: {}
        description: The body holds an element `metrics`.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Import XML
      tags:
      - Other write protocols
      x-role: write@TENANT
  "/api/v1/label/{name}/values":
    get:
      operationId: get_api_v1_label_name_values
      parameters:
      - description: "The label. It may be escaped: `U__http_2e_status` is `http.status`."
        in: path
        name: name
        required: true
        schema:
          type: string
      - description: Look only at the series that match one of these selectors.
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "The earliest timestamp. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The latest timestamp. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: The maximum number of results. 0, the default, returns all.
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the values of a label
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a label
      tags:
      - Series and labels
      x-role: read@TENANT
  /api/v1/labels:
    get:
      operationId: get_api_v1_labels
      parameters:
      - description: Look only at the series that match one of these selectors.
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "The earliest timestamp. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The latest timestamp. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: The maximum number of results. 0, the default, returns all.
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List label names
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List label names
      tags:
      - Series and labels
      x-role: read@TENANT
    post:
      operationId: post_api_v1_labels
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest timestamp. Default: no bound."
                  type: string
                limit:
                  description: The maximum number of results. 0, the default, returns all.
                  type: integer
                "match[]":
                  description: Look only at the series that match one of these selectors.
                  items:
                    type: string
                  type: array
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                start:
                  description: "The earliest timestamp. Default: no bound."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List label names
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List label names
      tags:
      - Series and labels
      x-role: read@TENANT
  /api/v1/metadata:
    get:
      operationId: get_api_v1_metadata
      parameters:
      - description: Return only this metric family.
        in: query
        name: metric
        required: false
        schema:
          type: string
      - description: "The maximum number of metric families. Default: all."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "Has no effect: a metric family has one entry."
        in: query
        name: limit_per_metric
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties:
                      items:
                        $ref: "#/components/schemas/Metadata"
                      type: array
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the type, unit and help of metrics
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the type, unit and help of metrics
      tags:
      - Series and labels
      x-role: read@TENANT
    post:
      operationId: post_api_v1_metadata
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  status:
                    type: string
                required:
                - status
                type: object
          description: Discard Datadog's service checks, events and host metadata
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Discard Datadog's service checks, events and host metadata
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /api/v1/metrics:
    get:
      description: A group has `labels`, `last_push_successful` and a field for each metric.
      operationId: get_api_v1_metrics
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      additionalProperties: {}
                      type: object
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the pushed groups
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the pushed groups
      tags:
      - Pushgateway
      x-role: read@TENANT
  /api/v1/notification_check:
    post:
      operationId: post_api_v1_notification_check
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/yaml: {}
        description: >-
          The body holds `alertmanager_config` and `template_files`, as they would be
          stored.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Checked"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Check a notification configuration
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Check a notification configuration
      tags:
      - Checks and previews
      x-role: rules@TENANT
  /api/v1/notifications:
    get:
      description: The list is always empty. The route exists for clients of Prometheus.
      operationId: get_api_v1_notifications
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items: {}
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the server's notices
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the server's notices
      tags:
      - Status
      x-role: read@TENANT
  /api/v1/on_call:
    get:
      operationId: get_api_v1_on_call
      parameters:
      - description: "The start of the period. Default: now."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "Its end, at most 366 days later. Default: 14 days after the start."
        in: query
        name: end
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/OnCall"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List people, shifts and overrides
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List people, shifts and overrides
      tags:
      - On call
      x-role: read@TENANT
  /api/v1/on_call/calendar:
    get:
      operationId: get_api_v1_on_call_calendar
      parameters:
      - description: The name of the person.
        in: query
        name: person
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            text/calendar: {}
          description: The body holds the person's shifts, from 30 days ago to 180 days ahead.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a person's calendar
      tags:
      - On call
      x-role: read@TENANT
  /api/v1/on_call/calendar_links:
    delete:
      operationId: delete_api_v1_on_call_calendar_links
      parameters:
      - description: The name of the person.
        in: query
        name: person
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Revoke the link to a person's calendar
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Revoke the link to a person's calendar
      tags:
      - On call
      x-role: rules@TENANT
    post:
      description: It replaces the person's earlier link, and can't be shown again.
      operationId: post_api_v1_on_call_calendar_links
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                person:
                  type: string
              required:
              - person
              type: object
        description: Make a secret link to a person's calendar
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/CalendarLink"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Make a secret link to a person's calendar
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Make a secret link to a person's calendar
      tags:
      - On call
      x-role: rules@TENANT
  /api/v1/on_call/overrides:
    post:
      description: >-
        Without `start`, or with one in the past, it begins now. The login is recorded,
        or `by` if the cluster needs none.
      operationId: post_api_v1_on_call_overrides
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              additionalProperties: false
              properties:
                by:
                  default: ""
                  type: string
                comment:
                  default: ""
                  type: string
                end:
                  type: string
                person:
                  type: string
                schedule:
                  type: string
                start:
                  type: string
              required:
              - schedule
              - person
              - end
              type: object
        description: Put a person on call for some time
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/AddedOverride"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Put a person on call for some time
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Put a person on call for some time
      tags:
      - On call
      x-role: rules@TENANT
  "/api/v1/on_call/overrides/{id}":
    delete:
      operationId: delete_api_v1_on_call_overrides_id
      parameters:
      - description: The id of the override.
        in: path
        name: id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: End an override, or remove one that hasn't begun
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: End an override, or remove one that hasn't begun
      tags:
      - On call
      x-role: rules@TENANT
  /api/v1/otlp/v1/logs:
    post:
      operationId: post_api_v1_otlp_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
    put:
      operationId: put_api_v1_otlp_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
  /api/v1/otlp/v1/metrics:
    post:
      operationId: post_api_v1_otlp_v1_metrics
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportMetricsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportMetricsServiceResponse`, with refused points in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry metrics
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v1_otlp_v1_metrics
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportMetricsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportMetricsServiceResponse`, with refused points in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry metrics
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v1/otlp/v1/traces:
    post:
      operationId: post_api_v1_otlp_v1_traces
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportTraceServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportTraceServiceResponse`, with rejected spans in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry spans
      tags:
      - Span ingestion
      x-role: write@TENANT
    put:
      operationId: put_api_v1_otlp_v1_traces
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportTraceServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportTraceServiceResponse`, with rejected spans in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry spans
      tags:
      - Span ingestion
      x-role: write@TENANT
  /api/v1/parse_query:
    get:
      operationId: get_api_v1_parse_query
      parameters:
      - description: A PromQL expression.
        in: query
        name: query
        required: true
        schema:
          type: string
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties: {}
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Return the syntax tree of an expression
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Return the syntax tree of an expression
      tags:
      - Queries
      x-role: any
    post:
      operationId: post_api_v1_parse_query
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                query:
                  description: A PromQL expression.
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties: {}
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Return the syntax tree of an expression
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Return the syntax tree of an expression
      tags:
      - Queries
      x-role: any
  /api/v1/push:
    post:
      description: >-
        Responses to version 2.0 report what was stored in the headers
        `X-Prometheus-Remote-Write-Samples-Written`, `…-Histograms-Written` and `…-Exemplars-Written`.
      operationId: post_api_v1_push
      parameters:
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-protobuf: {}
          application/x-protobuf;proto=io.prometheus.write.v2.Request: {}
        description: The body holds a message of remote write 1.0 or 2.0 in snappy.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Store samples by remote write
      tags:
      - Remote write
      x-role: write@TENANT
  /api/v1/query:
    get:
      operationId: get_api_v1_query
      parameters:
      - description: A PromQL expression.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The timestamp of the evaluation. Default: now."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: The maximum number of results. 0, the default, returns all.
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The duration that a selector looks back for a sample. Default: `read.lookback`."
        in: query
        name: lookback_delta
        required: false
        schema:
          type: string
      - description: Any value adds timings and sample counts to the result.
        in: query
        name: stats
        required: false
        schema:
          type: string
      - description: "`false` evaluates everything on the node that receives the query."
        in: query
        name: push_down
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/QueryResult"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Evaluate an instant query
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Evaluate an instant query
      tags:
      - Queries
      x-role: read@TENANT
    post:
      operationId: post_api_v1_query
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                limit:
                  description: The maximum number of results. 0, the default, returns all.
                  type: integer
                lookback_delta:
                  description: "The duration that a selector looks back for a sample. Default: `read.lookback`."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                push_down:
                  description: "`false` evaluates everything on the node that receives the query."
                  type: boolean
                query:
                  description: A PromQL expression.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                stats:
                  description: Any value adds timings and sample counts to the result.
                  type: string
                time:
                  description: "The timestamp of the evaluation. Default: now."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/QueryResult"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Evaluate an instant query
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Evaluate an instant query
      tags:
      - Queries
      x-role: read@TENANT
  /api/v1/query_exemplars:
    get:
      description: An expression without a selector returns 204.
      operationId: get_api_v1_query_exemplars
      parameters:
      - description: A PromQL expression.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The earliest timestamp. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The latest timestamp. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/SeriesExemplars"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Find the exemplars of a query's selectors
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Find the exemplars of a query's selectors
      tags:
      - Queries
      x-role: read@TENANT
    post:
      description: An expression without a selector returns 204.
      operationId: post_api_v1_query_exemplars
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest timestamp. Default: no bound."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A PromQL expression.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                start:
                  description: "The earliest timestamp. Default: no bound."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/SeriesExemplars"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Find the exemplars of a query's selectors
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Find the exemplars of a query's selectors
      tags:
      - Queries
      x-role: read@TENANT
  /api/v1/query_range:
    get:
      description: The range may have at most 11,000 steps.
      operationId: get_api_v1_query_range
      parameters:
      - description: A PromQL expression.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: The timestamp of the first step.
        in: query
        name: start
        required: true
        schema:
          type: string
      - description: The timestamp after which there is no step.
        in: query
        name: end
        required: true
        schema:
          type: string
      - description: The duration between two steps.
        in: query
        name: step
        required: true
        schema:
          type: string
      - description: "Bypass the query cache. The header `Cache-Control: no-store` does the same."
        in: query
        name: nocache
        required: false
        schema:
          type: boolean
      - description: The maximum number of results. 0, the default, returns all.
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The duration that a selector looks back for a sample. Default: `read.lookback`."
        in: query
        name: lookback_delta
        required: false
        schema:
          type: string
      - description: Any value adds timings and sample counts to the result.
        in: query
        name: stats
        required: false
        schema:
          type: string
      - description: "`false` evaluates everything on the node that receives the query."
        in: query
        name: push_down
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/QueryResult"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Evaluate a range query
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Evaluate a range query
      tags:
      - Queries
      x-role: read@TENANT
    post:
      description: The range may have at most 11,000 steps.
      operationId: post_api_v1_query_range
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: The timestamp after which there is no step.
                  type: string
                limit:
                  description: The maximum number of results. 0, the default, returns all.
                  type: integer
                lookback_delta:
                  description: "The duration that a selector looks back for a sample. Default: `read.lookback`."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                nocache:
                  description: "Bypass the query cache. The header `Cache-Control: no-store` does the same."
                  type: boolean
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                push_down:
                  description: "`false` evaluates everything on the node that receives the query."
                  type: boolean
                query:
                  description: A PromQL expression.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                start:
                  description: The timestamp of the first step.
                  type: string
                stats:
                  description: Any value adds timings and sample counts to the result.
                  type: string
                step:
                  description: The duration between two steps.
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              - start
              - end
              - step
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/QueryResult"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Evaluate a range query
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Evaluate a range query
      tags:
      - Queries
      x-role: read@TENANT
  /api/v1/read:
    post:
      description: A request may hold at most 100 queries. The route ignores `partial_response`.
      operationId: post_api_v1_read
      parameters:
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-protobuf: {}
        description: The body holds a `prometheus.ReadRequest` in snappy.
        required: true
      responses:
        "200":
          content:
            application/x-protobuf: {}
            application/x-streamed-protobuf: {}
          description: >-
            The body holds a `prometheus.ReadResponse` in snappy, or a stream of
            `prometheus.ChunkedReadResponse`.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Read samples by remote read
      tags:
      - Remote read and federation
      x-role: read@TENANT
  /api/v1/receive:
    post:
      description: >-
        Responses to version 2.0 report what was stored in the headers
        `X-Prometheus-Remote-Write-Samples-Written`, `…-Histograms-Written` and `…-Exemplars-Written`.
      operationId: post_api_v1_receive
      parameters:
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-protobuf: {}
          application/x-protobuf;proto=io.prometheus.write.v2.Request: {}
        description: The body holds a message of remote write 1.0 or 2.0 in snappy.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Store samples by remote write
      tags:
      - Remote write
      x-role: write@TENANT
  /api/v1/rule_check:
    post:
      operationId: post_api_v1_rule_check
      parameters:
      - description: "The language of the rules. Default: promql."
        in: query
        name: language
        required: false
        schema:
          enum:
          - promql
          - logql
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/yaml: {}
        description: The body holds one rule group.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Checked"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Check a rule group
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Check a rule group
      tags:
      - Checks and previews
      x-role: read@TENANT
  /api/v1/rule_preview:
    post:
      description: >-
        It assumes today's notification configuration, and that nobody has acknowledged
        or silenced an alert. It ends when the client disconnects.
      operationId: post_api_v1_rule_preview
      parameters:
      - description: "The language of the rules. Default: promql."
        in: query
        name: language
        required: false
        schema:
          enum:
          - promql
          - logql
          type: string
      - description: "The earliest evaluation. Default: a day before `end`."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The latest evaluation. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/yaml: {}
        description: The body holds one rule group.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/RulePreview"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: >-
            Show when the alerting rules of a group would have fired, and who would have
            been notified
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: >-
        Show when the alerting rules of a group would have fired, and who would have
        been notified
      tags:
      - Checks and previews
      x-role: read@TENANT
  /api/v1/rules:
    get:
      operationId: get_api_v1_rules
      parameters:
      - description: Return only alerting rules, or only recording rules.
        in: query
        name: type
        required: false
        schema:
          enum:
          - alert
          - record
          type: string
      - description: Return only rules with these names.
        in: query
        name: rule_name[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Return only groups with these names.
        in: query
        name: rule_group[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Return only groups in these namespaces.
        in: query
        name: file[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Return only rules whose labels match one of these selectors.
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Leave out the alerts of each rule.
        in: query
        name: exclude_alerts
        required: false
        schema:
          type: boolean
      - description: >-
          The maximum length of each list of alerts. Firing alerts come first, and
          `totals` counts all.
        in: query
        name: limit_alerts
        required: false
        schema:
          type: integer
      - description: The maximum number of groups in a response.
        in: query
        name: group_limit
        required: false
        schema:
          type: integer
      - description: The `groupNextToken` of the previous response. It needs `group_limit`.
        in: query
        name: group_next_token
        required: false
        schema:
          type: string
      - description: "Return only groups in this language. Default: promql, which Prometheus's clients expect."
        in: query
        name: language
        required: false
        schema:
          enum:
          - promql
          - logql
          - all
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/RuleGroups"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List rules with their state
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List rules with their state
      tags:
      - Rules and alerts
      x-role: read@TENANT
  /api/v1/scrape_pools:
    get:
      operationId: get_api_v1_scrape_pools
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/ScrapePools"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List scrape jobs
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List scrape jobs
      tags:
      - Targets
      x-role: read@TENANT
  /api/v1/series:
    get:
      operationId: get_api_v1_series
      parameters:
      - description: A series selector, such as `up{job="node"}`.
        in: query
        name: match[]
        required: true
        schema:
          items:
            type: string
          type: array
      - description: "The earliest timestamp. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The latest timestamp. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: The maximum number of results. 0, the default, returns all.
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      additionalProperties:
                        type: string
                      type: object
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Find series by selectors
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Find series by selectors
      tags:
      - Series and labels
      x-role: read@TENANT
    post:
      operationId: post_api_v1_series
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest timestamp. Default: no bound."
                  type: string
                limit:
                  description: The maximum number of results. 0, the default, returns all.
                  type: integer
                "match[]":
                  description: A series selector, such as `up{job="node"}`.
                  items:
                    type: string
                  type: array
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                start:
                  description: "The earliest timestamp. Default: no bound."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - match[]
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      additionalProperties:
                        type: string
                      type: object
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Find series by selectors
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Json413"
        "422":
          $ref: "#/components/responses/Json422"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Find series by selectors
      tags:
      - Series and labels
      x-role: read@TENANT
  /api/v1/status/archive:
    get:
      operationId: get_api_v1_status_archive
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/ArchiveStatus"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the local and archived bytes, the lost items and the reads of the archive
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the local and archived bytes, the lost items and the reads of the archive
      tags:
      - The cluster
      x-role: read@*
  /api/v1/status/buildinfo:
    get:
      description: "`version` is the Prometheus version whose API the node implements. `revision` has Quorate's version."
      operationId: get_api_v1_status_buildinfo
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties: {}
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the version
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the version
      tags:
      - Status
      x-role: any
  /api/v1/status/caller:
    get:
      operationId: get_api_v1_status_caller
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Caller"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the login of the request
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the login of the request
      tags:
      - Access and limits
      x-role: any
  /api/v1/status/cardinality:
    get:
      description: >-
        The figures cover the replicas on this node, and may take seconds. Once there
        is a second tenant, the totals of all tenants need the role `read@*`. Without it
        they are 0, and `hasTotals` is false.
      operationId: get_api_v1_status_cardinality
      parameters:
      - description: "The length of each list, from 1 to 10,000. Default: 10."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Cardinality"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Analyze cardinality, churn, memory and disk
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Analyze cardinality, churn, memory and disk
      tags:
      - Storage
      x-role: read@TENANT
  /api/v1/status/cluster:
    get:
      operationId: get_api_v1_status_cluster
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/ClusterState"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the state of all nodes and replicas
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the state of all nodes and replicas
      tags:
      - The cluster
      x-role: read@*
  /api/v1/status/config:
    get:
      operationId: get_api_v1_status_config
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Configuration"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the node's configuration as YAML
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the node's configuration as YAML
      tags:
      - Status
      x-role: read@*
  /api/v1/status/flags:
    get:
      operationId: get_api_v1_status_flags
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties:
                      type: string
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the node's configuration as flags
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the node's configuration as flags
      tags:
      - Status
      x-role: read@*
  /api/v1/status/limits:
    get:
      operationId: get_api_v1_status_limits
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/TenantLimits"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the limits of a tenant
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the limits of a tenant
      tags:
      - Access and limits
      x-role: read@TENANT
  /api/v1/status/membership:
    get:
      description: The route returns 400 until an upgrade to format level 6 is finalized.
      operationId: get_api_v1_status_membership
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/Membership"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the states of nodes and the moves of replicas
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the states of nodes and the moves of replicas
      tags:
      - The cluster
      x-role: read@*
  /api/v1/status/runtimeinfo:
    get:
      operationId: get_api_v1_status_runtimeinfo
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties: {}
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the start time, host name and retention
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the start time, host name and retention
      tags:
      - Status
      x-role: read@*
  /api/v1/status/sign_in:
    get:
      operationId: get_api_v1_status_sign_in
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/SignInStatus"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the URL at which people sign in
      security: []
      summary: Get the URL at which people sign in
      tags:
      - Sign-in
      x-role: none
  /api/v1/status/tsdb:
    get:
      description: >-
        The figures cover the replicas on this node. `chunkCount` is 0 without the role
        `read@*`.
      operationId: get_api_v1_status_tsdb
      parameters:
      - description: "The length of each list, from 1 to 10,000. Default: 10."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/TsdbStatus"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the metrics and labels with the most series
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the metrics and labels with the most series
      tags:
      - Storage
      x-role: read@TENANT
  /api/v1/status/walreplay:
    get:
      description: The values are always 0. `/-/ready` says what a starting node waits for.
      operationId: get_api_v1_status_walreplay
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties:
                      type: integer
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the progress of the WAL replay
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the progress of the WAL replay
      tags:
      - Status
      x-role: read@TENANT
  /api/v1/targets:
    get:
      description: "`warnings` names problems of discovery and of nodes."
      operationId: get_api_v1_targets
      parameters:
      - description: "Which targets to return. Default: `any`."
        in: query
        name: state
        required: false
        schema:
          enum:
          - active
          - dropped
          - any
          type: string
      - description: Return only the targets of this job.
        in: query
        name: scrapePool
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/TargetList"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List scrape targets
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List scrape targets
      tags:
      - Targets
      x-role: read@TENANT
  /api/v1/targets/metadata:
    get:
      description: The list is always empty. Use `/api/v1/metadata`.
      operationId: get_api_v1_targets_metadata
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items: {}
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the metadata of targets
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the metadata of targets
      tags:
      - Targets
      x-role: read@TENANT
  /api/v1/validate:
    get:
      operationId: get_api_v1_validate
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  valid:
                    type: boolean
                required:
                - valid
                type: object
          description: Confirm the API key of a Datadog agent
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm the API key of a Datadog agent
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /api/v1/write:
    post:
      description: >-
        Responses to version 2.0 report what was stored in the headers
        `X-Prometheus-Remote-Write-Samples-Written`, `…-Histograms-Written` and `…-Exemplars-Written`.
      operationId: post_api_v1_write
      parameters:
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-protobuf: {}
          application/x-protobuf;proto=io.prometheus.write.v2.Request: {}
        description: The body holds a message of remote write 1.0 or 2.0 in snappy.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Store samples by remote write
      tags:
      - Remote write
      x-role: write@TENANT
  /api/v2/buckets:
    get:
      operationId: get_api_v2_buckets
      parameters:
      - description: "Its name. Default: those in `write.influx_databases`."
        in: query
        name: name
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  buckets:
                    items:
                      $ref: "#/components/schemas/InfluxBucket"
                    type: array
                required:
                - buckets
                type: object
          description: Return the requested InfluxDB bucket
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Return the requested InfluxDB bucket
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
    post:
      operationId: post_api_v2_buckets
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              properties:
                name:
                  type: string
              required:
              - name
              type: object
        description: Confirm a new InfluxDB bucket without creating it
        required: true
      responses:
        "201":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/InfluxBucket"
          description: Confirm a new InfluxDB bucket without creating it
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a new InfluxDB bucket without creating it
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /api/v2/orgs:
    get:
      operationId: get_api_v2_orgs
      parameters:
      - description: Its name.
        in: query
        name: org
        required: false
        schema:
          type: string
      - description: Its id.
        in: query
        name: orgID
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  orgs:
                    items:
                      properties:
                        id:
                          type: string
                        name:
                          type: string
                        status:
                          type: string
                      required:
                      - id
                      - name
                      - status
                      type: object
                    type: array
                required:
                - orgs
                type: object
          description: Return the requested InfluxDB organization
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Return the requested InfluxDB organization
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /api/v2/series:
    post:
      operationId: post_api_v2_series
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds Datadog's series, version 2.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                  status:
                    type: string
                required:
                - status
                - errors
                type: object
          description: Store Datadog series, version 2
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store Datadog series, version 2
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v2_series
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds Datadog's series, version 2.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                  status:
                    type: string
                required:
                - status
                - errors
                type: object
          description: Store Datadog series, version 2
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store Datadog series, version 2
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v2/spans:
    post:
      description: If spans are rejected, the others are stored, and the status is 400.
      operationId: post_api_v2_spans
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds a list of spans in Zipkin's JSON, version 2.
        required: true
      responses:
        "202":
          content:
            text/plain: {}
          description: The body holds nothing, or a warning if spans were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store Zipkin spans
      tags:
      - Span ingestion
      x-role: write@TENANT
  /api/v2/write:
    post:
      operationId: post_api_v2_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 2
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v2_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 2
      tags:
      - Other write protocols
      x-role: write@TENANT
  /api/v3/write_lp:
    post:
      operationId: post_api_v3_write_lp
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - description: "`false` stores nothing if a line is invalid."
        in: query
        name: accept_partial
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 3
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_api_v3_write_lp
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - description: "`false` stores nothing if a line is invalid."
        in: query
        name: accept_partial
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 3
      tags:
      - Other write protocols
      x-role: write@TENANT
  "/calendars/{tenant}/{secret}":
    get:
      operationId: get_calendars_tenant_secret
      parameters:
      - description: The tenant.
        in: path
        name: tenant
        required: true
        schema:
          type: string
      - description: The last part of the link.
        in: path
        name: secret
        required: true
        schema:
          type: string
      responses:
        "200":
          content:
            text/calendar: {}
          description: The body holds the person's shifts, from 30 days ago to 180 days ahead.
        "400":
          $ref: "#/components/responses/Json400"
        "404":
          $ref: "#/components/responses/Json404"
      security: []
      summary: Get a calendar by its secret link
      tags:
      - On call
      x-role: none
  /config/v1/rules:
    get:
      operationId: get_config_v1_rules
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get all rule groups
      tags:
      - Rule configuration
      x-role: read@TENANT
  "/config/v1/rules/{namespace}":
    delete:
      operationId: delete_config_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a namespace
      tags:
      - Rule configuration
      x-role: rules@TENANT
    get:
      operationId: get_config_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the rule groups of a namespace
      tags:
      - Rule configuration
      x-role: read@TENANT
    post:
      operationId: post_config_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds one rule group, or a rule file with `groups` that replaces the
          whole namespace.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set a rule group, or replace a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set a rule group, or replace a namespace
      tags:
      - Rule configuration
      x-role: rules@TENANT
  "/config/v1/rules/{namespace}/{group}":
    delete:
      operationId: delete_config_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a rule group
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a rule group
      tags:
      - Rule configuration
      x-role: rules@TENANT
    get:
      operationId: get_config_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds the rule group.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a rule group
      tags:
      - Rule configuration
      x-role: read@TENANT
  /datadog/api/beta/sketches:
    post:
      description: Send distributions to `sockets.statsd_listen` instead.
      operationId: post_datadog_api_beta_sketches
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                required:
                - errors
                type: object
          description: Refuse Datadog's sketches
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Refuse Datadog's sketches
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /datadog/api/v1/check_run:
    post:
      operationId: post_datadog_api_v1_check_run
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  status:
                    type: string
                required:
                - status
                type: object
          description: Discard Datadog's service checks, events and host metadata
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Discard Datadog's service checks, events and host metadata
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /datadog/api/v1/metadata:
    post:
      operationId: post_datadog_api_v1_metadata
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  status:
                    type: string
                required:
                - status
                type: object
          description: Discard Datadog's service checks, events and host metadata
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Discard Datadog's service checks, events and host metadata
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /datadog/api/v1/series:
    post:
      operationId: post_datadog_api_v1_series
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds Datadog's series, version 1.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                  status:
                    type: string
                required:
                - status
                - errors
                type: object
          description: Store Datadog series, version 1
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store Datadog series, version 1
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_datadog_api_v1_series
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds Datadog's series, version 1.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                  status:
                    type: string
                required:
                - status
                - errors
                type: object
          description: Store Datadog series, version 1
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store Datadog series, version 1
      tags:
      - Other write protocols
      x-role: write@TENANT
  /datadog/api/v1/validate:
    get:
      operationId: get_datadog_api_v1_validate
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  valid:
                    type: boolean
                required:
                - valid
                type: object
          description: Confirm the API key of a Datadog agent
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm the API key of a Datadog agent
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /datadog/api/v2/series:
    post:
      operationId: post_datadog_api_v2_series
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds Datadog's series, version 2.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                  status:
                    type: string
                required:
                - status
                - errors
                type: object
          description: Store Datadog series, version 2
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store Datadog series, version 2
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_datadog_api_v2_series
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds Datadog's series, version 2.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    items:
                      type: string
                    type: array
                  status:
                    type: string
                required:
                - status
                - errors
                type: object
          description: Store Datadog series, version 2
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store Datadog series, version 2
      tags:
      - Other write protocols
      x-role: write@TENANT
  /datadog/intake:
    post:
      operationId: post_datadog_intake
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  status:
                    type: string
                required:
                - status
                type: object
          description: Discard Datadog's service checks, events and host metadata
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Discard Datadog's service checks, events and host metadata
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /elasticsearch:
    get:
      operationId: get_elasticsearch
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  cluster_name:
                    type: string
                  cluster_uuid:
                    type: string
                  name:
                    type: string
                  tagline:
                    type: string
                  version:
                    additionalProperties: {}
                    type: object
                required:
                - name
                - cluster_name
                - cluster_uuid
                - version
                - tagline
                type: object
          description: Report a version of Elasticsearch
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Report a version of Elasticsearch
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_alias/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_alias_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_alias_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_alias_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_aliases:
    get:
      operationId: get_elasticsearch_aliases
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a list of aliases or policies
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a list of aliases or policies
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      operationId: post_elasticsearch_aliases
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a list of aliases or policies
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a list of aliases or policies
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_bulk:
    post:
      operationId: post_elasticsearch_bulk
      parameters:
      - description: "The fields that may have the time, separated by commas. Default: `@timestamp` and others."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: "The fields that may have the text. Default: `message`, `log`, `msg` and others."
        in: query
        name: message
        required: false
        schema:
          type: string
      - description: "The fields that become labels beside `index`. Default: the service, host, namespace, pod and container."
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: A label to add to every stream, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: >-
          An ingest pipeline. It is not run; the lines get the metadata
          `ignored_pipeline`.
        in: query
        name: pipeline
        required: false
        schema:
          type: string
      - description: The fields of the response, such as `errors,items.*.status`.
        in: query
        name: filter_path
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-ndjson: {}
        description: >-
          The body holds an action on one line and its document on the next, any number
          of times.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    type: boolean
                  items:
                    items:
                      additionalProperties:
                        $ref: "#/components/schemas/BulkItem"
                      type: object
                    type: array
                  took:
                    type: integer
                required: []
                type: object
          description: Store documents as log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store documents as log lines
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      operationId: put_elasticsearch_bulk
      parameters:
      - description: "The fields that may have the time, separated by commas. Default: `@timestamp` and others."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: "The fields that may have the text. Default: `message`, `log`, `msg` and others."
        in: query
        name: message
        required: false
        schema:
          type: string
      - description: "The fields that become labels beside `index`. Default: the service, host, namespace, pod and container."
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: A label to add to every stream, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: >-
          An ingest pipeline. It is not run; the lines get the metadata
          `ignored_pipeline`.
        in: query
        name: pipeline
        required: false
        schema:
          type: string
      - description: The fields of the response, such as `errors,items.*.status`.
        in: query
        name: filter_path
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-ndjson: {}
        description: >-
          The body holds an action on one line and its document on the next, any number
          of times.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    type: boolean
                  items:
                    items:
                      additionalProperties:
                        $ref: "#/components/schemas/BulkItem"
                      type: object
                    type: array
                  took:
                    type: integer
                required: []
                type: object
          description: Store documents as log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store documents as log lines
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_cat/health:
    get:
      operationId: get_elasticsearch_cat_health
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds the time, a name and `green`.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Report readiness to rsyslog
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_cat/templates/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_cat_templates_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_cat_templates_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_cat_templates_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_cluster/health:
    get:
      operationId: get_elasticsearch_cluster_health
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  cluster_name:
                    type: string
                  status:
                    enum:
                    - green
                    type: string
                  timed_out:
                    type: boolean
                required:
                - cluster_name
                - status
                - timed_out
                type: object
          description: Report readiness as Elasticsearch does
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Report readiness as Elasticsearch does
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_component_template/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_component_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_component_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_component_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_data_stream/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_data_stream_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_data_stream_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_data_stream_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_ilm/policy:
    get:
      operationId: get_elasticsearch_ilm_policy
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a list of aliases or policies
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a list of aliases or policies
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      operationId: post_elasticsearch_ilm_policy
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a list of aliases or policies
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a list of aliases or policies
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_ilm/policy/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_ilm_policy_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_ilm_policy_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_ilm_policy_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_index_template/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_index_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_index_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_index_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_ingest/pipeline/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_ingest_pipeline_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_ingest_pipeline_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_ingest_pipeline_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_license:
    get:
      operationId: get_elasticsearch_license
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  features:
                    additionalProperties:
                      additionalProperties:
                        type: boolean
                      type: object
                    type: object
                  license:
                    additionalProperties:
                      type: string
                    type: object
                required:
                - license
                - features
                type: object
          description: Report an active licence of Elasticsearch
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Report an active licence of Elasticsearch
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/_template/{name}":
    get:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: get_elasticsearch_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: post_elasticsearch_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every name, without a definition. A definition that is sent is not stored."
      operationId: put_elasticsearch_template_name
      parameters:
      - description: Its name.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm a template, policy, pipeline, alias or data stream
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a template, policy, pipeline, alias or data stream
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_xpack:
    get:
      operationId: get_elasticsearch_xpack
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  features:
                    additionalProperties:
                      additionalProperties:
                        type: boolean
                      type: object
                    type: object
                  license:
                    additionalProperties:
                      type: string
                    type: object
                required:
                - license
                - features
                type: object
          description: Report an active licence of Elasticsearch
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Report an active licence of Elasticsearch
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /elasticsearch/_xpack/license:
    get:
      operationId: get_elasticsearch_xpack_license
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  features:
                    additionalProperties:
                      additionalProperties:
                        type: boolean
                      type: object
                    type: object
                  license:
                    additionalProperties:
                      type: string
                    type: object
                required:
                - license
                - features
                type: object
          description: Report an active licence of Elasticsearch
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Report an active licence of Elasticsearch
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/{index}":
    delete:
      description: "`GET` and `HEAD` find every index, and `PUT` stores nothing. `POST`, `DELETE` and names that begin with `_` get 400."
      operationId: delete_elasticsearch_index
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm an index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm an index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    get:
      description: "`GET` and `HEAD` find every index, and `PUT` stores nothing. `POST`, `DELETE` and names that begin with `_` get 400."
      operationId: get_elasticsearch_index
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm an index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm an index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: "`GET` and `HEAD` find every index, and `PUT` stores nothing. `POST`, `DELETE` and names that begin with `_` get 400."
      operationId: post_elasticsearch_index
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm an index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm an index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      description: "`GET` and `HEAD` find every index, and `PUT` stores nothing. `POST`, `DELETE` and names that begin with `_` get 400."
      operationId: put_elasticsearch_index
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm an index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm an index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/{index}/_alias/{name}":
    get:
      operationId: get_elasticsearch_index_alias_name
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - description: The name of the alias.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm an alias of an index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm an alias of an index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      operationId: post_elasticsearch_index_alias_name
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - description: The name of the alias.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm an alias of an index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm an alias of an index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      operationId: put_elasticsearch_index_alias_name
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - description: The name of the alias.
        in: path
        name: name
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  acknowledged:
                    type: boolean
                required: []
                type: object
          description: Confirm an alias of an index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm an alias of an index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/{index}/_bulk":
    post:
      operationId: post_elasticsearch_index_bulk
      parameters:
      - description: "The fields that may have the time, separated by commas. Default: `@timestamp` and others."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: "The fields that may have the text. Default: `message`, `log`, `msg` and others."
        in: query
        name: message
        required: false
        schema:
          type: string
      - description: "The fields that become labels beside `index`. Default: the service, host, namespace, pod and container."
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: A label to add to every stream, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: >-
          An ingest pipeline. It is not run; the lines get the metadata
          `ignored_pipeline`.
        in: query
        name: pipeline
        required: false
        schema:
          type: string
      - description: The fields of the response, such as `errors,items.*.status`.
        in: query
        name: filter_path
        required: false
        schema:
          type: string
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-ndjson: {}
        description: >-
          The body holds an action on one line and its document on the next, any number
          of times.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    type: boolean
                  items:
                    items:
                      additionalProperties:
                        $ref: "#/components/schemas/BulkItem"
                      type: object
                    type: array
                  took:
                    type: integer
                required: []
                type: object
          description: Store documents with a default index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store documents with a default index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      operationId: put_elasticsearch_index_bulk
      parameters:
      - description: "The fields that may have the time, separated by commas. Default: `@timestamp` and others."
        in: query
        name: time
        required: false
        schema:
          type: string
      - description: "The fields that may have the text. Default: `message`, `log`, `msg` and others."
        in: query
        name: message
        required: false
        schema:
          type: string
      - description: "The fields that become labels beside `index`. Default: the service, host, namespace, pod and container."
        in: query
        name: labels
        required: false
        schema:
          type: string
      - description: A label to add to every stream, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: >-
          An ingest pipeline. It is not run; the lines get the metadata
          `ignored_pipeline`.
        in: query
        name: pipeline
        required: false
        schema:
          type: string
      - description: The fields of the response, such as `errors,items.*.status`.
        in: query
        name: filter_path
        required: false
        schema:
          type: string
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-ndjson: {}
        description: >-
          The body holds an action on one line and its document on the next, any number
          of times.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  errors:
                    type: boolean
                  items:
                    items:
                      additionalProperties:
                        $ref: "#/components/schemas/BulkItem"
                      type: object
                    type: array
                  took:
                    type: integer
                required: []
                type: object
          description: Store documents with a default index
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store documents with a default index
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/{index}/_refresh":
    get:
      description: A line can be read as soon as it is acknowledged, so this does nothing.
      operationId: get_elasticsearch_index_refresh
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  _shards:
                    additionalProperties:
                      type: integer
                    type: object
                required:
                - _shards
                type: object
          description: Confirm that an index is refreshed
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm that an index is refreshed
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      description: A line can be read as soon as it is acknowledged, so this does nothing.
      operationId: post_elasticsearch_index_refresh
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  _shards:
                    additionalProperties:
                      type: integer
                    type: object
                required:
                - _shards
                type: object
          description: Confirm that an index is refreshed
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm that an index is refreshed
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  "/elasticsearch/{index}/{rest}":
    delete:
      operationId: delete_elasticsearch_index_rest
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - description: Any other path, such as `_search`.
        in: path
        name: rest
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds what to use instead.
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Refuse the rest of Elasticsearch's API
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    get:
      operationId: get_elasticsearch_index_rest
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - description: Any other path, such as `_search`.
        in: path
        name: rest
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds what to use instead.
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Refuse the rest of Elasticsearch's API
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    post:
      operationId: post_elasticsearch_index_rest
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - description: Any other path, such as `_search`.
        in: path
        name: rest
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds what to use instead.
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Refuse the rest of Elasticsearch's API
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
    put:
      operationId: put_elasticsearch_index_rest
      parameters:
      - description: The name of an index, an alias or a data stream.
        in: path
        name: index
        required: true
        schema:
          type: string
      - description: Any other path, such as `_search`.
        in: path
        name: rest
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds what to use instead.
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Refuse the rest of Elasticsearch's API
      tags:
      - Elasticsearch's bulk API
      x-role: write@TENANT
  /federate:
    get:
      description: >-
        As in Prometheus, the text format leaves exponential histograms out. Names that
        Prometheus 2 can't read get underscores, unless `Accept` names another
        `escaping`. The route ignores `partial_response`.
      operationId: get_federate
      parameters:
      - description: A series selector. Without one, the response is empty.
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "The duration that a selector looks back for a sample. Default: `read.lookback`."
        in: query
        name: lookback_delta
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/vnd.google.protobuf: {}
            text/plain: {}
          description: The body holds the exposition format that `Accept` prefers.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Return the newest sample of each series
      tags:
      - Remote read and federation
      x-role: read@TENANT
  /health:
    get:
      operationId: get_health
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  checks:
                    items: {}
                    type: array
                  name:
                    type: string
                  status:
                    enum:
                    - pass
                    - fail
                    type: string
                required:
                - name
                - status
                - checks
                type: object
          description: Report readiness as InfluxDB does
        "503":
          $ref: "#/components/responses/Protocol503"
      security: []
      summary: Report readiness as InfluxDB does
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: none
  /influx/api/v2/buckets:
    get:
      operationId: get_influx_api_v2_buckets
      parameters:
      - description: "Its name. Default: those in `write.influx_databases`."
        in: query
        name: name
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  buckets:
                    items:
                      $ref: "#/components/schemas/InfluxBucket"
                    type: array
                required:
                - buckets
                type: object
          description: Return the requested InfluxDB bucket
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Return the requested InfluxDB bucket
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
    post:
      operationId: post_influx_api_v2_buckets
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              properties:
                name:
                  type: string
              required:
              - name
              type: object
        description: Confirm a new InfluxDB bucket without creating it
        required: true
      responses:
        "201":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/InfluxBucket"
          description: Confirm a new InfluxDB bucket without creating it
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Confirm a new InfluxDB bucket without creating it
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /influx/api/v2/orgs:
    get:
      operationId: get_influx_api_v2_orgs
      parameters:
      - description: Its name.
        in: query
        name: org
        required: false
        schema:
          type: string
      - description: Its id.
        in: query
        name: orgID
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  orgs:
                    items:
                      properties:
                        id:
                          type: string
                        name:
                          type: string
                        status:
                          type: string
                      required:
                      - id
                      - name
                      - status
                      type: object
                    type: array
                required:
                - orgs
                type: object
          description: Return the requested InfluxDB organization
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Return the requested InfluxDB organization
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /influx/api/v2/write:
    post:
      operationId: post_influx_api_v2_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 2
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_influx_api_v2_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 2
      tags:
      - Other write protocols
      x-role: write@TENANT
  /influx/api/v3/write_lp:
    post:
      operationId: post_influx_api_v3_write_lp
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - description: "`false` stores nothing if a line is invalid."
        in: query
        name: accept_partial
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 3
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_influx_api_v3_write_lp
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - description: "`false` stores nothing if a line is invalid."
        in: query
        name: accept_partial
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 3
      tags:
      - Other write protocols
      x-role: write@TENANT
  /influx/health:
    get:
      operationId: get_influx_health
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  checks:
                    items: {}
                    type: array
                  name:
                    type: string
                  status:
                    enum:
                    - pass
                    - fail
                    type: string
                required:
                - name
                - status
                - checks
                type: object
          description: Report readiness as InfluxDB does
        "503":
          $ref: "#/components/responses/Protocol503"
      security: []
      summary: Report readiness as InfluxDB does
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: none
  /influx/ping:
    get:
      operationId: get_influx_ping
      responses:
        "204":
          description: There is no body.
      security: []
      summary: Respond to an InfluxDB ping
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: none
  /influx/query:
    get:
      description: Any other statement is an error. Without `q`, a browser gets the web UI.
      operationId: get_influx_query
      parameters:
      - description: At most 20 statements, separated by semicolons.
        in: query
        name: q
        required: true
        schema:
          type: string
      - description: A database that `SHOW DATABASES` lists.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  results:
                    items:
                      additionalProperties: {}
                      type: object
                    type: array
                required:
                - results
                type: object
          description: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
    post:
      description: Any other statement is an error. Without `q`, a browser gets the web UI.
      operationId: post_influx_query
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                db:
                  description: A database that `SHOW DATABASES` lists.
                  type: string
                q:
                  description: At most 20 statements, separated by semicolons.
                  type: string
              required:
              - q
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  results:
                    items:
                      additionalProperties: {}
                      type: object
                    type: array
                required:
                - results
                type: object
          description: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /influx/write:
    post:
      operationId: post_influx_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 1
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_influx_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 1
      tags:
      - Other write protocols
      x-role: write@TENANT
  /intake:
    post:
      operationId: post_intake
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  status:
                    type: string
                required:
                - status
                type: object
          description: Discard Datadog's service checks, events and host metadata
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Discard Datadog's service checks, events and host metadata
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /jaeger/api/dependencies:
    get:
      description: The counts come from the metric `traces_service_graph_request_total`.
      operationId: get_jaeger_api_dependencies
      parameters:
      - description: "The end of the time range, in Unix milliseconds. Default: now."
        in: query
        name: endTs
        required: false
        schema:
          type: integer
      - description: "Its length in milliseconds. Default: a day."
        in: query
        name: lookback
        required: false
        schema:
          type: integer
      - description: Count only the requests from and to this service.
        in: query
        name: service
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      properties:
                        callCount:
                          type: integer
                        child:
                          type: string
                        parent:
                          type: string
                      required:
                      - parent
                      - child
                      - callCount
                      type: object
                    type: array
                  errors:
                    $ref: "#/components/schemas/JaegerErrors"
                  limit:
                    type: integer
                  offset:
                    type: integer
                  total:
                    type: integer
                required:
                - data
                - total
                - limit
                - offset
                - errors
                type: object
          description: Count the requests between services
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Protocol422"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count the requests between services
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  "/jaeger/api/metrics/{metric}":
    get:
      operationId: get_jaeger_api_metrics_metric
      parameters:
      - description: Any name, such as `calls`.
        in: path
        name: metric
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "501":
          content:
            application/json:
              schema: {}
          description: Refuse a metrics query of Jaeger's UI
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Refuse a metrics query of Jaeger's UI
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  /jaeger/api/operations:
    get:
      operationId: get_jaeger_api_operations
      parameters:
      - description: The name of a service.
        in: query
        name: service
        required: true
        schema:
          type: string
      - description: List only the operations of this kind.
        in: query
        name: spanKind
        required: false
        schema:
          enum:
          - server
          - client
          - producer
          - consumer
          - internal
          - unspecified
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/JaegerOperation"
                    type: array
                  errors:
                    $ref: "#/components/schemas/JaegerErrors"
                  limit:
                    type: integer
                  offset:
                    type: integer
                  total:
                    type: integer
                required:
                - data
                - total
                - limit
                - offset
                - errors
                type: object
          description: List operations in Jaeger's format
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List operations in Jaeger's format
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  /jaeger/api/services:
    get:
      operationId: get_jaeger_api_services
      parameters:
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  errors:
                    $ref: "#/components/schemas/JaegerErrors"
                  limit:
                    type: integer
                  offset:
                    type: integer
                  total:
                    type: integer
                required:
                - data
                - total
                - limit
                - offset
                - errors
                type: object
          description: List services in Jaeger's format
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List services in Jaeger's format
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  "/jaeger/api/services/{service}/operations":
    get:
      operationId: get_jaeger_api_services_service_operations
      parameters:
      - description: The name of a service.
        in: path
        name: service
        required: true
        schema:
          type: string
      - description: List only the operations of this kind.
        in: query
        name: spanKind
        required: false
        schema:
          enum:
          - server
          - client
          - producer
          - consumer
          - internal
          - unspecified
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  errors:
                    $ref: "#/components/schemas/JaegerErrors"
                  limit:
                    type: integer
                  offset:
                    type: integer
                  total:
                    type: integer
                required:
                - data
                - total
                - limit
                - offset
                - errors
                type: object
          description: List the names of a service's operations
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the names of a service's operations
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  /jaeger/api/traces:
    get:
      description: It returns the newest traces in which one span meets all conditions.
      operationId: get_jaeger_api_traces
      parameters:
      - description: The service of the span.
        in: query
        name: service
        required: false
        schema:
          type: string
      - description: The name of the span.
        in: query
        name: operation
        required: false
        schema:
          type: string
      - description: Attributes as a JSON object of strings, such as `{"error":"true"}`.
        in: query
        name: tags
        required: false
        schema:
          type: string
      - description: An attribute as `KEY:VALUE`.
        in: query
        name: tag
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The shortest duration of the span, such as `1.5s`.
        in: query
        name: minDuration
        required: false
        schema:
          type: string
      - description: The longest duration of the span.
        in: query
        name: maxDuration
        required: false
        schema:
          type: string
      - description: "The earliest start of the span, in Unix microseconds. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: integer
      - description: "The latest start of the span, in Unix microseconds. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: integer
      - description: "The maximum number of traces, up to 2,000. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: Return these traces instead of searching.
        in: query
        name: traceID
        required: false
        schema:
          items:
            type: string
          type: array
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/JaegerTrace"
                    type: array
                  errors:
                    $ref: "#/components/schemas/JaegerErrors"
                  limit:
                    type: integer
                  offset:
                    type: integer
                  total:
                    type: integer
                required:
                - data
                - total
                - limit
                - offset
                - errors
                type: object
          description: Search for whole traces in Jaeger's format
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Protocol422"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Search for whole traces in Jaeger's format
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  "/jaeger/api/traces/{trace_id}":
    get:
      operationId: get_jaeger_api_traces_trace_id
      parameters:
      - description: Up to 32 hexadecimal digits.
        in: path
        name: trace_id
        required: true
        schema:
          type: string
      - description: Leave the ids that clients and servers share as they were sent.
        in: query
        name: raw
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/JaegerTrace"
                    type: array
                  errors:
                    $ref: "#/components/schemas/JaegerErrors"
                  limit:
                    type: integer
                  offset:
                    type: integer
                  total:
                    type: integer
                required:
                - data
                - total
                - limit
                - offset
                - errors
                type: object
          description: Get a trace in Jaeger's format
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Protocol404"
        "422":
          $ref: "#/components/responses/Protocol422"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a trace in Jaeger's format
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  /jaeger/api/transform:
    post:
      operationId: post_jaeger_api_transform
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "501":
          content:
            application/json:
              schema: {}
          description: Refuse to convert a file for Jaeger's UI
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Refuse to convert a file for Jaeger's UI
      tags:
      - "Traces: Jaeger's API"
      x-role: read@TENANT
  /jaeger/api/v3/operations:
    get:
      operationId: get_jaeger_api_v3_operations
      parameters:
      - description: The name of a service.
        in: query
        name: service
        required: true
        schema:
          type: string
      - description: List only the operations of this kind.
        in: query
        name: spanKind
        required: false
        schema:
          enum:
          - server
          - client
          - producer
          - consumer
          - internal
          - unspecified
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  operations:
                    items:
                      $ref: "#/components/schemas/JaegerOperation"
                    type: array
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - operations
                type: object
          description: List operations
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List operations
      tags:
      - "Traces: Jaeger's API v3"
      x-role: read@TENANT
  /jaeger/api/v3/services:
    get:
      operationId: get_jaeger_api_v3_services
      parameters:
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  services:
                    items:
                      type: string
                    type: array
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - services
                type: object
          description: List services
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List services
      tags:
      - "Traces: Jaeger's API v3"
      x-role: read@TENANT
  /jaeger/api/v3/trace-summaries:
    get:
      operationId: get_jaeger_api_v3_trace_summaries
      parameters:
      - description: The service of a span.
        in: query
        name: query.serviceName
        required: false
        schema:
          type: string
      - description: The name of the span.
        in: query
        name: query.operationName
        required: false
        schema:
          type: string
      - description: Its attributes, as a JSON object of strings.
        in: query
        name: query.attributes
        required: false
        schema:
          type: string
      - description: Its shortest duration, such as `1.5s`.
        in: query
        name: query.durationMin
        required: false
        schema:
          type: string
      - description: Its longest duration.
        in: query
        name: query.durationMax
        required: false
        schema:
          type: string
      - description: "Its earliest start, in RFC 3339. Default: no bound."
        in: query
        name: query.startTimeMin
        required: false
        schema:
          type: string
      - description: "Its latest start, in RFC 3339. Default: no bound."
        in: query
        name: query.startTimeMax
        required: false
        schema:
          type: string
      - description: "The maximum number of traces, up to 2,000. Default: 100."
        in: query
        name: query.searchDepth
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  summaries:
                    items:
                      $ref: "#/components/schemas/JaegerTraceSummary"
                    type: array
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - summaries
                type: object
          description: Search for summaries of traces
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Protocol422"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Search for summaries of traces
      tags:
      - "Traces: Jaeger's API v3"
      x-role: read@TENANT
  /jaeger/api/v3/traces:
    get:
      description: As in Jaeger, the status is 404 if no trace matches.
      operationId: get_jaeger_api_v3_traces
      parameters:
      - description: The service of a span.
        in: query
        name: query.serviceName
        required: false
        schema:
          type: string
      - description: The name of the span.
        in: query
        name: query.operationName
        required: false
        schema:
          type: string
      - description: Its attributes, as a JSON object of strings.
        in: query
        name: query.attributes
        required: false
        schema:
          type: string
      - description: Its shortest duration, such as `1.5s`.
        in: query
        name: query.durationMin
        required: false
        schema:
          type: string
      - description: Its longest duration.
        in: query
        name: query.durationMax
        required: false
        schema:
          type: string
      - description: "Its earliest start, in RFC 3339. Default: no bound."
        in: query
        name: query.startTimeMin
        required: false
        schema:
          type: string
      - description: "Its latest start, in RFC 3339. Default: no bound."
        in: query
        name: query.startTimeMax
        required: false
        schema:
          type: string
      - description: "The maximum number of traces, up to 2,000. Default: 100."
        in: query
        name: query.searchDepth
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  result:
                    properties:
                      resourceSpans:
                        items: {}
                        type: array
                    required:
                    - resourceSpans
                    type: object
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - result
                type: object
          description: Search for whole traces in OTLP
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Protocol404"
        "422":
          $ref: "#/components/responses/Protocol422"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Search for whole traces in OTLP
      tags:
      - "Traces: Jaeger's API v3"
      x-role: read@TENANT
  "/jaeger/api/v3/traces/{trace_id}":
    get:
      operationId: get_jaeger_api_v3_traces_trace_id
      parameters:
      - description: Up to 32 hexadecimal digits.
        in: path
        name: trace_id
        required: true
        schema:
          type: string
      - description: Leave the ids that clients and servers share as they were sent.
        in: query
        name: rawTraces
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  result:
                    properties:
                      resourceSpans:
                        items: {}
                        type: array
                    required:
                    - resourceSpans
                    type: object
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - result
                type: object
          description: Get a trace in OTLP
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Protocol404"
        "422":
          $ref: "#/components/responses/Protocol422"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a trace in OTLP
      tags:
      - "Traces: Jaeger's API v3"
      x-role: read@TENANT
  /logs/api/prom/rules:
    get:
      operationId: get_logs_api_prom_rules
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get all LogQL rule groups
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  "/logs/api/prom/rules/{namespace}":
    delete:
      operationId: delete_logs_api_prom_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete the LogQL rule groups of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_logs_api_prom_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: read@TENANT
    post:
      operationId: post_logs_api_prom_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds one rule group, or a rule file with `groups` that replaces the
          whole namespace.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set a LogQL rule group, or replace those of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set a LogQL rule group, or replace those of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
  "/logs/api/prom/rules/{namespace}/{group}":
    delete:
      operationId: delete_logs_api_prom_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a LogQL rule group
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_logs_api_prom_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds the rule group.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  /logs/loki/api/v1/delete:
    delete:
      operationId: delete_logs_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds the reason.
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Refuse to cancel a deletion of log lines
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
    get:
      description: The list is empty when no node has bytes of the tenant's deleted lines.
      operationId: get_logs_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/LokiErasure"
                type: array
          description: Check that deleted log lines are erased
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Check that deleted log lines are erased
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
    post:
      description: >-
        It hides the lines at once. If the cluster has a store, it makes a backup
        first. Lines that arrive later are stored. It returns 503 unless `enable_admin_api` is
        set.
      operationId: post_logs_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest time of a line. Default: now."
                  type: string
                no_backup:
                  description: With `true`, no backup is made first.
                  type: boolean
                query:
                  description: A stream selector, with filters of the text and of structured metadata.
                  type: string
                start:
                  description: The earliest time of a line.
                  type: string
                timeout:
                  description: "The longest duration to wait. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              - start
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete log lines
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
    put:
      description: >-
        It hides the lines at once. If the cluster has a store, it makes a backup
        first. Lines that arrive later are stored. It returns 503 unless `enable_admin_api` is
        set.
      operationId: put_logs_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest time of a line. Default: now."
                  type: string
                no_backup:
                  description: With `true`, no backup is made first.
                  type: boolean
                query:
                  description: A stream selector, with filters of the text and of structured metadata.
                  type: string
                start:
                  description: The earliest time of a line.
                  type: string
                timeout:
                  description: "The longest duration to wait. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              - start
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete log lines
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
  "/logs/loki/api/v1/detected_field/{name}/values":
    get:
      operationId: get_logs_loki_api_v1_detected_field_name_values
      parameters:
      - description: The name of the field.
        in: path
        name: name
        required: true
        schema:
          type: string
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The number of the newest lines to read, up to 10,000. Default: 100."
        in: query
        name: line_limit
        required: false
        schema:
          type: integer
      - description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedValues"
          description: List the values of a field of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a field of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_detected_field_name_values
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
                  type: integer
                line_limit:
                  description: "The number of the newest lines to read, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                name:
                  description: The name of the field.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - name
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedValues"
          description: List the values of a field of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a field of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/detected_fields:
    get:
      description: Fields are structured metadata, and what `json` or else `logfmt` extracts.
      operationId: get_logs_loki_api_v1_detected_fields
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The number of the newest lines to read, up to 10,000. Default: 100."
        in: query
        name: line_limit
        required: false
        schema:
          type: integer
      - description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedFields"
          description: Detect the fields of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Detect the fields of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: Fields are structured metadata, and what `json` or else `logfmt` extracts.
      operationId: post_logs_loki_api_v1_detected_fields
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
                  type: integer
                line_limit:
                  description: "The number of the newest lines to read, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedFields"
          description: Detect the fields of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Detect the fields of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/detected_labels:
    get:
      description: >-
        It leaves out labels whose values are all numbers or UUIDs, except `cluster`,
        `namespace`, `instance` and `pod`.
      operationId: get_logs_loki_api_v1_detected_labels
      parameters:
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedLabels"
          description: Count the values of the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count the values of the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        It leaves out labels whose values are all numbers or UUIDs, except `cluster`,
        `namespace`, `instance` and `pod`.
      operationId: post_logs_loki_api_v1_detected_labels
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedLabels"
          description: Count the values of the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count the values of the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/drilldown-limits:
    get:
      operationId: get_logs_loki_api_v1_drilldown_limits
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDrilldownLimits"
          description: Get the limits for Logs Drilldown
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the limits for Logs Drilldown
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/follow:
    get:
      description: >-
        Without `position`, it returns the newest lines since `start`. Loki doesn't
        have this route.
      operationId: get_logs_loki_api_v1_follow
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: The `position` of the response before, from any node.
        in: query
        name: position
        required: false
        schema:
          type: string
      - description: "The maximum number of lines to begin with, up to 10,000. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiArrived"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the log lines that have arrived
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the log lines that have arrived
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        Without `position`, it returns the newest lines since `start`. Loki doesn't
        have this route.
      operationId: post_logs_loki_api_v1_follow
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                limit:
                  description: "The maximum number of lines to begin with, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                position:
                  description: The `position` of the response before, from any node.
                  type: string
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiArrived"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the log lines that have arrived
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the log lines that have arrived
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/format_query:
    get:
      operationId: get_logs_loki_api_v1_format_query
      parameters:
      - description: A query in LogQL.
        in: query
        name: query
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: string
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Format a LogQL query
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Format a LogQL query
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_format_query
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                query:
                  description: A query in LogQL.
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: string
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Format a LogQL query
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Format a LogQL query
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/index/stats:
    get:
      operationId: get_logs_loki_api_v1_index_stats
      parameters:
      - description: A stream selector without stages. `{}` selects all streams.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiIndexStats"
          description: Count log streams, lines and bytes
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count log streams, lines and bytes
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_index_stats
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A stream selector without stages. `{}` selects all streams.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiIndexStats"
          description: Count log streams, lines and bytes
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count log streams, lines and bytes
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/index/volume:
    get:
      operationId: get_logs_loki_api_v1_index_volume
      parameters:
      - description: A stream selector without stages. `{}` selects all streams.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
        in: query
        name: targetLabels
        required: false
        schema:
          type: string
      - description: With `labels`, group by the names of labels instead of their values.
        in: query
        name: aggregateBy
        required: false
        schema:
          enum:
          - series
          - labels
          type: string
      - description: "The maximum number of series. The largest are returned. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_index_volume
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                aggregateBy:
                  description: With `labels`, group by the names of labels instead of their values.
                  enum:
                  - series
                  - labels
                  type: string
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of series. The largest are returned. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A stream selector without stages. `{}` selects all streams.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                targetLabels:
                  description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/index/volume_range:
    get:
      operationId: get_logs_loki_api_v1_index_volume_range
      parameters:
      - description: A stream selector without stages. `{}` selects all streams.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
        in: query
        name: targetLabels
        required: false
        schema:
          type: string
      - description: With `labels`, group by the names of labels instead of their values.
        in: query
        name: aggregateBy
        required: false
        schema:
          enum:
          - series
          - labels
          type: string
      - description: "The maximum number of series. The largest are returned. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - description: "The time between samples. Default: a 250th of the range, in whole seconds."
        in: query
        name: step
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs in each step
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs in each step
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_index_volume_range
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                aggregateBy:
                  description: With `labels`, group by the names of labels instead of their values.
                  enum:
                  - series
                  - labels
                  type: string
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of series. The largest are returned. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A stream selector without stages. `{}` selects all streams.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                step:
                  description: "The time between samples. Default: a 250th of the range, in whole seconds."
                  type: string
                targetLabels:
                  description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs in each step
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs in each step
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/label:
    get:
      operationId: get_logs_loki_api_v1_label
      parameters:
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_label
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  "/logs/loki/api/v1/label/{name}/values":
    get:
      operationId: get_logs_loki_api_v1_label_name_values
      parameters:
      - description: The name of the label.
        in: path
        name: name
        required: true
        schema:
          type: string
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the values of a label of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a label of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_label_name_values
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                name:
                  description: The name of the label.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - name
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the values of a label of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a label of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/labels:
    get:
      operationId: get_logs_loki_api_v1_labels
      parameters:
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_labels
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/patterns:
    get:
      description: >-
        It reads all lines of the query, and returns the most frequent pattern first.
        `step` is rounded up to whole seconds.
      operationId: get_logs_loki_api_v1_patterns
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The maximum number of patterns, up to 5,000. Default: 1,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The time between samples. Default: a 250th of the range, in whole seconds."
        in: query
        name: step
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/LokiPattern"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Group log lines by their patterns
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Group log lines by their patterns
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        It reads all lines of the query, and returns the most frequent pattern first.
        `step` is rounded up to whole seconds.
      operationId: post_logs_loki_api_v1_patterns
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of patterns, up to 5,000. Default: 1,000."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                step:
                  description: "The time between samples. Default: a 250th of the range, in whole seconds."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/LokiPattern"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Group log lines by their patterns
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Group log lines by their patterns
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/push:
    post:
      operationId: post_logs_loki_api_v1_push
      parameters:
      - description: >-
          Store only the lines that equal no stored line in stream, time, text and
          metadata. It makes a resend harmless, and costs a read.
        in: query
        name: only_missing
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds a `PushRequest`, as protobuf in a snappy block or as JSON.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store log lines by Loki's push
      tags:
      - Log ingestion
      x-role: write@TENANT
  /logs/loki/api/v1/query:
    get:
      operationId: get_logs_loki_api_v1_query
      parameters:
      - description: A metric query in LogQL.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The time of the evaluation. Default: now."
        in: query
        name: time
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiSamples"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Compute samples from logs at one time
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Compute samples from logs at one time
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_query
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A metric query in LogQL.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                time:
                  description: "The time of the evaluation. Default: now."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiSamples"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Compute samples from logs at one time
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Compute samples from logs at one time
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/query_range:
    get:
      description: >-
        A log query excludes the end of the range. A metric query is evaluated at
        multiples of `step`.
      operationId: get_logs_loki_api_v1_query_range
      parameters:
      - description: A log query or a metric query in LogQL.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The maximum number of lines, up to 10,000. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The order of the lines. Default: `backward`, the newest first."
        in: query
        name: direction
        required: false
        schema:
          enum:
          - backward
          - forward
          type: string
      - description: >-
          The `nextCursor` of the page before. It needs the same `query`, `start`, `end`
          and `direction`.
        in: query
        name: cursor
        required: false
        schema:
          type: string
      - description: Skip the lines that are closer than this duration to the one before.
        in: query
        name: interval
        required: false
        schema:
          type: string
      - description: "The time between samples. Default: a 250th of the range, in whole seconds."
        in: query
        name: step
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    anyOf:
                    - $ref: "#/components/schemas/LokiSamples"
                    - $ref: "#/components/schemas/LokiLines"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Query logs over a time range
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Query logs over a time range
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        A log query excludes the end of the range. A metric query is evaluated at
        multiples of `step`.
      operationId: post_logs_loki_api_v1_query_range
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                cursor:
                  description: >-
                    The `nextCursor` of the page before. It needs the same `query`, `start`, `end`
                    and `direction`.
                  type: string
                direction:
                  description: "The order of the lines. Default: `backward`, the newest first."
                  enum:
                  - backward
                  - forward
                  type: string
                end:
                  description: "The end of the range. Default: now."
                  type: string
                interval:
                  description: Skip the lines that are closer than this duration to the one before.
                  type: string
                limit:
                  description: "The maximum number of lines, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query or a metric query in LogQL.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                step:
                  description: "The time between samples. Default: a 250th of the range, in whole seconds."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    anyOf:
                    - $ref: "#/components/schemas/LokiSamples"
                    - $ref: "#/components/schemas/LokiLines"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Query logs over a time range
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Query logs over a time range
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/rules:
    get:
      operationId: get_logs_loki_api_v1_rules
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get all LogQL rule groups
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  "/logs/loki/api/v1/rules/{namespace}":
    delete:
      operationId: delete_logs_loki_api_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete the LogQL rule groups of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_logs_loki_api_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds one rule group, or a rule file with `groups` that replaces the
          whole namespace.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set a LogQL rule group, or replace those of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set a LogQL rule group, or replace those of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
  "/logs/loki/api/v1/rules/{namespace}/{group}":
    delete:
      operationId: delete_logs_loki_api_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a LogQL rule group
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_logs_loki_api_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds the rule group.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  /logs/loki/api/v1/series:
    get:
      operationId: get_logs_loki_api_v1_series
      parameters:
      - description: "A stream selector. It may also be named `match`. Default: all streams."
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      additionalProperties:
                        type: string
                      type: object
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_logs_loki_api_v1_series
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                "match[]":
                  description: "A stream selector. It may also be named `match`. Default: all streams."
                  items:
                    type: string
                  type: array
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      additionalProperties:
                        type: string
                      type: object
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/loki/api/v1/status/buildinfo:
    get:
      operationId: get_logs_loki_api_v1_status_buildinfo
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/BuildInfo"
          description: Get the version of Loki's API
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the version of Loki's API
      tags:
      - "Logs: Loki's API"
      x-role: any
  /logs/loki/api/v1/tail:
    get:
      description: >-
        It sends the newest lines since `start`, and then each line that arrives. Each
        message has the form of the response.
      operationId: get_logs_loki_api_v1_tail
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The maximum number of lines to begin with, up to 10,000. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "101":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiTailMessage"
          description: Follow logs over a WebSocket
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Follow logs over a WebSocket
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /logs/otlp/v1/logs:
    post:
      operationId: post_logs_otlp_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
    put:
      operationId: put_logs_otlp_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
  /logs/prometheus/api/v1/alerts:
    get:
      operationId: get_logs_prometheus_api_v1_alerts
      parameters:
      - description: >-
          The maximum length of each list of alerts. Firing alerts come first, and
          `totals` counts all.
        in: query
        name: limit_alerts
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/RuleAlerts"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the pending and firing alerts of LogQL rules
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the pending and firing alerts of LogQL rules
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  /logs/prometheus/api/v1/rules:
    get:
      operationId: get_logs_prometheus_api_v1_rules
      parameters:
      - description: Return only alerting rules, or only recording rules.
        in: query
        name: type
        required: false
        schema:
          enum:
          - alert
          - record
          type: string
      - description: Return only rules with these names.
        in: query
        name: rule_name[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Return only groups with these names.
        in: query
        name: rule_group[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Return only groups in these namespaces.
        in: query
        name: file[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Return only rules whose labels match one of these selectors.
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Leave out the alerts of each rule.
        in: query
        name: exclude_alerts
        required: false
        schema:
          type: boolean
      - description: >-
          The maximum length of each list of alerts. Firing alerts come first, and
          `totals` counts all.
        in: query
        name: limit_alerts
        required: false
        schema:
          type: integer
      - description: The maximum number of groups in a response.
        in: query
        name: group_limit
        required: false
        schema:
          type: integer
      - description: The `groupNextToken` of the previous response. It needs `group_limit`.
        in: query
        name: group_next_token
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/RuleGroups"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List LogQL rules with their state
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List LogQL rules with their state
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  /logs/ready:
    get:
      description: >-
        A node is ready while it can write to every shard and read it linearizably.
        Otherwise it returns 503, with a line for each thing that it waits for. With
        `?exclude=quorum`, a node that has caught up once stays ready while shards have no
        quorum or no room.
      operationId: get_logs_ready
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds one line.
        "503":
          $ref: "#/components/responses/Text503"
      security: []
      summary: Check that the node can serve requests
      tags:
      - Health, metrics and the web UI
      x-role: none
  /logs/v1/logs:
    post:
      operationId: post_logs_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
    put:
      operationId: put_logs_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
  /loki/api/v1/delete:
    delete:
      operationId: delete_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds the reason.
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Refuse to cancel a deletion of log lines
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
    get:
      description: The list is empty when no node has bytes of the tenant's deleted lines.
      operationId: get_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/LokiErasure"
                type: array
          description: Check that deleted log lines are erased
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Check that deleted log lines are erased
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
    post:
      description: >-
        It hides the lines at once. If the cluster has a store, it makes a backup
        first. Lines that arrive later are stored. It returns 503 unless `enable_admin_api` is
        set.
      operationId: post_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest time of a line. Default: now."
                  type: string
                no_backup:
                  description: With `true`, no backup is made first.
                  type: boolean
                query:
                  description: A stream selector, with filters of the text and of structured metadata.
                  type: string
                start:
                  description: The earliest time of a line.
                  type: string
                timeout:
                  description: "The longest duration to wait. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              - start
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete log lines
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
    put:
      description: >-
        It hides the lines at once. If the cluster has a store, it makes a backup
        first. Lines that arrive later are stored. It returns 503 unless `enable_admin_api` is
        set.
      operationId: put_loki_api_v1_delete
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The latest time of a line. Default: now."
                  type: string
                no_backup:
                  description: With `true`, no backup is made first.
                  type: boolean
                query:
                  description: A stream selector, with filters of the text and of structured metadata.
                  type: string
                start:
                  description: The earliest time of a line.
                  type: string
                timeout:
                  description: "The longest duration to wait. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              - start
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete log lines
      tags:
      - "Logs: Loki's API"
      x-role: admin@TENANT
  "/loki/api/v1/detected_field/{name}/values":
    get:
      operationId: get_loki_api_v1_detected_field_name_values
      parameters:
      - description: The name of the field.
        in: path
        name: name
        required: true
        schema:
          type: string
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The number of the newest lines to read, up to 10,000. Default: 100."
        in: query
        name: line_limit
        required: false
        schema:
          type: integer
      - description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedValues"
          description: List the values of a field of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a field of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_detected_field_name_values
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
                  type: integer
                line_limit:
                  description: "The number of the newest lines to read, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                name:
                  description: The name of the field.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - name
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedValues"
          description: List the values of a field of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a field of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/detected_fields:
    get:
      description: Fields are structured metadata, and what `json` or else `logfmt` extracts.
      operationId: get_loki_api_v1_detected_fields
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The number of the newest lines to read, up to 10,000. Default: 100."
        in: query
        name: line_limit
        required: false
        schema:
          type: integer
      - description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedFields"
          description: Detect the fields of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Detect the fields of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: Fields are structured metadata, and what `json` or else `logfmt` extracts.
      operationId: post_loki_api_v1_detected_fields
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of results, up to 10,000. It may also be named `field_limit`. Default: 1,000."
                  type: integer
                line_limit:
                  description: "The number of the newest lines to read, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedFields"
          description: Detect the fields of log lines
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Detect the fields of log lines
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/detected_labels:
    get:
      description: >-
        It leaves out labels whose values are all numbers or UUIDs, except `cluster`,
        `namespace`, `instance` and `pod`.
      operationId: get_loki_api_v1_detected_labels
      parameters:
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedLabels"
          description: Count the values of the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count the values of the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        It leaves out labels whose values are all numbers or UUIDs, except `cluster`,
        `namespace`, `instance` and `pod`.
      operationId: post_loki_api_v1_detected_labels
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDetectedLabels"
          description: Count the values of the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count the values of the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/drilldown-limits:
    get:
      operationId: get_loki_api_v1_drilldown_limits
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiDrilldownLimits"
          description: Get the limits for Logs Drilldown
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the limits for Logs Drilldown
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/follow:
    get:
      description: >-
        Without `position`, it returns the newest lines since `start`. Loki doesn't
        have this route.
      operationId: get_loki_api_v1_follow
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: The `position` of the response before, from any node.
        in: query
        name: position
        required: false
        schema:
          type: string
      - description: "The maximum number of lines to begin with, up to 10,000. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiArrived"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the log lines that have arrived
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the log lines that have arrived
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        Without `position`, it returns the newest lines since `start`. Loki doesn't
        have this route.
      operationId: post_loki_api_v1_follow
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                limit:
                  description: "The maximum number of lines to begin with, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                position:
                  description: The `position` of the response before, from any node.
                  type: string
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiArrived"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the log lines that have arrived
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the log lines that have arrived
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/format_query:
    get:
      operationId: get_loki_api_v1_format_query
      parameters:
      - description: A query in LogQL.
        in: query
        name: query
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: string
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Format a LogQL query
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Format a LogQL query
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_format_query
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                query:
                  description: A query in LogQL.
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: string
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Format a LogQL query
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Format a LogQL query
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/index/stats:
    get:
      operationId: get_loki_api_v1_index_stats
      parameters:
      - description: A stream selector without stages. `{}` selects all streams.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiIndexStats"
          description: Count log streams, lines and bytes
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count log streams, lines and bytes
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_index_stats
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A stream selector without stages. `{}` selects all streams.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiIndexStats"
          description: Count log streams, lines and bytes
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Count log streams, lines and bytes
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/index/volume:
    get:
      operationId: get_loki_api_v1_index_volume
      parameters:
      - description: A stream selector without stages. `{}` selects all streams.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
        in: query
        name: targetLabels
        required: false
        schema:
          type: string
      - description: With `labels`, group by the names of labels instead of their values.
        in: query
        name: aggregateBy
        required: false
        schema:
          enum:
          - series
          - labels
          type: string
      - description: "The maximum number of series. The largest are returned. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_index_volume
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                aggregateBy:
                  description: With `labels`, group by the names of labels instead of their values.
                  enum:
                  - series
                  - labels
                  type: string
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of series. The largest are returned. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A stream selector without stages. `{}` selects all streams.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                targetLabels:
                  description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/index/volume_range:
    get:
      operationId: get_loki_api_v1_index_volume_range
      parameters:
      - description: A stream selector without stages. `{}` selects all streams.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
        in: query
        name: targetLabels
        required: false
        schema:
          type: string
      - description: With `labels`, group by the names of labels instead of their values.
        in: query
        name: aggregateBy
        required: false
        schema:
          enum:
          - series
          - labels
          type: string
      - description: "The maximum number of series. The largest are returned. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - description: "The time between samples. Default: a 250th of the range, in whole seconds."
        in: query
        name: step
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs in each step
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs in each step
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_index_volume_range
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                aggregateBy:
                  description: With `labels`, group by the names of labels instead of their values.
                  enum:
                  - series
                  - labels
                  type: string
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of series. The largest are returned. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A stream selector without stages. `{}` selects all streams.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                step:
                  description: "The time between samples. Default: a 250th of the range, in whole seconds."
                  type: string
                targetLabels:
                  description: "The labels to group by, with commas between them. Streams without them are left out. Default: those of the selector."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiVolumes"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Get the volume of logs in each step
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the volume of logs in each step
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/label:
    get:
      operationId: get_loki_api_v1_label
      parameters:
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_label
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  "/loki/api/v1/label/{name}/values":
    get:
      operationId: get_loki_api_v1_label_name_values
      parameters:
      - description: The name of the label.
        in: path
        name: name
        required: true
        schema:
          type: string
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the values of a label of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a label of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_label_name_values
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                name:
                  description: The name of the label.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - name
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the values of a label of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a label of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/labels:
    get:
      operationId: get_loki_api_v1_labels
      parameters:
      - description: "A stream selector. Default: all streams."
        in: query
        name: query
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_labels
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: "A stream selector. Default: all streams."
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      type: string
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List the labels of log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the labels of log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/patterns:
    get:
      description: >-
        It reads all lines of the query, and returns the most frequent pattern first.
        `step` is rounded up to whole seconds.
      operationId: get_loki_api_v1_patterns
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The maximum number of patterns, up to 5,000. Default: 1,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The time between samples. Default: a 250th of the range, in whole seconds."
        in: query
        name: step
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/LokiPattern"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Group log lines by their patterns
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Group log lines by their patterns
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        It reads all lines of the query, and returns the most frequent pattern first.
        `step` is rounded up to whole seconds.
      operationId: post_loki_api_v1_patterns
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                limit:
                  description: "The maximum number of patterns, up to 5,000. Default: 1,000."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                step:
                  description: "The time between samples. Default: a 250th of the range, in whole seconds."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      $ref: "#/components/schemas/LokiPattern"
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Group log lines by their patterns
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Group log lines by their patterns
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/push:
    post:
      operationId: post_loki_api_v1_push
      parameters:
      - description: >-
          Store only the lines that equal no stored line in stream, time, text and
          metadata. It makes a resend harmless, and costs a read.
        in: query
        name: only_missing
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds a `PushRequest`, as protobuf in a snappy block or as JSON.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store log lines by Loki's push
      tags:
      - Log ingestion
      x-role: write@TENANT
  /loki/api/v1/query:
    get:
      operationId: get_loki_api_v1_query
      parameters:
      - description: A metric query in LogQL.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The time of the evaluation. Default: now."
        in: query
        name: time
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiSamples"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Compute samples from logs at one time
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Compute samples from logs at one time
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_query
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A metric query in LogQL.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                time:
                  description: "The time of the evaluation. Default: now."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    $ref: "#/components/schemas/LokiSamples"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Compute samples from logs at one time
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Compute samples from logs at one time
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/query_range:
    get:
      description: >-
        A log query excludes the end of the range. A metric query is evaluated at
        multiples of `step`.
      operationId: get_loki_api_v1_query_range
      parameters:
      - description: A log query or a metric query in LogQL.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The maximum number of lines, up to 10,000. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The order of the lines. Default: `backward`, the newest first."
        in: query
        name: direction
        required: false
        schema:
          enum:
          - backward
          - forward
          type: string
      - description: >-
          The `nextCursor` of the page before. It needs the same `query`, `start`, `end`
          and `direction`.
        in: query
        name: cursor
        required: false
        schema:
          type: string
      - description: Skip the lines that are closer than this duration to the one before.
        in: query
        name: interval
        required: false
        schema:
          type: string
      - description: "The time between samples. Default: a 250th of the range, in whole seconds."
        in: query
        name: step
        required: false
        schema:
          type: string
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    anyOf:
                    - $ref: "#/components/schemas/LokiSamples"
                    - $ref: "#/components/schemas/LokiLines"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Query logs over a time range
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Query logs over a time range
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      description: >-
        A log query excludes the end of the range. A metric query is evaluated at
        multiples of `step`.
      operationId: post_loki_api_v1_query_range
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                cursor:
                  description: >-
                    The `nextCursor` of the page before. It needs the same `query`, `start`, `end`
                    and `direction`.
                  type: string
                direction:
                  description: "The order of the lines. Default: `backward`, the newest first."
                  enum:
                  - backward
                  - forward
                  type: string
                end:
                  description: "The end of the range. Default: now."
                  type: string
                interval:
                  description: Skip the lines that are closer than this duration to the one before.
                  type: string
                limit:
                  description: "The maximum number of lines, up to 10,000. Default: 100."
                  type: integer
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                query:
                  description: A log query or a metric query in LogQL.
                  type: string
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                step:
                  description: "The time between samples. Default: a 250th of the range, in whole seconds."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required:
              - query
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    anyOf:
                    - $ref: "#/components/schemas/LokiSamples"
                    - $ref: "#/components/schemas/LokiLines"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Query logs over a time range
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Query logs over a time range
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/rules:
    get:
      operationId: get_loki_api_v1_rules
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get all LogQL rule groups
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  "/loki/api/v1/rules/{namespace}":
    delete:
      operationId: delete_loki_api_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete the LogQL rule groups of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_loki_api_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the LogQL rule groups of a namespace
      tags:
      - Rules in LogQL
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds one rule group, or a rule file with `groups` that replaces the
          whole namespace.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set a LogQL rule group, or replace those of a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set a LogQL rule group, or replace those of a namespace
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
  "/loki/api/v1/rules/{namespace}/{group}":
    delete:
      operationId: delete_loki_api_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a LogQL rule group
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: rules@TENANT
    get:
      operationId: get_loki_api_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds the rule group.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a LogQL rule group
      tags:
      - Rules in LogQL
      x-role: read@TENANT
  /loki/api/v1/series:
    get:
      operationId: get_loki_api_v1_series
      parameters:
      - description: "A stream selector. It may also be named `match`. Default: all streams."
        in: query
        name: match[]
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      additionalProperties:
                        type: string
                      type: object
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
    post:
      operationId: post_loki_api_v1_series
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                end:
                  description: "The end of the range. Default: now."
                  type: string
                "match[]":
                  description: "A stream selector. It may also be named `match`. Default: all streams."
                  items:
                    type: string
                  type: array
                max_staleness:
                  description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
                  type: string
                partial_response:
                  description: >-
                    Leave out the shards that can't be read and name them in `warnings`, instead of
                    failing. Reads of traces and logs refuse it.
                  type: boolean
                read:
                  description: "The read level: how fresh the data must be. The configuration sets the default."
                  enum:
                  - linearizable
                  - bounded
                  - local
                  type: string
                since:
                  description: "The length of a range without `start`. Default: `1h`."
                  type: string
                start:
                  description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
                  type: string
                timeout:
                  description: "The longest duration of the request. Default and maximum: `read.timeout`."
                  type: string
              required: []
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    items:
                      additionalProperties:
                        type: string
                      type: object
                    type: array
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: List log streams
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "413":
          $ref: "#/components/responses/Text413"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List log streams
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /loki/api/v1/status/buildinfo:
    get:
      operationId: get_loki_api_v1_status_buildinfo
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/BuildInfo"
          description: Get the version of Loki's API
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the version of Loki's API
      tags:
      - "Logs: Loki's API"
      x-role: any
  /loki/api/v1/tail:
    get:
      description: >-
        It sends the newest lines since `start`, and then each line that arrives. Each
        message has the form of the response.
      operationId: get_loki_api_v1_tail
      parameters:
      - description: A log query.
        in: query
        name: query
        required: true
        schema:
          type: string
      - description: "The maximum number of lines to begin with, up to 10,000. Default: 100."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The start of the range. Default: `since` before its end, or before now if that is earlier."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "101":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/LokiTailMessage"
          description: Follow logs over a WebSocket
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Follow logs over a WebSocket
      tags:
      - "Logs: Loki's API"
      x-role: read@TENANT
  /mcp:
    post:
      description: >-
        A notification gets 202. The [tools and their bounds](mcp.md) have a page of
        their own.
      operationId: post_mcp
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
        description: The body holds a request or a notification of JSON-RPC 2.0.
        required: true
      responses:
        "200":
          content:
            application/json: {}
          description: The body holds a response of JSON-RPC 2.0.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Protocol401"
        "403":
          $ref: "#/components/responses/Protocol403"
        "404":
          $ref: "#/components/responses/Protocol404"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Call a tool of the Model Context Protocol
      tags:
      - Assistants
      x-role: read@TENANT
  /metrics:
    get:
      operationId: get_metrics
      responses:
        "200":
          content:
            application/openmetrics-text: {}
            text/plain: {}
          description: The body holds the exposition format that `Accept` prefers.
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the node's own metrics
      tags:
      - Health, metrics and the web UI
      x-role: read@*
  "/metrics/job/{key}":
    delete:
      operationId: delete_metrics_job_key
      parameters:
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a group of metrics
      tags:
      - Pushgateway
      x-role: write@TENANT
    post:
      description: "`PUT` replaces the whole group. `POST` replaces only the metrics with the same names."
      operationId: post_metrics_job_key
      parameters:
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The duration after which the group expires. Default: `pushgateway.ttl`."
        in: query
        name: ttl
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/openmetrics-text: {}
          application/vnd.google.protobuf: {}
          text/plain: {}
        description: The body holds metrics without timestamps.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Push a group of metrics
      tags:
      - Pushgateway
      x-role: write@TENANT
    put:
      description: "`PUT` replaces the whole group. `POST` replaces only the metrics with the same names."
      operationId: put_metrics_job_key
      parameters:
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The duration after which the group expires. Default: `pushgateway.ttl`."
        in: query
        name: ttl
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/openmetrics-text: {}
          application/vnd.google.protobuf: {}
          text/plain: {}
        description: The body holds metrics without timestamps.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Push a group of metrics
      tags:
      - Pushgateway
      x-role: write@TENANT
  "/metrics/job@base64/{key}":
    delete:
      operationId: delete_metrics_job_base64_key
      parameters:
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "202":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a group of metrics
      tags:
      - Pushgateway
      x-role: write@TENANT
    post:
      description: "`PUT` replaces the whole group. `POST` replaces only the metrics with the same names."
      operationId: post_metrics_job_base64_key
      parameters:
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The duration after which the group expires. Default: `pushgateway.ttl`."
        in: query
        name: ttl
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/openmetrics-text: {}
          application/vnd.google.protobuf: {}
          text/plain: {}
        description: The body holds metrics without timestamps.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Push a group of metrics
      tags:
      - Pushgateway
      x-role: write@TENANT
    put:
      description: "`PUT` replaces the whole group. `POST` replaces only the metrics with the same names."
      operationId: put_metrics_job_base64_key
      parameters:
      - description: >-
          The job, followed by any pairs `/NAME/VALUE`. After `job@base64` or
          `NAME@base64`, the value is in base64url.
        in: path
        name: key
        required: true
        schema:
          type: string
      - description: "The duration after which the group expires. Default: `pushgateway.ttl`."
        in: query
        name: ttl
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/openmetrics-text: {}
          application/vnd.google.protobuf: {}
          text/plain: {}
        description: The body holds metrics without timestamps.
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Text413"
        "415":
          $ref: "#/components/responses/Text415"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Push a group of metrics
      tags:
      - Pushgateway
      x-role: write@TENANT
  /mimir/alertmanager/api/v2/alerts:
    get:
      description: >-
        The field `deliveries` is Quorate's own. It shows the state of each
        notification.
      operationId: get_mimir_alertmanager_api_v2_alerts
      parameters:
      - description: A label matcher, such as `severity="page"`. All must match.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out alerts that are neither silenced nor inhibited."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silenced alerts."
        in: query
        name: silenced
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out inhibited alerts."
        in: query
        name: inhibited
        required: false
        schema:
          type: boolean
      - description: "Has no effect: an alert is routed as soon as it is accepted."
        in: query
        name: unprocessed
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/RoutedAlert"
                type: array
          description: List routed alerts
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List routed alerts
      tags:
      - Alertmanager
      x-role: read@TENANT
    post:
      description: If some alerts are invalid, the status is 400 and the valid ones are accepted.
      operationId: post_mimir_alertmanager_api_v2_alerts
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json:
            schema:
              items:
                $ref: "#/components/schemas/PostedAlert"
              type: array
        description: Send alerts
        required: true
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/JsonString413"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Send alerts
      tags:
      - Alertmanager
      x-role: write@TENANT
  /mimir/alertmanager/api/v2/alerts/groups:
    get:
      operationId: get_mimir_alertmanager_api_v2_alerts_groups
      parameters:
      - description: A label matcher, such as `severity="page"`. All must match.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: The name of a receiver, or a regular expression for it.
        in: query
        name: receiver
        required: false
        schema:
          type: string
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out alerts that are neither silenced nor inhibited."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silenced alerts."
        in: query
        name: silenced
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out inhibited alerts."
        in: query
        name: inhibited
        required: false
        schema:
          type: boolean
      - description: "Has no effect: an alert is routed as soon as it is accepted."
        in: query
        name: unprocessed
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out groups that a time interval mutes."
        in: query
        name: muted
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/AlertGroup"
                type: array
          description: List alerts by notification group
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List alerts by notification group
      tags:
      - Alertmanager
      x-role: read@TENANT
  /mimir/alertmanager/api/v2/receivers:
    get:
      operationId: get_mimir_alertmanager_api_v2_receivers
      parameters:
      - description: A matcher for the labels of receivers, which include `name`.
        in: query
        name: receiver_matchers
        required: false
        schema:
          items:
            type: string
          type: array
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/Receiver"
                type: array
          description: List receivers
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List receivers
      tags:
      - Alertmanager
      x-role: read@TENANT
  "/mimir/alertmanager/api/v2/silence/{id}":
    delete:
      operationId: delete_mimir_alertmanager_api_v2_silence_id
      parameters:
      - description: The id of the silence.
        in: path
        name: id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          description: There is no body.
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Expire a silence
      tags:
      - Silences
      x-role: rules@TENANT
    get:
      operationId: get_mimir_alertmanager_api_v2_silence_id
      parameters:
      - description: The id of the silence.
        in: path
        name: id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/Silence"
          description: Get a silence
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a silence
      tags:
      - Silences
      x-role: read@TENANT
  /mimir/alertmanager/api/v2/silences:
    get:
      operationId: get_mimir_alertmanager_api_v2_silences
      parameters:
      - description: Return only silences that have exactly this matcher.
        in: query
        name: filter
        required: false
        schema:
          items:
            type: string
          type: array
      - description: "`false` leaves out active silences."
        in: query
        name: active
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out silences that have not started."
        in: query
        name: pending
        required: false
        schema:
          type: boolean
      - description: "`false` leaves out expired silences."
        in: query
        name: expired
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                items:
                  $ref: "#/components/schemas/Silence"
                type: array
          description: List silences
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List silences
      tags:
      - Silences
      x-role: read@TENANT
    post:
      description: With `id`, the request updates that silence.
      operationId: post_mimir_alertmanager_api_v2_silences
      parameters:
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/json:
            schema:
              $ref: "#/components/schemas/PostedSilence"
        description: Create or update a silence
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  silenceID:
                    type: string
                required:
                - silenceID
                type: object
          description: Create or update a silence
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/JsonString404"
        "412":
          $ref: "#/components/responses/JsonString412"
        "413":
          $ref: "#/components/responses/JsonString413"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Create or update a silence
      tags:
      - Silences
      x-role: rules@TENANT
  /mimir/alertmanager/api/v2/status:
    get:
      description: "`config.original` is the notification configuration with its secrets masked. It includes the AlertmanagerConfigs of Kubernetes, which `config.fragments` also lists on their own."
      operationId: get_mimir_alertmanager_api_v2_status
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/AlertmanagerStatus"
          description: Get the Alertmanager status
        "400":
          $ref: "#/components/responses/JsonString400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/JsonString503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the Alertmanager status
      tags:
      - Alertmanager
      x-role: read@TENANT
  /mimir/api/v1/alerts:
    delete:
      operationId: delete_mimir_api_v1_alerts
      parameters:
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete the notification configuration
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete the notification configuration
      tags:
      - Notification configuration
      x-role: rules@TENANT
    get:
      description: Secrets read `<secret>`.
      operationId: get_mimir_api_v1_alerts
      parameters:
      - description: "With `named`, each secret of a receiver reads `<secret>#ID`. Such a mask keeps its secret when receivers are renamed or integrations are moved, and is refused once that secret may have been replaced. Default: `plain`, with which a receiver gets the secrets that are stored under its name."
        in: query
        name: masks
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: >-
            The body holds the configuration as a string in `alertmanager_config`, and
            templates by name in `template_files`.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the notification configuration
      tags:
      - Notification configuration
      x-role: rules@TENANT
    post:
      description: "`warnings` names the keys that have no effect. A key that names a file of the nodes needs `admin@*`. `<secret>` keeps the stored secret, unless the place that it is sent to has changed."
      operationId: post_mimir_api_v1_alerts
      parameters:
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds the configuration as a string in `alertmanager_config`, and
          templates by name in `template_files`.
        required: true
      responses:
        "201":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set the notification configuration
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set the notification configuration
      tags:
      - Notification configuration
      x-role: rules@TENANT
  /mimir/api/v1/status/buildinfo:
    get:
      operationId: get_mimir_api_v1_status_buildinfo
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  data:
                    additionalProperties: {}
                    type: object
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Tell Grafana that the configuration can be edited
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Tell Grafana that the configuration can be edited
      tags:
      - Notification configuration
      x-role: any
  /opentelemetry/v1/logs:
    post:
      operationId: post_opentelemetry_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
    put:
      operationId: put_opentelemetry_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
  /opentelemetry/v1/metrics:
    post:
      operationId: post_opentelemetry_v1_metrics
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportMetricsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportMetricsServiceResponse`, with refused points in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry metrics
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_opentelemetry_v1_metrics
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportMetricsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportMetricsServiceResponse`, with refused points in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry metrics
      tags:
      - Other write protocols
      x-role: write@TENANT
  /opentelemetry/v1/traces:
    post:
      operationId: post_opentelemetry_v1_traces
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportTraceServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportTraceServiceResponse`, with rejected spans in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry spans
      tags:
      - Span ingestion
      x-role: write@TENANT
    put:
      operationId: put_opentelemetry_v1_traces
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportTraceServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportTraceServiceResponse`, with rejected spans in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry spans
      tags:
      - Span ingestion
      x-role: write@TENANT
  /otlp/v1/logs:
    post:
      operationId: post_otlp_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
    put:
      operationId: put_otlp_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
  /ping:
    get:
      operationId: get_ping
      responses:
        "204":
          description: There is no body.
      security: []
      summary: Respond to an InfluxDB ping
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: none
  /prometheus/config/v1/rules:
    get:
      operationId: get_prometheus_config_v1_rules
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get all rule groups
      tags:
      - Rule configuration
      x-role: read@TENANT
  "/prometheus/config/v1/rules/{namespace}":
    delete:
      operationId: delete_prometheus_config_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a namespace
      tags:
      - Rule configuration
      x-role: rules@TENANT
    get:
      operationId: get_prometheus_config_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds a list of rule groups for each namespace.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the rule groups of a namespace
      tags:
      - Rule configuration
      x-role: read@TENANT
    post:
      operationId: post_prometheus_config_v1_rules_namespace
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      requestBody:
        content:
          application/yaml: {}
        description: >-
          The body holds one rule group, or a rule file with `groups` that replaces the
          whole namespace.
        required: true
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Set a rule group, or replace a namespace
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "412":
          $ref: "#/components/responses/Json412"
        "413":
          $ref: "#/components/responses/Json413"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Set a rule group, or replace a namespace
      tags:
      - Rule configuration
      x-role: rules@TENANT
  "/prometheus/config/v1/rules/{namespace}/{group}":
    delete:
      operationId: delete_prometheus_config_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      - $ref: "#/components/parameters/If-Match"
      - $ref: "#/components/parameters/If-None-Match"
      responses:
        "202":
          content:
            application/json:
              schema:
                properties:
                  data:
                    type: "null"
                  infos:
                    items:
                      type: string
                    type: array
                  status:
                    enum:
                    - success
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                required:
                - status
                - data
                type: object
          description: Delete a rule group
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "412":
          $ref: "#/components/responses/Json412"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Delete a rule group
      tags:
      - Rule configuration
      x-role: rules@TENANT
    get:
      operationId: get_prometheus_config_v1_rules_namespace_group
      parameters:
      - description: The namespace, which takes the place of a rule file.
        in: path
        name: namespace
        required: true
        schema:
          type: string
      - description: The name of the rule group.
        in: path
        name: group
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/yaml: {}
          description: The body holds the rule group.
          headers:
            ETag:
              description: The revision, for `If-Match`.
              schema:
                type: string
        "400":
          $ref: "#/components/responses/Json400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Json404"
        "503":
          $ref: "#/components/responses/Json503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a rule group
      tags:
      - Rule configuration
      x-role: read@TENANT
  /query:
    get:
      description: Any other statement is an error. Without `q`, a browser gets the web UI.
      operationId: get_query
      parameters:
      - description: At most 20 statements, separated by semicolons.
        in: query
        name: q
        required: true
        schema:
          type: string
      - description: A database that `SHOW DATABASES` lists.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  results:
                    items:
                      additionalProperties: {}
                      type: object
                    type: array
                required:
                - results
                type: object
          description: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
    post:
      description: Any other statement is an error. Without `q`, a browser gets the web UI.
      operationId: post_query
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-www-form-urlencoded:
            schema:
              properties:
                db:
                  description: A database that `SHOW DATABASES` lists.
                  type: string
                q:
                  description: At most 20 statements, separated by semicolons.
                  type: string
              required:
              - q
              type: object
        description: Each of these parameters may be in the query string instead.
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  results:
                    items:
                      additionalProperties: {}
                      type: object
                    type: array
                required:
                - results
                type: object
          description: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Respond to `SHOW DATABASES` and `CREATE` in InfluxQL
      tags:
      - Probes of InfluxDB and Datadog clients
      x-role: write@TENANT
  /ready:
    get:
      description: >-
        A node is ready while it can write to every shard and read it linearizably.
        Otherwise it returns 503, with a line for each thing that it waits for. With
        `?exclude=quorum`, a node that has caught up once stays ready while shards have no
        quorum or no room.
      operationId: get_ready
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds one line.
        "503":
          $ref: "#/components/responses/Text503"
      security: []
      summary: Check that the node can serve requests
      tags:
      - Health, metrics and the web UI
      x-role: none
  /sign-in:
    get:
      operationId: get_sign_in
      parameters:
      - description: "The path below `alerting.external_url` at which the sign-in ends. Default: `/`."
        in: query
        name: return
        required: false
        schema:
          type: string
      - description: "`true` has the provider ask for the account, although it remembers one."
        in: query
        name: another_account
        required: false
        schema:
          type: boolean
      responses:
        "303":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "404":
          $ref: "#/components/responses/Protocol404"
      security: []
      summary: Send a browser to the identity provider
      tags:
      - Sign-in
      x-role: none
  /sign-in/callback:
    get:
      description: >-
        The identity provider sends the browser here, and any node can respond. An
        error is a page for people.
      operationId: get_sign_in_callback
      responses:
        "303":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Protocol404"
      security: []
      summary: Finish a sign-in, and set the cookie of its session
      tags:
      - Sign-in
      x-role: none
  /tempo/api/echo:
    get:
      operationId: get_tempo_api_echo
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            text/plain: {}
          description: The body holds the word `echo`.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Test a Tempo data source
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  /tempo/api/metrics/query:
    get:
      operationId: get_tempo_api_metrics_query
      parameters:
      - description: >-
          A TraceQL query with a metrics function. The parameter may also be named
          `query`.
        in: query
        name: q
        required: true
        schema:
          type: string
      - description: "The start of the range, in Unix seconds or nanoseconds, or in RFC 3339. Default: `since` before its end."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default and maximum: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TempoInstantSeriesResponse"
          description: Compute one value for each series from spans
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Compute one value for each series from spans
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  /tempo/api/metrics/query_range:
    get:
      description: "[TraceQL](traceql.md#metrics) describes the functions and the steps."
      operationId: get_tempo_api_metrics_query_range
      parameters:
      - description: >-
          A TraceQL query with a metrics function. The parameter may also be named
          `query`.
        in: query
        name: q
        required: true
        schema:
          type: string
      - description: "The start of the range, in Unix seconds or nanoseconds, or in RFC 3339. Default: `since` before its end."
        in: query
        name: start
        required: false
        schema:
          type: string
      - description: "The end of the range. Default and maximum: now."
        in: query
        name: end
        required: false
        schema:
          type: string
      - description: "The length of a range without `start`. Default: `1h`."
        in: query
        name: since
        required: false
        schema:
          type: string
      - description: "The time that each sample covers, as a duration or in seconds. Default: about a 240th of the range."
        in: query
        name: step
        required: false
        schema:
          type: string
      - description: "The maximum number of exemplars. Default and maximum: 100."
        in: query
        name: exemplars
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/TempoRangeSeriesResponse"
          description: Compute time series from spans
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Compute time series from spans
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  /tempo/api/metrics/summary:
    get:
      operationId: get_tempo_api_metrics_summary
      parameters:
      - $ref: "#/components/parameters/tenant"
      responses:
        "400":
          content:
            text/plain: {}
          description: The body holds the route to use instead.
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Refuse Tempo's former summary of metrics
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  /tempo/api/search:
    get:
      description: >-
        It returns the newest traces that match. An incomplete search that has found
        none fails with 503.
      operationId: get_tempo_api_search
      parameters:
      - description: A TraceQL query. It excludes `tags`, `minDuration` and `maxDuration`.
        in: query
        name: q
        required: false
        schema:
          type: string
      - description: "The attributes of one span, in logfmt: `service.name=shop name=\"GET /\"`."
        in: query
        name: tags
        required: false
        schema:
          type: string
      - description: The shortest duration of the trace, such as `1.5s`.
        in: query
        name: minDuration
        required: false
        schema:
          type: string
      - description: The longest duration of the trace.
        in: query
        name: maxDuration
        required: false
        schema:
          type: string
      - description: "The maximum number of traces, up to 2,000. Default: 20."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The maximum number of spans of each span set, up to 100. Default: 3."
        in: query
        name: spss
        required: false
        schema:
          type: integer
      - description: "The earliest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: integer
      - description: "The latest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  metrics:
                    additionalProperties:
                      type: integer
                    type: object
                  traces:
                    items:
                      $ref: "#/components/schemas/TempoTrace"
                    type: array
                required:
                - traces
                - metrics
                type: object
          description: Search for traces with TraceQL
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Search for traces with TraceQL
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  "/tempo/api/search/tag/{tag}/values":
    get:
      operationId: get_tempo_api_search_tag_tag_values
      parameters:
      - description: The key of an attribute of any scope, or an intrinsic field.
        in: path
        name: tag
        required: true
        schema:
          type: string
      - description: >-
          TraceQL that narrows the spans down. Unfinished comparisons, or else all of an
          invalid query, are ignored with a warning.
        in: query
        name: q
        required: false
        schema:
          type: string
      - description: "The maximum number of results. Default: all, up to 10,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The earliest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: integer
      - description: "The latest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  metrics:
                    additionalProperties:
                      type: integer
                    type: object
                  tagValues:
                    items:
                      type: string
                    type: array
                required:
                - tagValues
                - metrics
                type: object
          description: List the values of a tag
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the values of a tag
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  /tempo/api/search/tags:
    get:
      operationId: get_tempo_api_search_tags
      parameters:
      - description: List only the tags of this scope.
        in: query
        name: scope
        required: false
        schema:
          enum:
          - resource
          - span
          - event
          - link
          - instrumentation
          - intrinsic
          type: string
      - description: >-
          TraceQL that narrows the spans down. Unfinished comparisons, or else all of an
          invalid query, are ignored with a warning.
        in: query
        name: q
        required: false
        schema:
          type: string
      - description: "The maximum number of results. Default: all, up to 10,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The earliest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: integer
      - description: "The latest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  metrics:
                    additionalProperties:
                      type: integer
                    type: object
                  tagNames:
                    items:
                      type: string
                    type: array
                required:
                - tagNames
                - metrics
                type: object
          description: List the tags of spans
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the tags of spans
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  /tempo/api/status/buildinfo:
    get:
      operationId: get_tempo_api_status_buildinfo
      responses:
        "200":
          content:
            application/json:
              schema:
                $ref: "#/components/schemas/BuildInfo"
          description: Get the version of Tempo's API
        "401":
          $ref: "#/components/responses/Json401"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get the version of Tempo's API
      tags:
      - "Traces: Tempo's API"
      x-role: any
  "/tempo/api/traces/{trace_id}":
    get:
      description: In JSON, the spans are in the field `batches`.
      operationId: get_tempo_api_traces_trace_id
      parameters:
      - description: Up to 32 hexadecimal digits.
        in: path
        name: trace_id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json: {}
            application/protobuf: {}
          description: The body holds the spans in OTLP, as protobuf if `Accept` names it.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "404":
          $ref: "#/components/responses/Text404"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a trace from Tempo's first API
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  "/tempo/api/v2/search/tag/{tag}/values":
    get:
      operationId: get_tempo_api_v2_search_tag_tag_values
      parameters:
      - description: A field of TraceQL, such as `resource.service.name` or `kind`.
        in: path
        name: tag
        required: true
        schema:
          type: string
      - description: >-
          TraceQL that narrows the spans down. Unfinished comparisons, or else all of an
          invalid query, are ignored with a warning.
        in: query
        name: q
        required: false
        schema:
          type: string
      - description: "The maximum number of results. Default: all, up to 10,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The earliest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: integer
      - description: "The latest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  metrics:
                    additionalProperties:
                      type: integer
                    type: object
                  tagValues:
                    items:
                      properties:
                        type:
                          type: string
                        value:
                          type: string
                      required:
                      - type
                      - value
                      type: object
                    type: array
                required:
                - tagValues
                - metrics
                type: object
          description: List the typed values of a tag
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the typed values of a tag
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  /tempo/api/v2/search/tags:
    get:
      operationId: get_tempo_api_v2_search_tags
      parameters:
      - description: List only the tags of this scope.
        in: query
        name: scope
        required: false
        schema:
          enum:
          - resource
          - span
          - event
          - link
          - instrumentation
          - intrinsic
          type: string
      - description: >-
          TraceQL that narrows the spans down. Unfinished comparisons, or else all of an
          invalid query, are ignored with a warning.
        in: query
        name: q
        required: false
        schema:
          type: string
      - description: "The maximum number of results. Default: all, up to 10,000."
        in: query
        name: limit
        required: false
        schema:
          type: integer
      - description: "The earliest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: start
        required: false
        schema:
          type: integer
      - description: "The latest start of a span, in Unix seconds. Default: no bound."
        in: query
        name: end
        required: false
        schema:
          type: integer
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  metrics:
                    additionalProperties:
                      type: integer
                    type: object
                  scopes:
                    items:
                      properties:
                        name:
                          type: string
                        tags:
                          items:
                            type: string
                          type: array
                      required:
                      - name
                      - tags
                      type: object
                    type: array
                required:
                - scopes
                - metrics
                type: object
          description: List the tags of spans by scope
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: List the tags of spans by scope
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  "/tempo/api/v2/traces/{trace_id}":
    get:
      description: >-
        The spans are in the field `trace`, which is empty for an unknown id. If spans
        are left out, `status` is `PARTIAL` and `message` says how many.
      operationId: get_tempo_api_v2_traces_trace_id
      parameters:
      - description: Up to 32 hexadecimal digits.
        in: path
        name: trace_id
        required: true
        schema:
          type: string
      - $ref: "#/components/parameters/timeout"
      - $ref: "#/components/parameters/read"
      - $ref: "#/components/parameters/max_staleness"
      - $ref: "#/components/parameters/partial_response"
      - $ref: "#/components/parameters/tenant"
      responses:
        "200":
          content:
            application/json: {}
            application/protobuf: {}
          description: The body holds the spans in OTLP, as protobuf if `Accept` names it.
        "400":
          $ref: "#/components/responses/Text400"
        "401":
          $ref: "#/components/responses/Json401"
        "403":
          $ref: "#/components/responses/Json403"
        "422":
          $ref: "#/components/responses/Text422"
        "503":
          $ref: "#/components/responses/Text503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      summary: Get a trace from Tempo's API
      tags:
      - "Traces: Tempo's API"
      x-role: read@TENANT
  "/tenants/{tenant}":
    get:
      description: Links in the notifications of a tenant begin with this path.
      operationId: get_tenants_tenant
      parameters:
      - description: The tenant to select in the web UI.
        in: path
        name: tenant
        required: true
        schema:
          type: string
      responses:
        "302":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Json400"
      security: []
      summary: Redirect to the web UI of a tenant
      tags:
      - Health, metrics and the web UI
      x-role: none
  "/tenants/{tenant}/{view}":
    get:
      operationId: get_tenants_tenant_view
      parameters:
      - description: The tenant to select in the web UI.
        in: path
        name: tenant
        required: true
        schema:
          type: string
      - description: A view of the web UI, such as `alerts`.
        in: path
        name: view
        required: true
        schema:
          type: string
      responses:
        "302":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Json400"
        "404":
          $ref: "#/components/responses/Json404"
      security: []
      summary: Redirect to a view of the web UI of a tenant
      tags:
      - Health, metrics and the web UI
      x-role: none
  /v1/logs:
    post:
      operationId: post_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
    put:
      operationId: put_v1_logs
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportLogsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportLogsServiceResponse`, with a warning in
            `partial_success` if lines were truncated.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry log records
      tags:
      - Log ingestion
      x-role: write@TENANT
  /v1/metrics:
    post:
      operationId: post_v1_metrics
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportMetricsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportMetricsServiceResponse`, with refused points in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry metrics
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_v1_metrics
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportMetricsServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportMetricsServiceResponse`, with refused points in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry metrics
      tags:
      - Other write protocols
      x-role: write@TENANT
  /v1/traces:
    post:
      operationId: post_v1_traces
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportTraceServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportTraceServiceResponse`, with rejected spans in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry spans
      tags:
      - Span ingestion
      x-role: write@TENANT
    put:
      operationId: put_v1_traces
      parameters:
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/json: {}
          application/x-protobuf: {}
        description: The body holds an `ExportTraceServiceRequest`.
        required: true
      responses:
        "200":
          content:
            application/json: {}
            application/x-protobuf: {}
          description: >-
            The body holds an `ExportTraceServiceResponse`, with rejected spans in
            `partial_success`.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store OpenTelemetry spans
      tags:
      - Span ingestion
      x-role: write@TENANT
  /write:
    post:
      operationId: post_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 1
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_write
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: "The unit of timestamps: `ns`, `us`, `ms`, `s`, `m`, `h` or `auto`, the default."
        in: query
        name: precision
        required: false
        schema:
          type: string
      - description: The value of the label `db`.
        in: query
        name: db
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          text/plain: {}
        description: The body holds InfluxDB's line protocol.
        required: true
      responses:
        "204":
          description: There is no body.
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store lines as InfluxDB 1
      tags:
      - Other write protocols
      x-role: write@TENANT
  /zabbixconnector/api/v1/history:
    post:
      operationId: post_zabbixconnector_api_v1_history
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: Add a label `group_NAME` with this value for each host group.
        in: query
        name: groups
        required: false
        schema:
          type: string
      - description: The value of tags that have none.
        in: query
        name: empty_tags
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-ndjson: {}
        description: The body holds an item value on each line.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  response:
                    type: string
                required:
                - response
                type: object
          description: Store the item values of a Zabbix connector
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store the item values of a Zabbix connector
      tags:
      - Other write protocols
      x-role: write@TENANT
    put:
      operationId: put_zabbixconnector_api_v1_history
      parameters:
      - description: A label to add to every series, as `NAME=VALUE`.
        in: query
        name: extra_label
        required: false
        schema:
          items:
            type: string
          type: array
      - description: Accept samples that are older than the newest sample of their series.
        in: query
        name: backfill
        required: false
        schema:
          type: boolean
      - description: Add a label `group_NAME` with this value for each host group.
        in: query
        name: groups
        required: false
        schema:
          type: string
      - description: The value of tags that have none.
        in: query
        name: empty_tags
        required: false
        schema:
          type: string
      - $ref: "#/components/parameters/tenant"
      requestBody:
        content:
          application/x-ndjson: {}
        description: The body holds an item value on each line.
        required: true
      responses:
        "200":
          content:
            application/json:
              schema:
                properties:
                  response:
                    type: string
                required:
                - response
                type: object
          description: Store the item values of a Zabbix connector
        "400":
          $ref: "#/components/responses/Protocol400"
        "401":
          $ref: "#/components/responses/Text401"
        "403":
          $ref: "#/components/responses/Text403"
        "413":
          $ref: "#/components/responses/Protocol413"
        "415":
          $ref: "#/components/responses/Protocol415"
        "503":
          $ref: "#/components/responses/Protocol503"
      security:
      - bearer: []
      - basic: []
      - certificate: []
      - datadog: []
      summary: Store the item values of a Zabbix connector
      tags:
      - Other write protocols
      x-role: write@TENANT
components:
  parameters:
    If-Match:
      description: The `ETag` that the stored object must have, or `*` if it only has to exist.
      in: header
      name: If-Match
      schema:
        type: string
    If-None-Match:
      description: "`*` if the object must not exist, or an `ETag` that it must not have."
      in: header
      name: If-None-Match
      schema:
        type: string
    max_staleness:
      description: The duration that a `bounded` read may lag behind. It implies `read=bounded`.
      in: query
      name: max_staleness
      required: false
      schema:
        type: string
    partial_response:
      description: >-
        Leave out the shards that can't be read and name them in `warnings`, instead of
        failing. Reads of traces and logs refuse it.
      in: query
      name: partial_response
      required: false
      schema:
        type: boolean
    read:
      description: "The read level: how fresh the data must be. The configuration sets the default."
      in: query
      name: read
      required: false
      schema:
        enum:
        - linearizable
        - bounded
        - local
        type: string
    tenant:
      description: "The tenant. Default: the only tenant of the credential, or else `default`."
      in: header
      name: X-Scope-OrgID
      schema:
        type: string
    timeout:
      description: "The longest duration of the request. Default and maximum: `read.timeout`."
      in: query
      name: timeout
      required: false
      schema:
        type: string
  responses:
    Json400:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: A parameter or the body is invalid, or some samples were refused for good.
    Json401:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: The request has no valid credential.
    Json403:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: The credential lacks the role.
    Json404:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: The object does not exist.
    Json409:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: The object is not at the revision that the request expects.
    Json412:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: "`If-Match` or `If-None-Match` does not hold."
    Json413:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: The body exceeds a limit.
    Json422:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: The query is valid, but it can't be evaluated or it exceeds a limit.
    Json503:
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
      description: The request can't be served now. If there is a `Retry-After`, send it again.
    JsonString400:
      content:
        application/json:
          schema:
            type: string
      description: A parameter or the body is invalid, or some samples were refused for good.
    JsonString404:
      content:
        application/json:
          schema:
            type: string
      description: The object does not exist.
    JsonString412:
      content:
        application/json:
          schema:
            type: string
      description: "`If-Match` or `If-None-Match` does not hold."
    JsonString413:
      content:
        application/json:
          schema:
            type: string
      description: The body exceeds a limit.
    JsonString503:
      content:
        application/json:
          schema:
            type: string
      description: The request can't be served now. If there is a `Retry-After`, send it again.
    Protocol400:
      content:
        "*/*": {}
      description: A parameter or the body is invalid, or some samples were refused for good.
    Protocol401:
      content:
        "*/*": {}
      description: The request has no valid credential.
    Protocol403:
      content:
        "*/*": {}
      description: The credential lacks the role.
    Protocol404:
      content:
        "*/*": {}
      description: The object does not exist.
    Protocol413:
      content:
        "*/*": {}
      description: The body exceeds a limit.
    Protocol415:
      content:
        "*/*": {}
      description: The content type or the content encoding is not supported.
    Protocol422:
      content:
        "*/*": {}
      description: The query is valid, but it can't be evaluated or it exceeds a limit.
    Protocol503:
      content:
        "*/*": {}
      description: The request can't be served now. If there is a `Retry-After`, send it again.
    Text400:
      content:
        text/plain: {}
      description: A parameter or the body is invalid, or some samples were refused for good.
    Text401:
      content:
        text/plain: {}
      description: The request has no valid credential.
    Text403:
      content:
        text/plain: {}
      description: The credential lacks the role.
    Text404:
      content:
        text/plain: {}
      description: The object does not exist.
    Text413:
      content:
        text/plain: {}
      description: The body exceeds a limit.
    Text414:
      content:
        text/plain: {}
      description: The path is too long.
    Text415:
      content:
        text/plain: {}
      description: The content type or the content encoding is not supported.
    Text422:
      content:
        text/plain: {}
      description: The query is valid, but it can't be evaluated or it exceeds a limit.
    Text431:
      content:
        text/plain: {}
      description: The headers are too large or too many.
    Text503:
      content:
        text/plain: {}
      description: The request can't be served now. If there is a `Retry-After`, send it again.
    Text505:
      content:
        text/plain: {}
      description: The HTTP version is not 1.0 or 1.1.
  schemas:
    Acknowledged:
      properties:
        changed:
          description: The number of selected alerts that the request has changed.
          type: integer
        matched:
          description: The alerts that the request selects.
          type: integer
      required:
      - matched
      - changed
      type: object
    Acknowledgement:
      properties:
        at:
          format: date-time
          type: string
        by:
          type: string
        comment:
          type: string
        expiresAt:
          format: date-time
          type: string
      required:
      - by
      - at
      - comment
      type: object
    AddedOverride:
      properties:
        id:
          type: string
      required:
      - id
      type: object
    Advice:
      description: One piece of advice.
      properties:
        action:
          description: >-
            The command or the configuration snippet that carries out the advice. Lines
            that begin with `#` say where the snippet belongs.
          type: string
        amount:
          description: The number in `saving`. Its unit depends on `kind`.
          type: integer
        evidence:
          description: What was measured.
          type: string
        kind:
          $ref: "#/components/schemas/AdviceKind"
          description: What was found.
        saving:
          description: What is saved if the advice is followed.
          type: string
        subject:
          description: "What the advice is about: a metric, a label, a job, a shard or an alert."
          type: string
      required:
      - kind
      - subject
      - evidence
      - saving
      - amount
      - action
      type: object
    AdviceKind:
      description: >-
        The kinds of advice, in the order in which a report lists them. Each has its
        own unit of `amount`.
      oneOf:
      - const: unusedMetric
        description: Nothing reads a metric. The amount is a number of series.
        type: string
      - const: costlyLabel
        description: A label multiplies the series of a metric. The amount is a number of series.
        type: string
      - const: churn
        description: The series of a metric keep being replaced. The amount is in series per day.
        type: string
      - const: hotShard
        description: A shard has far more series than the others. The amount is a number of series.
        type: string
      - const: scrapeInterval
        description: A job could be scraped half as often. The amount is in samples per day.
        type: string
      - const: alwaysFiring
        description: An alert never stops firing. The amount is a number of alerts.
        type: string
      - const: neverFiring
        description: >-
          The expression of an alert was never true in the examined period. The amount is
          in evaluations per day.
        type: string
    AdviceReport:
      description: The advice for a tenant.
      properties:
        advice:
          description: The advice, ordered by kind, and within a kind with the largest saving first.
          items:
            $ref: "#/components/schemas/Advice"
          type: array
        warnings:
          description: "For the user: what couldn't be assessed, and why."
          items:
            type: string
          type: array
      required:
      - advice
      - warnings
      type: object
    AlertCounts:
      description: >-
        Counts of firing alerts and of rules. The size of this summary doesn't grow
        with the number of alerts or rules. Alerts with the severity `none` are counted only
        in the failing receivers.
      properties:
        acknowledged:
          description: Alerts that are acknowledged and not suppressed.
          type: integer
        critical:
          description: Alerts with the severity `critical`, `page` or `error`.
          type: integer
        failingReceivers:
          description: The integrations whose last attempt to deliver a firing alert has failed.
          items:
            $ref: "#/components/schemas/FailingReceiver"
          type: array
        failingRules:
          description: Rules whose last evaluation has failed.
          type: integer
        firing:
          description: The sum of `unhandled`, `acknowledged` and `suppressed`.
          type: integer
        lateRules:
          description: Rules that don't fail, but whose last evaluation is overdue.
          type: integer
        newRules:
          description: Rules that wait for their first evaluation.
          type: integer
        rules:
          description: All rules.
          type: integer
        severities:
          description: The counts of the highest severities.
          items:
            $ref: "#/components/schemas/SeverityCount"
          type: array
        stoppage:
          description: >-
            The reason why no rules are evaluated or no notifications are sent. While there
            is such a reason, the counts may be out of date.
          type:
          - string
          - "null"
        suppressed:
          description: Alerts that are silenced or inhibited.
          type: integer
        unhandled:
          description: Alerts that are neither acknowledged nor suppressed.
          type: integer
        unhandledCritical:
          description: The critical alerts that are unhandled.
          type: integer
      required:
      - firing
      - unhandled
      - acknowledged
      - suppressed
      - critical
      - unhandledCritical
      - severities
      - failingReceivers
      - rules
      - failingRules
      - newRules
      - lateRules
      - stoppage
      type: object
    AlertEvent:
      properties:
        detail:
          type: string
        kind:
          $ref: "#/components/schemas/EventKind"
        receiver:
          type: string
        subject:
          type: string
        time:
          format: date-time
          type: string
      required:
      - time
      - kind
      - subject
      - receiver
      - detail
      type: object
    AlertGroup:
      properties:
        alerts:
          items:
            $ref: "#/components/schemas/RoutedAlert"
          type: array
        labels:
          additionalProperties:
            type: string
          type: object
        receiver:
          $ref: "#/components/schemas/ReceiverName"
      required:
      - labels
      - receiver
      - alerts
      type: object
    AlertStatus:
      properties:
        inhibitedBy:
          items:
            type: string
          type: array
        mutedBy:
          items:
            type: string
          type: array
        silencedBy:
          items:
            type: string
          type: array
        state:
          enum:
          - active
          - suppressed
          type: string
      required:
      - state
      - silencedBy
      - inhibitedBy
      - mutedBy
      type: object
    AlertSummary:
      properties:
        alerts:
          items:
            $ref: "#/components/schemas/SummaryAlert"
          type: array
        counts:
          $ref: "#/components/schemas/SummaryCounts"
        failingRules:
          items:
            $ref: "#/components/schemas/FailingRule"
          type: array
        groups:
          items:
            $ref: "#/components/schemas/SummaryGroup"
          type: array
        matched:
          description: How many alerts pass the filters.
          type: integer
        matchedGroups:
          type: integer
      required:
      - counts
      - matched
      - alerts
      - failingRules
      type: object
    AlertTotals:
      properties:
        firing:
          type: integer
        pending:
          type: integer
      required:
      - firing
      - pending
      type: object
    AlertmanagerStatus:
      properties:
        cluster:
          properties:
            name:
              type: string
            peers:
              items: {}
              type: array
            status:
              type: string
          required:
          - name
          - status
          - peers
          type: object
        config:
          properties:
            fragments:
              items:
                properties:
                  name:
                    type: string
                  text:
                    type: string
                required:
                - name
                - text
                type: object
              type: array
            original:
              type: string
          required:
          - original
          type: object
        uptime:
          format: date-time
          type: string
        versionInfo:
          additionalProperties:
            type: string
          type: object
      required:
      - cluster
      - config
      - uptime
      - versionInfo
      type: object
    Alertmanagers:
      properties:
        activeAlertmanagers:
          items:
            properties:
              url:
                type: string
            required:
            - url
            type: object
          type: array
        droppedAlertmanagers:
          items:
            properties:
              url:
                type: string
            required:
            - url
            type: object
          type: array
      required:
      - activeAlertmanagers
      - droppedAlertmanagers
      type: object
    Annotation:
      description: An annotation that a search has found. Times are in milliseconds since 1970.
      properties:
        created:
          type: integer
        dashboardUID:
          description: >-
            The uid of the annotation's dashboard. It is empty unless the annotation
            belongs to one dashboard.
          type: string
        id:
          type: integer
        login:
          description: Who created the annotation.
          type: string
        panelId:
          description: >-
            The id of the annotation's panel. It is 0 unless the annotation belongs to one
            panel.
          type: integer
        tags:
          items:
            type: string
          type: array
        text:
          type: string
        time:
          type: integer
        timeEnd:
          type: integer
        updated:
          type: integer
      required:
      - id
      - dashboardUID
      - panelId
      - time
      - timeEnd
      - text
      - tags
      - login
      - created
      - updated
      type: object
    AnnotationChange:
      properties:
        id:
          type: integer
        message:
          type: string
      required:
      - message
      - id
      type: object
    ArchiveReads:
      description: What a node has read from the archive since its start.
      properties:
        cacheBytes:
          description: The present size of the cache.
          type: integer
        cacheCapacityBytes:
          description: The current maximum size of the cache.
          type: integer
        cacheHits:
          type: integer
        cacheMisses:
          type: integer
        failedRequests:
          type: integer
        lostReads:
          description: The number of reads that encountered a missing or damaged object.
          type: integer
        node:
          type: integer
        readBytes:
          type: integer
        requests:
          description: The requests to the store, including the failed ones.
          type: integer
      required:
      - node
      - requests
      - failedRequests
      - readBytes
      - cacheHits
      - cacheMisses
      - cacheBytes
      - lostReads
      - cacheCapacityBytes
      type: object
    ArchiveStatus:
      description: >-
        The status of the archive, which has the only copy of data that is older than
        its local retention.
      properties:
        intervalMs:
          description: The time between the backups that move data to the archive; 0 if there are none.
          type: integer
        isUsed:
          description: >-
            Whether a local retention is set, or the cluster has archived data. Otherwise
            the lists are empty.
          type: boolean
        lost:
          description: The first 100 items with a missing or damaged object.
          items:
            $ref: "#/components/schemas/LostItem"
          type: array
        lostBytes:
          type: integer
        lostItems:
          description: >-
            The number and the size of all known lost items. At most 1,000 are known at a
            time.
          type: integer
        reads:
          description: The read statistics of each node that has responded.
          items:
            $ref: "#/components/schemas/ArchiveReads"
          type: array
        signals:
          items:
            $ref: "#/components/schemas/ArchivedSignal"
          type: array
        store:
          description: >-
            The store from which the responding node reads the archive; empty if it has
            none.
          type: string
      required:
      - isUsed
      - store
      - intervalMs
      - signals
      - lost
      - lostItems
      - lostBytes
      - reads
      type: object
    ArchivedSignal:
      description: >-
        The figures of one signal, summed over its groups. Replicated data is counted
        once.
      properties:
        archivedBytes:
          type: integer
        isBehind:
          description: >-
            Whether the data has been waiting for more than two intervals between backups,
            and for more than ten minutes.
          type: boolean
        items:
          description: >-
            The number of archived items. An item is the unit in which a group archives
            data, such as a shard's samples of one day.
          type: integer
        localBytes:
          description: The flushed data on the disks of the nodes.
          type: integer
        localRetentionMs:
          description: The signal's local retention. 0 if no further data is moved to the archive.
          type: integer
        missingGroups:
          description: >-
            The groups of which no replica has responded. The figures don't include these
            groups.
          items:
            type: integer
          type: array
        overdueMs:
          description: How long the oldest local data has been waiting to be archived.
          type: integer
        pendingDeletions:
          description: >-
            The number of deletions whose data is hidden, but stays in the store until a
            backup rewrites it. A deletion counts once for each group that it affects.
          type: integer
        signal:
          description: "`samples`, `spans` or `lines`."
          type: string
      required:
      - signal
      - localRetentionMs
      - localBytes
      - archivedBytes
      - items
      - overdueMs
      - isBehind
      - pendingDeletions
      - missingGroups
      type: object
    AuditedChange:
      properties:
        from:
          type: string
        time:
          format: date-time
          type: string
        what:
          type: string
        who:
          type: string
      required:
      - time
      - who
      - from
      - what
      type: object
    Backups:
      properties:
        error:
          description: Why the last attempt has failed.
          type:
          - string
          - "null"
        intervalMs:
          type: integer
        newestStartedMs:
          type:
          - integer
          - "null"
        quietSince:
          description: >-
            The name of the backup that the cluster was restored from, if the cluster has
            not been resumed yet.
          type:
          - string
          - "null"
        stopped:
          description: Why this node does not continue the cluster's backups.
          type:
          - string
          - "null"
        store:
          type:
          - string
          - "null"
        usesArchive:
          description: Whether a local retention is set, or the cluster has archived data.
          type: boolean
        warnings:
          items:
            type: string
          type: array
      required:
      - store
      - intervalMs
      - newestStartedMs
      - error
      - stopped
      - warnings
      - quietSince
      - usesArchive
      type: object
    BlockedMove:
      description: A move that is needed and can't be made.
      properties:
        group:
          type: integer
        message:
          description: A human-readable message that says what blocks the move, and what to do.
          type: string
        node:
          description: The node whose replica has to leave, if any.
          type:
          - integer
          - "null"
        reason:
          $ref: "#/components/schemas/ReplicaMoveReason"
      required:
      - group
      - node
      - reason
      - message
      type: object
    BuildInfo:
      description: The version of an API. Clients use it to decide which features to enable.
      properties:
        branch:
          type: string
        buildDate:
          type: string
        buildUser:
          type: string
        goVersion:
          type: string
        revision:
          description: The release of Quorate.
          type: string
        version:
          description: The release of the system whose API this is.
          type: string
      required:
      - version
      - revision
      - branch
      - buildUser
      - buildDate
      - goVersion
      type: object
    BulkItem:
      description: The outcome of one item of the request. `filter_path` may leave out any field.
      properties:
        _id:
          description: The id, if one was sent.
          type: string
        _index:
          description: The index, as it was sent.
          type: string
        error:
          description: Why an item is refused.
          properties:
            reason:
              type: string
            type:
              type: string
          type: object
        status:
          description: >-
            201 for `index` and `create`, also if the line was stored before. 400 for
            `update` and `delete`.
          maximum: 65535
          type: integer
      type: object
    CalendarLink:
      properties:
        url:
          type: string
      required:
      - url
      type: object
    Caller:
      properties:
        admitsEverybody:
          description: Whether this node checks no credentials, because of the key `insecure`.
          type: boolean
        hasSession:
          description: Whether the login is that of a person who has signed in.
          type: boolean
        name:
          description: The name of the login. It is null if the cluster needs no login.
          type:
          - string
          - "null"
        scopes:
          items:
            type: string
          type: array
        tenant:
          description: The tenant of a request that names none.
          type: string
        tenants:
          description: >-
            The tenants that the login may read. For `read@*`, these are the tenants that
            have limits or credentials.
          items:
            type: string
          type: array
          uniqueItems: true
        time:
          description: The node's clock, in Unix milliseconds.
          type: integer
      required:
      - name
      - scopes
      - tenant
      - tenants
      - hasSession
      - admitsEverybody
      - time
      type: object
    Cardinality:
      properties:
        allSeries:
          type: integer
        churn:
          $ref: "#/components/schemas/Churn"
        flushedBytes:
          type: integer
        flushedSamples:
          type: integer
        hasTotals:
          type: boolean
        head:
          $ref: "#/components/schemas/TsdbStatus"
        headSamples:
          type: integer
        memoryInBytes:
          $ref: "#/components/schemas/SeriesMemory"
        registeredSeries:
          type: integer
        shards:
          type: integer
      required:
      - shards
      - registeredSeries
      - hasTotals
      - allSeries
      - head
      - churn
      - memoryInBytes
      - headSamples
      - flushedSamples
      - flushedBytes
      type: object
    Checked:
      properties:
        draft:
          description: >-
            For a notification configuration, its text without the secrets that were typed
            in, which can be saved as a draft. It is absent if the text can't be parsed,
            because a secret under a misspelt key would go unnoticed.
          type: string
        errors:
          description: The first 100 errors. If there is any error, the text would be refused.
          items:
            $ref: "#/components/schemas/Diagnostic"
          type: array
        warnings:
          description: The first 100 warnings.
          items:
            $ref: "#/components/schemas/Diagnostic"
          type: array
      required:
      - errors
      - warnings
      type: object
    Churn:
      properties:
        labelValueCountByLabelName:
          items:
            $ref: "#/components/schemas/Count"
          type: array
        series:
          type: integer
        seriesCountByLabelValuePair:
          items:
            $ref: "#/components/schemas/Count"
          type: array
        seriesCountByMetricName:
          items:
            $ref: "#/components/schemas/Count"
          type: array
        spans:
          items:
            $ref: "#/components/schemas/SpanChurn"
          type: array
      required:
      - series
      - spans
      - seriesCountByMetricName
      - seriesCountByLabelValuePair
      - labelValueCountByLabelName
      type: object
    Cluster:
      description: The cluster, as a running node sees it.
      properties:
        backups:
          $ref: "#/components/schemas/Backups"
        clusterId:
          type: string
        formatLevel:
          type: integer
        groups:
          items:
            $ref: "#/components/schemas/RaftGroup"
          type: array
        health:
          $ref: "#/components/schemas/ClusterHealth"
          description: The verdict of `quorate cluster status --check`.
        highestFormatLevel:
          type: integer
        isChanging:
          description: Whether a replica is being moved, or a node is in maintenance or not active.
          type: boolean
        node:
          description: The node that responds.
          type: integer
        nodes:
          items:
            $ref: "#/components/schemas/Node"
          type: array
        ringEpoch:
          type: integer
        version:
          type: string
        waitsFor:
          description: The reasons why it is not ready.
          items:
            type: string
          type: array
      required:
      - node
      - version
      - waitsFor
      - clusterId
      - ringEpoch
      - formatLevel
      - highestFormatLevel
      - isChanging
      - health
      - nodes
      - groups
      type: object
    ClusterHealth:
      properties:
        healthy:
          description: Whether no problem is more severe than INFO.
          type: boolean
        links:
          description: All links that are down or slow although both of their nodes are running.
          items:
            $ref: "#/components/schemas/ImpairedLink"
          type: array
        problems:
          description: >-
            The problems, the most severe first. At most 20 problems of the same kind and
            severity are listed, and one further entry counts the rest.
          items:
            $ref: "#/components/schemas/Problem"
          type: array
        summary:
          description: A human-readable summary of the state, in a few sentences.
          type: string
      required:
      - healthy
      - summary
      - problems
      - links
      type: object
    ClusterState:
      anyOf:
      - $ref: "#/components/schemas/Cluster"
      - $ref: "#/components/schemas/RespondingNode"
    Configuration:
      properties:
        yaml:
          type: string
      required:
      - yaml
      type: object
    Count:
      properties:
        name:
          type: string
        value:
          type: integer
      required:
      - name
      - value
      type: object
    Dashboard:
      properties:
        bytes:
          type: integer
        classic:
          description: >-
            For a file in Grafana's schema V2, the same dashboard in the Classic schema, to
            which `report` refers.
          type: string
        json:
          description: The text that was saved, byte for byte. It may begin with a byte order mark.
          type: string
        report:
          $ref: "#/components/schemas/DashboardReport"
        revision:
          type: integer
        tags:
          items:
            type: string
          type: array
        title:
          type: string
        uid:
          type: string
        updatedAt:
          format: date-time
          type: string
        updatedBy:
          type: string
      required:
      - uid
      - title
      - tags
      - revision
      - updatedAt
      - updatedBy
      - bytes
      type: object
    DashboardReport:
      description: The result of checking a dashboard.
      properties:
        panels:
          description: The number of its panels, without rows.
          type: integer
        problems:
          description: The panels that the web UI doesn't show.
          items:
            $ref: "#/components/schemas/PanelProblem"
          type: array
        shown:
          description: How many of them the web UI shows.
          type: integer
        title:
          description: Its title.
          type: string
        uid:
          description: The dashboard's uid.
          type: string
        warnings:
          description: Sentences about parts of the file that are not used.
          items:
            type: string
          type: array
      required:
      - uid
      - title
      - panels
      - shown
      - problems
      - warnings
      type: object
    Delivery:
      description: The progress of an alert's notification to one integration.
      properties:
        detail:
          type: string
        integration:
          type: string
        mutedBy:
          items:
            type: string
          type: array
        receiver:
          type: string
        state:
          enum:
          - pending
          - delivered
          - retrying
          - muted
          type: string
        time:
          format: date-time
          type: string
      required:
      - receiver
      - integration
      - state
      - detail
      - mutedBy
      type: object
    Diagnosis:
      description: The series that changed with the subject. Times are Unix seconds.
      properties:
        answer:
          default: ""
          description: >-
            One sentence about the best-matching pattern of log lines, and one about the
            best-matching series.
          type: string
        changes:
          description: The series that changed, with the best match first.
          items:
            $ref: "#/components/schemas/SeriesChange"
          type: array
        compared:
          description: How many series were compared.
          type: integer
        doubts:
          default: []
          description: >-
            The reasons why the changes may not explain what happened at the requested
            time. The diagnosis is unsure if there is any such reason.
          items:
            $ref: "#/components/schemas/Doubt"
          type: array
        end:
          description: The end of the compared range.
          type: number
        logs:
          $ref: "#/components/schemas/LogChanges"
          description: >-
            The patterns of log lines that are new or far more frequent. It is absent if no
            lines were compared.
        related:
          $ref: "#/components/schemas/Related"
          default: {}
          description: >-
            The queries for the lines and spans of the subject's service, instance, pod or
            host.
        start:
          description: The start of the compared range.
          type: number
        step:
          description: The time between two compared points, in seconds.
          type: number
        subject:
          anyOf:
          - $ref: "#/components/schemas/SeriesChange"
          - type: "null"
          description: >-
            The change of the alerting series or of the expression. There is none if the
            request gave only a time.
        time:
          description: When the alert became active, or the time that was asked for.
          type: number
        warnings:
          description: "For the user: what was left out, and the messages of the doubts."
          items:
            type: string
          type: array
      required:
      - answer
      - start
      - end
      - step
      - time
      - subject
      - changes
      - compared
      - related
      - warnings
      - doubts
      type: object
    Diagnostic:
      properties:
        column:
          description: The column, counted from 1.
          type: integer
        line:
          description: The line, counted from 1.
          type: integer
        message:
          type: string
      required:
      - line
      - column
      - message
      type: object
    Doubt:
      description: A reason not to rely on a diagnosis.
      properties:
        kind:
          $ref: "#/components/schemas/DoubtKind"
          description: The kind of the doubt, for programs.
        message:
          description: The explanation, for the user.
          type: string
      required:
      - kind
      - message
      type: object
    DoubtKind:
      description: What a doubt is about.
      oneOf:
      - const: unclear_change
        description: The subject has no change that differs from its noise.
        type: string
      - const: distant_change
        description: The subject changed clearly, but far from the time that was asked for.
        type: string
      - const: short_history
        description: There are too few samples from before the change.
        type: string
      - const: no_clear_match
        description: >-
          No series matches better than would be expected by chance, given the number of
          compared series.
        type: string
    DroppedTarget:
      properties:
        discoveredLabels:
          additionalProperties:
            type: string
          type: object
        scrapePool:
          type: string
      required:
      - discoveredLabels
      - scrapePool
      type: object
    EndedSessions:
      properties:
        ended:
          type: integer
      required:
      - ended
      type: object
    Error:
      description: The body of a failed response.
      properties:
        error:
          description: What is wrong, for people. Its wording may change.
          type: string
        errorType:
          description: The class of the error, such as `bad_data` or `timeout`.
          type: string
        status:
          enum:
          - error
          type: string
      required:
      - status
      - errorType
      - error
      type: object
    Escalation:
      properties:
        at:
          format: date-time
          type: string
        receiver:
          type: string
      required:
      - receiver
      - at
      type: object
    EventKind:
      description: The kind of an event.
      enum:
      - fired
      - resolved
      - notified
      - failed
      - quiet
      - acknowledged
      - unacknowledged
      - escalated
      type: string
    Explanation:
      description: One series at one time.
      properties:
        metric:
          additionalProperties:
            type: string
          description: The labels of the series.
          type: object
        score:
          description: The series' `anomaly_score`, if it has one.
          type:
          - number
          - "null"
        sentence:
          description: A sentence that explains the score.
          type: string
      required:
      - metric
      - score
      - sentence
      type: object
    Explanations:
      description: The series of an expression, the most unusual first.
      properties:
        series:
          description: The explained series, up to the requested limit.
          items:
            $ref: "#/components/schemas/Explanation"
          type: array
        total:
          description: How many series the expression has.
          type: integer
        warnings:
          description: Messages for the user about why the result may be wrong or incomplete.
          items:
            type: string
          type: array
      required:
      - series
      - total
      - warnings
      type: object
    FailingReceiver:
      description: An integration that fails.
      properties:
        alerts:
          description: The number of alert deliveries that are waiting for this integration.
          type: integer
        integration:
          description: The kind of the integration, such as `slack`.
          type: string
        lastError:
          description: The last error of one of these deliveries.
          type: string
        receiver:
          description: The name of the receiver.
          type: string
      required:
      - receiver
      - integration
      - alerts
      - lastError
      type: object
    FailingRule:
      properties:
        file:
          type: string
        group:
          type: string
        lastError:
          type: string
        name:
          type: string
      required:
      - name
      - group
      - file
      - lastError
      type: object
    HeadStats:
      properties:
        chunkCount:
          type: integer
        maxTime:
          type: integer
        minTime:
          type: integer
        numLabelPairs:
          type: integer
        numSeries:
          type: integer
      required:
      - numSeries
      - numLabelPairs
      - chunkCount
      - minTime
      - maxTime
      type: object
    Healing:
      description: What happens to the replicas of a node that is down.
      properties:
        message:
          description: A human-readable message. If healing is blocked, the message says why.
          type: string
        state:
          $ref: "#/components/schemas/HealingState"
      required:
      - state
      - message
      type: object
    HealingState:
      oneOf:
      - enum:
        - rebuilding
        - blocked
        type: string
      - const: waiting
        description: The node hasn't been down for `replace_after_ms` yet.
        type: string
    HistogramSample:
      maxItems: 2
      minItems: 2
      prefixItems:
      - type: number
      - properties:
          buckets:
            items:
              maxItems: 4
              minItems: 4
              prefixItems:
              - type: integer
              - type: string
              - type: string
              - type: string
              type: array
            type: array
          count:
            type: string
          sum:
            type: string
        required:
        - count
        - sum
        type: object
      type: array
    ImpairedLink:
      description: "One direction between two nodes: the connections that `from_node` opens to `to_node`."
      properties:
        from:
          type: integer
        relay:
          description: >-
            The node through which `from_node` sends its requests while the link is
            impaired.
          type:
          - integer
          - "null"
        roundTripMs:
          type:
          - number
          - "null"
        sinceMs:
          description: When the link entered this state, in Unix milliseconds.
          type: integer
        state:
          $ref: "#/components/schemas/ImpairedLinkState"
        to:
          type: integer
      required:
      - from
      - to
      - state
      - sinceMs
      - roundTripMs
      - relay
      type: object
    ImpairedLinkState:
      oneOf:
      - const: down
        description: "`from_node` can't connect directly."
        type: string
      - const: slow
        description: The round trip is above 200 ms, or far above what is usual for this link.
        type: string
    InfluxBucket:
      properties:
        id:
          type: string
        name:
          type: string
        orgID:
          type: string
        retentionRules:
          items: {}
          type: array
        type:
          type: string
      required:
      - id
      - orgID
      - type
      - name
      - retentionRules
      type: object
    JaegerErrors:
      anyOf:
      - type: "null"
      - items:
          properties:
            msg:
              type: string
            traceID:
              type: string
          required:
          - msg
          type: object
        type: array
    JaegerOperation:
      properties:
        name:
          type: string
        spanKind:
          type: string
      required:
      - name
      - spanKind
      type: object
    JaegerTrace:
      properties:
        processes:
          additionalProperties: {}
          type: object
        spans:
          items: {}
          type: array
        traceID:
          type: string
        warnings:
          anyOf:
          - type: "null"
          - items:
              type: string
            type: array
      required:
      - traceID
      - spans
      - processes
      - warnings
      type: object
    JaegerTraceSummary:
      properties:
        errorSpanCount:
          type: integer
        maxEndTimeUnixNano:
          type: string
        minStartTimeUnixNano:
          type: string
        orphanSpanCount:
          type: integer
        rootOperationName:
          type: string
        rootServiceName:
          type: string
        services:
          items:
            properties:
              errorSpanCount:
                type: integer
              name:
                type: string
              spanCount:
                type: integer
            required:
            - name
            - spanCount
            - errorSpanCount
            type: object
          type: array
        spanCount:
          type: integer
        traceId:
          type: string
      required:
      - traceId
      - rootServiceName
      - rootOperationName
      - minStartTimeUnixNano
      - maxEndTimeUnixNano
      - spanCount
      - errorSpanCount
      - orphanSpanCount
      - services
      type: object
    LeaderMove:
      properties:
        fromNode:
          type: integer
        group:
          type: integer
        toNode:
          type: integer
      required:
      - group
      - fromNode
      - toNode
      type: object
    Limit:
      properties:
        byTenant:
          description: Whether a tenant can have a value of its own.
          type: boolean
        name:
          type: string
        own:
          description: Whether the limit was set specifically for this tenant.
          type: boolean
        value:
          type: string
      required:
      - name
      - value
      - own
      - byTenant
      type: object
    LogChanges:
      description: What changed in the log lines.
      properties:
        compared:
          description: How many lines were compared.
          type: integer
        end:
          description: The end of the range in which lines were compared.
          type: number
        patterns:
          description: The patterns that changed, with the likeliest cause first.
          items:
            $ref: "#/components/schemas/PatternChange"
          type: array
        start:
          description: >-
            The start of the range in which lines were compared. It may be before the start
            of the diagnosis.
          type: number
      required:
      - start
      - end
      - compared
      - patterns
      type: object
    LokiArrived:
      description: The lines that have arrived.
      properties:
        hasMore:
          description: Whether more lines have arrived than one response holds.
          type: boolean
        position:
          description: The `position` of the next request.
          type: string
        streams:
          description: >-
            The streams. Read from the first stream to the last, their lines are in time
            order.
          items:
            $ref: "#/components/schemas/LokiStream"
          type: array
      required:
      - streams
      - position
      - hasMore
      type: object
    LokiCategories:
      properties:
        parsed:
          additionalProperties:
            type: string
          type: object
        structuredMetadata:
          additionalProperties:
            type: string
          type: object
      type: object
    LokiDetectedField:
      properties:
        cardinality:
          description: The number of the field's distinct values in the lines that were read.
          type: integer
        jsonPath:
          description: >-
            The path of JSON keys to the field, taken from the newest line in which `json`
            finds the field.
          items:
            type: string
          type: array
        label:
          type: string
        parsers:
          description: The parser stages that extract the field. It is `null` for structured metadata.
          items:
            enum:
            - json
            - logfmt
            type: string
          type:
          - array
          - "null"
          uniqueItems: true
        type:
          description: The type that all values of the field have.
          enum:
          - int
          - float
          - boolean
          - duration
          - bytes
          - string
          type: string
      required:
      - label
      - type
      - cardinality
      - parsers
      type: object
    LokiDetectedFields:
      properties:
        fields:
          items:
            $ref: "#/components/schemas/LokiDetectedField"
          type: array
        limit:
          type: integer
        warnings:
          items:
            type: string
          type: array
      required:
      - fields
      - limit
      type: object
    LokiDetectedLabels:
      properties:
        detectedLabels:
          items:
            properties:
              cardinality:
                description: The number of the label's values.
                type: integer
              label:
                type: string
            required:
            - label
            - cardinality
            type: object
          type: array
        warnings:
          items:
            type: string
          type: array
      required:
      - detectedLabels
      type: object
    LokiDetectedValues:
      properties:
        limit:
          type: integer
        values:
          items:
            type: string
          type: array
          uniqueItems: true
        warnings:
          items:
            type: string
          type: array
      required:
      - values
      - limit
      type: object
    LokiDrilldownLimits:
      properties:
        limits:
          $ref: "#/components/schemas/LokiLimits"
        pattern_ingester_enabled:
          description: Always true, so that clients show their tab of patterns.
          type: boolean
        version:
          type: string
      required:
      - limits
      - pattern_ingester_enabled
      - version
      type: object
    LokiErasure:
      description: >-
        A node that may still have deleted lines on disk. Loki's clients interpret this
        entry as an unfinished deletion.
      properties:
        deletions:
          description: >-
            The number of deletions that the node's replicas have not erased yet. It is
            `null` if the node doesn't respond.
          type:
          - integer
          - "null"
        node:
          type: integer
        status:
          enum:
          - received
          type: string
      required:
      - status
      - node
      - deletions
      type: object
    LokiIndexStats:
      properties:
        bytes:
          description: The bytes of the texts.
          type: integer
        chunks:
          description: Always 0, because Quorate doesn't store a stream's lines in chunks.
          type: integer
        entries:
          description: The number of lines.
          type: integer
        streams:
          type: integer
        warnings:
          items:
            type: string
          type: array
      required:
      - streams
      - chunks
      - bytes
      - entries
      type: object
    LokiLimits:
      properties:
        discover_log_levels:
          type: boolean
        max_entries_limit_per_query:
          type: integer
        max_query_length:
          description: The tenant's `max_query_range`.
          type: string
        query_timeout:
          type: string
        retention_period:
          description: The tenant's `line_retention`.
          type: string
        volume_enabled:
          type: boolean
      required:
      - retention_period
      - max_query_length
      - query_timeout
      - max_entries_limit_per_query
      - discover_log_levels
      - volume_enabled
      type: object
    LokiLines:
      description: The result of a log query. Grafana needs the first two fields before `result`.
      properties:
        encodingFlags:
          items:
            type: string
          type: array
        nextCursor:
          description: The `cursor` of the next page, if more lines may follow.
          type: string
        result:
          items:
            $ref: "#/components/schemas/LokiStream"
          type: array
        resultType:
          enum:
          - streams
          type: string
        stats:
          $ref: "#/components/schemas/LokiStats"
      required:
      - resultType
      - result
      - stats
      type: object
    LokiPattern:
      properties:
        count:
          description: The number of the pattern's lines.
          type: integer
        example:
          description: The first KiB of the newest line.
          type: string
        level:
          description: The `detected_level` of the pattern's lines.
          type: string
        pattern:
          description: >-
            The pattern. The line filter `|>` with this pattern matches all of the
            pattern's lines.
          type: string
        samples:
          description: >-
            For each step that has lines, the step's start in Unix seconds and the number
            of lines.
          items:
            maxItems: 2
            minItems: 2
            prefixItems:
            - type: integer
            - type: integer
            type: array
          type: array
        services:
          description: The first ten services that have such lines.
          items:
            type: string
          type: array
      required:
      - pattern
      - level
      - samples
      - count
      - services
      - example
      type: object
    LokiSamples:
      properties:
        result:
          items: {}
          type: array
        resultType:
          enum:
          - vector
          - matrix
          - scalar
          type: string
        stats:
          $ref: "#/components/schemas/LokiStats"
      required:
      - resultType
      - result
      - stats
      type: object
    LokiStats:
      description: What a query has cost.
      properties:
        summary:
          properties:
            bytesProcessedPerSecond:
              type: integer
            execTime:
              description: The execution time, in seconds.
              type: number
            linesProcessedPerSecond:
              type: integer
            totalBytesProcessed:
              description: The bytes of the texts that were read, after the index and the store's filter.
              type: integer
            totalEntriesReturned:
              type: integer
            totalLinesProcessed:
              description: The number of these lines.
              type: integer
          required:
          - bytesProcessedPerSecond
          - linesProcessedPerSecond
          - totalBytesProcessed
          - totalLinesProcessed
          - execTime
          - totalEntriesReturned
          type: object
      required:
      - summary
      type: object
    LokiStream:
      description: Lines that have the same labels.
      properties:
        stream:
          additionalProperties:
            type: string
          description: >-
            The labels. Without `categorize-labels`, they include structured metadata and
            parsed labels.
          type: object
        values:
          items:
            anyOf:
            - maxItems: 2
              minItems: 2
              prefixItems:
              - type: string
              - type: string
              type: array
            - maxItems: 3
              minItems: 3
              prefixItems:
              - type: string
              - type: string
              - $ref: "#/components/schemas/LokiCategories"
              type: array
            description: "A line: its time in Unix nanoseconds and its text. With `categorize-labels`, its structured metadata and parsed labels follow."
          type: array
      required:
      - stream
      - values
      type: object
    LokiTailMessage:
      description: A message of a tail.
      properties:
        encodingFlags:
          items:
            type: string
          type: array
        streams:
          items:
            $ref: "#/components/schemas/LokiStream"
          type: array
      required:
      - streams
      type: object
    LokiVolume:
      description: A sample is Unix seconds and a number of bytes.
      properties:
        metric:
          additionalProperties:
            type: string
          type: object
        value:
          maxItems: 2
          minItems: 2
          prefixItems:
          - type: number
          - type: string
          type: array
        values:
          items:
            maxItems: 2
            minItems: 2
            prefixItems:
            - type: number
            - type: string
            type: array
          type: array
      required:
      - metric
      type: object
    LokiVolumes:
      description: The volume of each series, in bytes of line text. The largest series is first.
      properties:
        result:
          items:
            $ref: "#/components/schemas/LokiVolume"
          type: array
        resultType:
          enum:
          - vector
          - matrix
          type: string
        stats:
          $ref: "#/components/schemas/LokiStats"
      required:
      - resultType
      - result
      - stats
      type: object
    LostItem:
      description: An archived item with a missing or damaged object.
      properties:
        bytes:
          type: integer
        group:
          type: integer
        name:
          description: The item's name in messages, such as `2026-03-01 of shard 3`.
          type: string
        problem:
          description: >-
            What is wrong with which object, and which backup still has the data, if one
            does.
          type: string
      required:
      - group
      - name
      - bytes
      - problem
      type: object
    Matcher:
      properties:
        isEqual:
          type: boolean
        isRegex:
          type: boolean
        name:
          type: string
        value:
          type: string
      required:
      - name
      - value
      - isRegex
      type: object
    Member:
      properties:
        bytes:
          description: The size of these replicas, now and after all moves.
          type: integer
        downForMs:
          description: >-
            How long the node has been down. Absent while the node is up, or if the time is
            unknown.
          type:
          - integer
          - "null"
        grpc:
          type: string
        healing:
          anyOf:
          - $ref: "#/components/schemas/Healing"
          - type: "null"
          description: Present for an active node that is down and holds replicas.
        id:
          type: integer
        maintenanceUntilMs:
          description: >-
            The end of the node's maintenance window, in Unix milliseconds. Absent if the
            node is not in maintenance.
          type:
          - integer
          - "null"
        plannedBytes:
          type: integer
        replicas:
          description: >-
            The number of the node's replicas in any role, not counting its replica of the
            meta group.
          type: integer
        state:
          $ref: "#/components/schemas/MemberState"
        up:
          type: boolean
        weight:
          type: number
        zone:
          type: string
      required:
      - id
      - grpc
      - zone
      - weight
      - state
      - up
      - downForMs
      - maintenanceUntilMs
      - replicas
      - bytes
      - plannedBytes
      - healing
      type: object
    MemberState:
      oneOf:
      - enum:
        - active
        type: string
      - const: draining
        description: The node's replicas are moving to other nodes.
        type: string
      - const: drained
        description: The node holds no data and has no vote.
        type: string
      - const: removing
        description: The node is draining, and will then be removed.
        type: string
    Membership:
      properties:
        blocked:
          items:
            $ref: "#/components/schemas/BlockedMove"
          type: array
        groups:
          items:
            $ref: "#/components/schemas/Placement"
          type: array
        leaderMoves:
          description: Leader moves are planned only when no replica has to move.
          items:
            $ref: "#/components/schemas/LeaderMove"
          type: array
        members:
          items:
            $ref: "#/components/schemas/Member"
          type: array
        moves:
          description: The moves that are under way, followed by the planned moves in order of urgency.
          items:
            $ref: "#/components/schemas/ReplicaMove"
          type: array
        node:
          description: The answering node.
          type: integer
        removed:
          description: The ids of the nodes that were removed.
          items:
            type: integer
          type: array
        scrubs:
          description: One entry for each voter and learner of a shard or span group.
          items:
            $ref: "#/components/schemas/ReplicaScrub"
          type: array
        settings:
          $ref: "#/components/schemas/MembershipSettings"
        underReplicated:
          description: The groups that have fewer responding voters than they should.
          items:
            type: integer
          type: array
        warnings:
          description: >-
            Human-readable warnings about what an operator should change, such as settings
            and files that differ between nodes.
          items:
            type: string
          type: array
      required:
      - node
      - settings
      - members
      - removed
      - groups
      - moves
      - leaderMoves
      - blocked
      - underReplicated
      - warnings
      - scrubs
      type: object
    MembershipSettings:
      properties:
        lineGroups:
          description: The number of groups that store log lines. It works like `span_groups`.
          type: integer
        rebalance:
          description: Whether replicas and leaders move to even out the nodes.
          type: boolean
        replaceAfterMs:
          description: >-
            How long a node may be down before its replicas are rebuilt elsewhere. 0 means
            never.
          type: integer
        replicationFactor:
          description: >-
            The number of voters of each shard and of the rules group, provided that the
            cluster has enough nodes.
          type: integer
        scrubIntervalMs:
          description: How often each replica verifies all its data. 0 means never.
          type: integer
        spanGroups:
          description: >-
            The number of groups that store spans, including those that are being added. 0
            means that the number is chosen when the first span arrives.
          type: integer
        transferBytesPerSecond:
          description: >-
            The limit on each node's combined rate of sending snapshots of shards,
            receiving them, and scrubbing. 0 means no limit.
          type: integer
      required:
      - replicationFactor
      - replaceAfterMs
      - rebalance
      - transferBytesPerSecond
      - scrubIntervalMs
      - spanGroups
      - lineGroups
      type: object
    Metadata:
      properties:
        help:
          type: string
        type:
          type: string
        unit:
          type: string
      required:
      - type
      - unit
      - help
      type: object
    Node:
      properties:
        grpc:
          type: string
        http:
          type: string
        id:
          type: integer
        reachable:
          description: Whether the responding node can connect to this node.
          type: boolean
        report:
          $ref: "#/components/schemas/NodeReport"
        silent:
          description: A message for people that says why the node's report is missing.
          type: string
        up:
          description: Whether this node is running, according to any node.
          type: boolean
        version:
          type: string
        weight:
          type: number
        zone:
          type: string
      required:
      - id
      - http
      - grpc
      - zone
      - weight
      - reachable
      - up
      - version
      type: object
    NodeRefusals:
      properties:
        error:
          description: Why the node did not respond.
          type: string
        node:
          type: integer
        refusals:
          items:
            $ref: "#/components/schemas/Refusal"
          type: array
      required:
      - node
      - refusals
      type: object
    NodeReport:
      description: A node's report of its own state.
      properties:
        clockSkewMs:
          description: How far the node's clock is ahead of the cluster's median, in milliseconds.
          type: integer
        cpuSeconds:
          description: The processor time that the node has used, in seconds.
          type: number
        diskBytes:
          description: The size of that file system.
          type: integer
        diskReserveBytes:
          description: The free space below which the node has no room for writes.
          type: integer
        freeDiskBytes:
          description: The free space on the file system that holds the node's data.
          type: integer
        memoryBudgetBytes:
          description: The resident memory above which the node has no room for writes.
          type: integer
        residentBytes:
          description: Resident memory.
          type: integer
        waitsFor:
          description: The reasons why the node is not ready; empty if it is ready.
          items:
            type: string
          type: array
      required:
      - waitsFor
      - cpuSeconds
      - residentBytes
      - memoryBudgetBytes
      - freeDiskBytes
      - diskBytes
      - diskReserveBytes
      - clockSkewMs
      type: object
    OnCall:
      properties:
        overrides:
          description: The overrides that overlap the period, ordered by their start.
          items:
            $ref: "#/components/schemas/Override"
          type: array
        people:
          items:
            $ref: "#/components/schemas/OnCallPerson"
          type: array
        schedules:
          items:
            $ref: "#/components/schemas/OnCallSchedule"
          type: array
      required:
      - people
      - schedules
      - overrides
      type: object
    OnCallPerson:
      properties:
        hasCalendarLink:
          type: boolean
        name:
          type: string
        receiver:
          type: string
      required:
      - name
      - receiver
      - hasCalendarLink
      type: object
    OnCallSchedule:
      properties:
        fallback:
          type: string
        location:
          type: string
        name:
          description: The receiver that has the schedule.
          type: string
        shifts:
          description: The shifts, clipped to the period. Each begins where the previous one ends.
          items:
            $ref: "#/components/schemas/Shift"
          type: array
      required:
      - name
      - location
      - fallback
      - shifts
      type: object
    Override:
      properties:
        comment:
          type: string
        createdAt:
          format: date-time
          type: string
        createdBy:
          type: string
        end:
          format: date-time
          type: string
        id:
          type: string
        person:
          type: string
        schedule:
          type: string
        start:
          format: date-time
          type: string
        unused:
          description: >-
            The reason why the override has no effect. It is not set if the override has an
            effect.
          type:
          - string
          - "null"
      required:
      - id
      - schedule
      - person
      - start
      - end
      - createdBy
      - createdAt
      - comment
      - unused
      type: object
    PanelProblem:
      description: A panel that the web UI doesn't show.
      properties:
        missing:
          description: >-
            The unsupported features that the panel needs, such as `the panel type
            "geomap"`.
          items:
            type: string
          type: array
        path:
          description: A JSON pointer to the panel in the dashboard, such as `/panels/7/panels/0`.
          type: string
        title:
          description: >-
            The panel's title. It is untrusted text from the file, and may have control
            characters.
          type: string
      required:
      - path
      - title
      - missing
      type: object
    PatternChange:
      description: A pattern of lines that is new, or far more frequent than before.
      properties:
        after:
          description: The number of the pattern's lines since the onset.
          type: integer
        before:
          description: The number of the pattern's lines before the onset. It is 0 for a new pattern.
          type: integer
        example:
          description: The beginning of the newest line's text.
          type: string
        expected:
          description: >-
            The number of lines that would be expected since the onset, given the earlier
            rate and the service's traffic.
          type: number
        level:
          description: The `detected_level` of the lines.
          type: string
        onset:
          description: The time at which the pattern changed.
          type: number
        pattern:
          description: The text of the pattern's lines, with `<_>` for the parts that vary.
          type: string
        query:
          description: A LogQL query that finds the lines.
          type: string
        service:
          description: The `service_name` of the lines.
          type: string
        similar:
          description: The first few of these further patterns.
          items:
            $ref: "#/components/schemas/SimilarPattern"
          type: array
        similarCount:
          description: >-
            The number of further patterns that changed together with this one, and are
            grouped under it.
          type: integer
        values:
          description: >-
            For each point of the diagnosis, the number of the pattern's lines in the step
            that ends at that point.
          items:
            type: integer
          type: array
      required:
      - pattern
      - service
      - level
      - query
      - example
      - before
      - after
      - expected
      - onset
      - values
      - similarCount
      - similar
      type: object
    Placement:
      description: The nodes that hold a group's replicas.
      properties:
        group:
          description: >-
            0 is the meta group, 1 to 65535 are shards, 65536 is the rules group, and span
            groups begin at 131072.
          type: integer
        joining:
          description: Replicas that are catching up to become voters.
          items:
            type: integer
          type: array
        kind:
          description: >-
            The name of this kind of group, such as "shard" or "span group". Nodes of
            version 0.6.0 leave it empty.
          type: string
        leaderNode:
          description: Absent if the answering node knows no leader.
          type:
          - integer
          - "null"
        learners:
          items:
            type: integer
          type: array
        leaving:
          description: Former voters that the group is about to drop.
          items:
            type: integer
          type: array
        records:
          description: >-
            For a record group, the records that it stores, such as "spans". Nodes of
            version 0.6.0 leave it empty.
          type: string
        voters:
          items:
            type: integer
          type: array
      required:
      - group
      - leaderNode
      - voters
      - joining
      - leaving
      - learners
      - kind
      - records
      type: object
    PostedAlert:
      properties:
        annotations:
          additionalProperties:
            type: string
          type: object
        endsAt:
          format: date-time
          type: string
        generatorURL:
          type: string
        labels:
          additionalProperties:
            type: string
          type: object
        startsAt:
          format: date-time
          type: string
      required:
      - labels
      type: object
    PostedSilence:
      properties:
        comment:
          type: string
        createdBy:
          type: string
        endsAt:
          format: date-time
          type: string
        id:
          type: string
        matchers:
          items:
            $ref: "#/components/schemas/Matcher"
          type: array
        startsAt:
          format: date-time
          type: string
      required:
      - matchers
      - startsAt
      - endsAt
      - createdBy
      - comment
      type: object
    Presence:
      description: How the existence of a series changed.
      oneOf:
      - const: appeared
        description: The series began at the onset.
        type: string
      - const: vanished
        description: The series ended at the onset.
        type: string
    PreviewedAlert:
      properties:
        activeAt:
          format: date-time
          type: string
        endedAt:
          description: The time of the first evaluation that no longer returned the alert.
          format: date-time
          type:
          - string
          - "null"
        firedAt:
          format: date-time
          type:
          - string
          - "null"
        labels:
          additionalProperties:
            type: string
          type: object
      required:
      - labels
      - activeAt
      - firedAt
      - endedAt
      type: object
    PreviewedRecipient:
      properties:
        count:
          description: >-
            The number of notifications with firing alerts. If the receiver has no
            integration, it is the number of alerts.
          type: integer
        first:
          format: date-time
          type: string
        integration:
          description: The integration, or null if the receiver has none, so that nobody is notified.
          type:
          - string
          - "null"
        isEscalation:
          type: boolean
        last:
          format: date-time
          type: string
        person:
          description: Who was on call.
          type:
          - string
          - "null"
        receiver:
          type: string
      required:
      - receiver
      - person
      - integration
      - isEscalation
      - count
      - first
      - last
      type: object
    Problem:
      properties:
        advice:
          type: string
        command:
          type: string
        detail:
          description: "`detail`, `advice` and `command` may each be empty. `advice` is the text to show before `command`."
          type: string
        kind:
          $ref: "#/components/schemas/ProblemKind"
        nodes:
          description: The nodes that have the problem. For a link, these are its two ends.
          items:
            type: integer
          type: array
        severity:
          $ref: "#/components/schemas/ProblemSeverity"
        sinceMs:
          description: When the problem began, in Unix milliseconds. Absent if that is unknown.
          type:
          - integer
          - "null"
        summary:
          description: One human-readable sentence. The wording of all texts may change.
          type: string
      required:
      - kind
      - severity
      - nodes
      - summary
      - sinceMs
      - detail
      - advice
      - command
      type: object
    ProblemKind:
      oneOf:
      - enum:
        - no_leader
        - node_down
        - link_down
        - link_slow
        - node_not_ready
        - disk_full
        - memory_full
        - disk_low
        - sources_failing
        - clock_skew
        - replica_behind
        - replica_damaged
        - under_replicated
        - move_blocked
        - setup
        - cluster_quiet
        - backup
        - upgrade
        - archive_lost
        - credential_expiring
        type: string
      - const: unknown
        description: Something could not be checked.
        type: string
      - const: tenant_memory
        description: >-
          Tenants use a large share of the memory that is available for rules, alerts,
          silences or dashboards.
        type: string
    ProblemSeverity:
      oneOf:
      - enum:
        - warning
        - critical
        type: string
      - const: info
        description: Nothing is wrong, but something is left to do.
        type: string
    QueryResult:
      anyOf:
      - properties:
          result:
            items:
              $ref: "#/components/schemas/Series"
            type: array
          resultType:
            enum:
            - vector
            - matrix
            type: string
          stats:
            properties:
              samples:
                additionalProperties:
                  type: integer
                type: object
              timings:
                additionalProperties:
                  type: number
                type: object
            required:
            - timings
            - samples
            type: object
        required:
        - resultType
        - result
        type: object
      - properties:
          result:
            $ref: "#/components/schemas/Sample"
          resultType:
            enum:
            - scalar
            - string
            type: string
          stats:
            properties:
              samples:
                additionalProperties:
                  type: integer
                type: object
              timings:
                additionalProperties:
                  type: number
                type: object
            required:
            - timings
            - samples
            type: object
        required:
        - resultType
        - result
        type: object
    RaftGroup:
      properties:
        group:
          description: >-
            The group's id. 0 is the meta group, 1 to 65535 are shards, and 65536 is the
            rules group.
          type: integer
        leaderNode:
          description: The leader, as far as the responding node knows.
          type:
          - integer
          - "null"
        replicas:
          items:
            $ref: "#/components/schemas/Replica"
          type: array
        slots:
          type: integer
        workingLeaderNode:
          description: The node that leads the group with a quorum, according to any replica.
          type:
          - integer
          - "null"
      required:
      - group
      - leaderNode
      - workingLeaderNode
      - slots
      - replicas
      type: object
    Receiver:
      properties:
        labels:
          additionalProperties:
            type: string
          description: The receiver's labels from the configuration, plus the label `name`.
          type: object
        name:
          type: string
      required:
      - name
      - labels
      type: object
    ReceiverName:
      properties:
        name:
          type: string
      required:
      - name
      type: object
    Refusal:
      properties:
        first:
          format: date-time
          type: string
        from:
          type: string
        last:
          format: date-time
          type: string
        times:
          type: integer
        what:
          type: string
        who:
          type: string
        why:
          type: string
      required:
      - first
      - last
      - times
      - who
      - from
      - what
      - why
      type: object
    Related:
      description: >-
        Queries for the lines and spans of the same service, instance, pod or host. A
        query is included only if it finds something in the time range.
      properties:
        lines:
          description: LogQL for the lines. It is absent if there are none.
          type: string
        spans:
          description: >-
            The conditions of TraceQL for the spans, without braces. They are absent if
            there are no spans.
          type: string
        warnings:
          description: What could not be searched, and why.
          items:
            type: string
          type: array
      type: object
    Replica:
      properties:
        node:
          type: integer
        replica:
          type: integer
        report:
          $ref: "#/components/schemas/ReplicaReport"
        voter:
          type: boolean
      required:
      - replica
      - node
      - voter
      type: object
    ReplicaMove:
      description: A change of a group's voters.
      properties:
        bytes:
          description: An estimate of the total number of bytes to copy.
          type: integer
        copiedBytes:
          description: The number of bytes that the new replicas have received.
          type: integer
        fromNodes:
          items:
            type: integer
          type: array
        group:
          type: integer
        reason:
          $ref: "#/components/schemas/ReplicaMoveReason"
        startedMs:
          description: When the move started, in Unix milliseconds. Absent for a planned move.
          type:
          - integer
          - "null"
        step:
          $ref: "#/components/schemas/ReplicaMoveStep"
        toNodes:
          items:
            type: integer
          type: array
      required:
      - group
      - fromNodes
      - toNodes
      - reason
      - step
      - bytes
      - copiedBytes
      - startedMs
      type: object
    ReplicaMoveReason:
      enum:
      - repair
      - drain
      - replication_factor
      - balance
      type: string
    ReplicaMoveStep:
      oneOf:
      - enum:
        - planned
        type: string
      - const: copying
        description: The new replicas are receiving the data.
        type: string
      - const: switching
        description: The new replicas are voters, and the old ones are leaving. `to_nodes` is empty.
        type: string
    ReplicaReport:
      description: A node's report of one of its replicas.
      properties:
        appliedIndex:
          description: The index of the last entry that the replica has applied.
          type: integer
        committedIndex:
          description: The index of the last entry that the replica knows to be committed.
          type: integer
        flushedIndex:
          description: The index of the last entry whose effect the replica has flushed.
          type: integer
        hasQuorum:
          description: >-
            Whether the replica knows a leader, which may be itself, and that leader has a
            quorum.
          type: boolean
        lastLogIndex:
          description: The index of the last entry in the replica's log.
          type: integer
        leaderNode:
          description: The node that leads the group, as far as the replica knows.
          type:
          - integer
          - "null"
        series:
          description: The number of series in the replica.
          type: integer
        state:
          description: The replica's Raft role, such as `leader` or `follower`.
          type: string
        term:
          description: The replica's Raft term.
          type: integer
      required:
      - state
      - hasQuorum
      - term
      - leaderNode
      - lastLogIndex
      - committedIndex
      - appliedIndex
      - flushedIndex
      - series
      type: object
    ReplicaScrub:
      description: What is known of the integrity of one replica.
      properties:
        bytes:
          description: The number of bytes that the last scrub read.
          type: integer
        damage:
          description: A description of the damage. Absent if no damage is known.
          type:
          - string
          - "null"
        finishedMs:
          description: >-
            When the replica's last scrub ended, in Unix milliseconds. Absent before the
            first scrub.
          type:
          - integer
          - "null"
        group:
          type: integer
        node:
          type: integer
        pending:
          description: Whether an operator or a repair is waiting for the replica's next scrub.
          type: boolean
        repair:
          anyOf:
          - $ref: "#/components/schemas/Healing"
          - type: "null"
          description: The state of the repair. Present if the replica is damaged.
      required:
      - group
      - node
      - finishedMs
      - bytes
      - pending
      - damage
      - repair
      type: object
    RespondingNode:
      description: A node that is starting returns only these fields.
      properties:
        node:
          description: The node that responds.
          type: integer
        version:
          type: string
        waitsFor:
          description: The reasons why it is not ready.
          items:
            type: string
          type: array
      required:
      - node
      - version
      - waitsFor
      type: object
    RoutedAlert:
      properties:
        annotations:
          additionalProperties:
            type: string
          type: object
        deliveries:
          description: The state of the alert's notifications. Alertmanager has no such field.
          items:
            $ref: "#/components/schemas/Delivery"
          type: array
        endsAt:
          format: date-time
          type: string
        fingerprint:
          type: string
        generatorURL:
          type: string
        labels:
          additionalProperties:
            type: string
          type: object
        receivers:
          items:
            $ref: "#/components/schemas/ReceiverName"
          type: array
        startsAt:
          format: date-time
          type: string
        status:
          $ref: "#/components/schemas/AlertStatus"
        updatedAt:
          format: date-time
          type: string
      required:
      - labels
      - annotations
      - startsAt
      - endsAt
      - updatedAt
      - generatorURL
      - fingerprint
      - receivers
      - status
      - deliveries
      type: object
    Routing:
      properties:
        deliveries:
          items:
            $ref: "#/components/schemas/Delivery"
          type: array
        escalations:
          description: The escalation steps that were taken.
          items:
            $ref: "#/components/schemas/Escalation"
          type: array
        inhibited:
          type: boolean
        nextEscalation:
          $ref: "#/components/schemas/Escalation"
        receivers:
          items:
            type: string
          type: array
          uniqueItems: true
        silenced:
          type: boolean
        silencedBy:
          items:
            type: string
          type: array
      required:
      - silenced
      - silencedBy
      - inhibited
      - receivers
      - deliveries
      - escalations
      type: object
    Rule:
      description: A rule. Only an alerting rule has a `state` and `alerts`.
      properties:
        alerts:
          items:
            $ref: "#/components/schemas/RuleAlert"
          type: array
        annotations:
          additionalProperties:
            type: string
          type: object
        duration:
          type: number
        evaluationTime:
          type: number
        health:
          enum:
          - ok
          - err
          - unknown
          type: string
        keepFiringFor:
          type: number
        labels:
          additionalProperties:
            type: string
          type: object
        lastError:
          type: string
        lastEvaluation:
          format: date-time
          type: string
        name:
          type: string
        query:
          type: string
        state:
          enum:
          - unknown
          - inactive
          - pending
          - firing
          type: string
        totals:
          $ref: "#/components/schemas/AlertTotals"
        type:
          enum:
          - alerting
          - recording
          type: string
      required:
      - name
      - query
      - labels
      - health
      - evaluationTime
      - lastEvaluation
      - type
      type: object
    RuleAlert:
      properties:
        activeAt:
          format: date-time
          type: string
        annotations:
          additionalProperties:
            type: string
          type: object
        keepFiringSince:
          format: date-time
          type: string
        labels:
          additionalProperties:
            type: string
          type: object
        language:
          description: The language of the alert's rule.
          enum:
          - promql
          - logql
          type: string
        state:
          enum:
          - pending
          - firing
          type: string
        value:
          type: string
      required:
      - labels
      - annotations
      - state
      - activeAt
      - value
      - language
      type: object
    RuleAlerts:
      properties:
        alerts:
          items:
            $ref: "#/components/schemas/RuleAlert"
          type: array
        totals:
          $ref: "#/components/schemas/AlertTotals"
      required:
      - alerts
      type: object
    RuleGroup:
      properties:
        evaluationTime:
          type: number
        file:
          type: string
        interval:
          type: number
        language:
          enum:
          - promql
          - logql
          type: string
        lastEvaluation:
          format: date-time
          type: string
        limit:
          type: integer
        name:
          type: string
        rules:
          items:
            $ref: "#/components/schemas/Rule"
          type: array
      required:
      - name
      - file
      - language
      - rules
      - interval
      - limit
      - evaluationTime
      - lastEvaluation
      type: object
    RuleGroups:
      properties:
        groupNextToken:
          type: string
        groups:
          items:
            $ref: "#/components/schemas/RuleGroup"
          type: array
      required:
      - groups
      type: object
    RulePreview:
      properties:
        alerts:
          description: >-
            At most 1,000 alerts, ordered by their start. If there are more, alerts that
            fired are preferred.
          items:
            $ref: "#/components/schemas/PreviewedAlert"
          type: array
        end:
          description: The last evaluation.
          format: date-time
          type: string
        fired:
          description: How many alerts would have fired.
          type: integer
        hasConfiguration:
          description: Whether the tenant has a notification configuration.
          type: boolean
        intervalMs:
          type: integer
        notified:
          items:
            $ref: "#/components/schemas/PreviewedRecipient"
          type: array
        onlyPending:
          description: >-
            How many alerts would have ended while they were pending, or would be pending
            now.
          type: integer
        start:
          description: The first evaluation.
          format: date-time
          type: string
      required:
      - start
      - end
      - intervalMs
      - fired
      - onlyPending
      - alerts
      - notified
      - hasConfiguration
      type: object
    Sample:
      maxItems: 2
      minItems: 2
      prefixItems:
      - type: number
      - type: string
      type: array
    ScrapePools:
      properties:
        scrapePools:
          items:
            type: string
          type: array
      required:
      - scrapePools
      type: object
    Series:
      properties:
        histogram:
          $ref: "#/components/schemas/HistogramSample"
        histograms:
          items:
            $ref: "#/components/schemas/HistogramSample"
          type: array
        metric:
          additionalProperties:
            type: string
          type: object
        value:
          $ref: "#/components/schemas/Sample"
        values:
          items:
            $ref: "#/components/schemas/Sample"
          type: array
      required:
      - metric
      type: object
    SeriesChange:
      description: One series that changed.
      properties:
        after:
          description: The mean from the onset until the change ended.
          type: number
        before:
          description: The mean before the onset.
          type: number
        correlation:
          description: >-
            The correlation with the subject, from -1 to 1. If the request gave only a
            time, it is the correlation with a step function that steps at the onset.
          type: number
        kind:
          $ref: "#/components/schemas/SeriesKind"
          description: What the series measures.
        metric:
          additionalProperties:
            type: string
          description: The labels of the series, including the metric's name.
          type: object
        onset:
          description: The time at which the series changed.
          type: number
        presence:
          $ref: "#/components/schemas/Presence"
          description: >-
            Set if the change is that the series appeared or vanished. The values are then
            1 where it exists, and 0 elsewhere.
        query:
          description: A PromQL query for the values that were compared, such as the rate of a counter.
          type: string
        similar:
          description: The queries of the first few of these further series.
          items:
            type: string
          type: array
        similarCount:
          description: >-
            The number of further series that changed in the same way, and are grouped
            under this one.
          type: integer
        values:
          description: The compared points, from `start` on.
          items:
            type:
            - number
            - "null"
          type: array
      required:
      - metric
      - query
      - kind
      - correlation
      - before
      - after
      - onset
      - values
      - similarCount
      - similar
      type: object
    SeriesExemplars:
      properties:
        exemplars:
          items:
            properties:
              labels:
                additionalProperties:
                  type: string
                type: object
              timestamp:
                type: number
              value:
                type: string
            required:
            - labels
            - value
            - timestamp
            type: object
          type: array
        seriesLabels:
          additionalProperties:
            type: string
          type: object
      required:
      - seriesLabels
      - exemplars
      type: object
    SeriesKind:
      description: What a series measures, judged by its name and labels.
      oneOf:
      - const: errors
        description: Failures.
        type: string
      - const: latency
        description: Durations.
        type: string
      - const: load
        description: Requests and traffic.
        type: string
      - const: resources
        description: CPU, memory, disks and the like.
        type: string
      - const: other
        description: Anything else.
        type: string
    SeriesMemory:
      description: The memory that series use, in bytes.
      properties:
        chunks:
          description: Samples.
          type: integer
        labels:
          description: Their labels.
          type: integer
        postings:
          description: The index from labels to series.
          type: integer
        series:
          description: The series themselves.
          type: integer
        symbols:
          description: The texts that labels refer to.
          type: integer
      required:
      - series
      - labels
      - symbols
      - postings
      - chunks
      type: object
    Session:
      properties:
        createdAt:
          format: date-time
          type: string
        expiresAt:
          format: date-time
          type: string
        name:
          type: string
        scopes:
          items:
            type: string
          type: array
        subject:
          description: The identity provider's id of the person.
          type: string
      required:
      - name
      - subject
      - scopes
      - createdAt
      - expiresAt
      type: object
    SeverityCount:
      description: The alerts of one severity.
      properties:
        firing:
          description: The number of firing alerts with this severity.
          type: integer
        severity:
          description: >-
            The value of the label `severity` in lower case, or empty for alerts without
            that label.
          type: string
        unhandled:
          description: The number of these alerts that are unhandled.
          type: integer
      required:
      - severity
      - firing
      - unhandled
      type: object
    Shift:
      properties:
        end:
          format: date-time
          type: string
        layer:
          type:
          - string
          - "null"
        override:
          description: The id of the override that puts the person on call.
          type:
          - string
          - "null"
        person:
          description: The person who is on call. It is null in a gap of the schedule.
          type:
          - string
          - "null"
        receiver:
          description: The person's receiver, or the fallback.
          type: string
        start:
          format: date-time
          type: string
      required:
      - start
      - end
      - person
      - receiver
      - layer
      - override
      type: object
    SignInStatus:
      properties:
        url:
          description: The URL for signing in. It is null if nobody can sign in.
          type:
          - string
          - "null"
      required:
      - url
      type: object
    Silence:
      properties:
        annotations:
          additionalProperties:
            type: string
          description: Always empty, but newer clients require it.
          type: object
        comment:
          type: string
        createdBy:
          type: string
        endsAt:
          format: date-time
          type: string
        id:
          type: string
        matchers:
          items:
            $ref: "#/components/schemas/Matcher"
          type: array
        startsAt:
          format: date-time
          type: string
        status:
          $ref: "#/components/schemas/SilenceStatus"
        updatedAt:
          format: date-time
          type: string
      required:
      - id
      - status
      - matchers
      - startsAt
      - endsAt
      - updatedAt
      - createdBy
      - comment
      - annotations
      type: object
    SilenceStatus:
      properties:
        state:
          enum:
          - active
          - pending
          - expired
          type: string
      required:
      - state
      type: object
    SimilarPattern:
      description: A pattern that changed with another one, such as the error of a caller.
      properties:
        after:
          description: The number of the pattern's lines since its onset.
          type: integer
        pattern:
          description: The text of the pattern's lines, with `<_>` for the parts that vary.
          type: string
        query:
          description: A LogQL query that finds the lines.
          type: string
        service:
          description: The `service_name` of the lines.
          type: string
      required:
      - pattern
      - service
      - query
      - after
      type: object
    SpanChurn:
      description: The churn in one span of time. A span lasts until the next span starts.
      properties:
        active:
          description: The number of series with samples in the span.
          type: integer
        began:
          description: The number of these series that had no samples before the span.
          type: integer
        ended:
          description: >-
            The number of series whose newest sample is in the span, and is old enough for
            the series to count as ended.
          type: integer
        startTime:
          description: The start of the span, in Unix milliseconds.
          type: integer
      required:
      - startTime
      - active
      - began
      - ended
      type: object
    SummaryAlert:
      properties:
        acknowledgement:
          $ref: "#/components/schemas/Acknowledgement"
        activeAt:
          format: date-time
          type: string
        annotations:
          additionalProperties:
            type: string
          type: object
        fingerprint:
          type: string
        generatorURL:
          type: string
        labels:
          additionalProperties:
            type: string
          type: object
        routing:
          $ref: "#/components/schemas/Routing"
        rule:
          $ref: "#/components/schemas/SummaryRule"
        urgency:
          $ref: "#/components/schemas/Urgency"
      required:
      - labels
      - annotations
      - urgency
      - activeAt
      - fingerprint
      type: object
    SummaryCounts:
      description: Counts of all alerts and rules, regardless of the filters.
      properties:
        critical:
          type: integer
        failingRules:
          type: integer
        firing:
          description: >-
            The number of firing alerts. It includes critical and suppressed alerts, but
            not alerts that are meant to fire.
          type: integer
        pending:
          type: integer
        retrying:
          description: Alerts with a notification that has failed and is tried again.
          type: integer
        rules:
          type: integer
      required:
      - firing
      - critical
      - pending
      - retrying
      - rules
      - failingRules
      type: object
    SummaryGroup:
      description: The alerts that pass the filters and have one value of the label `group_by`.
      properties:
        alerts:
          items:
            $ref: "#/components/schemas/SummaryAlert"
          type: array
        critical:
          type: integer
        matched:
          type: integer
        pending:
          type: integer
        unhandled:
          type: integer
        value:
          type: string
      required:
      - value
      - matched
      - unhandled
      - critical
      - pending
      - alerts
      type: object
    SummaryRule:
      properties:
        labels:
          additionalProperties:
            type: string
          description: The labels that the rule sets.
          type: object
        language:
          enum:
          - promql
          - logql
          type: string
        query:
          type: string
        series:
          additionalProperties:
            type: string
          description: The labels of the alert that come from the result of the query.
          type: object
        value:
          type: string
      required:
      - query
      - language
      - labels
      - series
      - value
      type: object
    Target:
      properties:
        discoveredLabels:
          additionalProperties:
            type: string
          type: object
        globalUrl:
          type: string
        health:
          enum:
          - up
          - down
          - unknown
          type: string
        labels:
          additionalProperties:
            type: string
          type: object
        lastError:
          type: string
        lastScrape:
          format: date-time
          type: string
        lastScrapeDuration:
          type: number
        node:
          description: The node that scraped the target last.
          type:
          - integer
          - "null"
        scrapeInterval:
          type: string
        scrapePool:
          type: string
        scrapeTimeout:
          type: string
        scrapeUrl:
          type: string
      required:
      - discoveredLabels
      - labels
      - scrapePool
      - scrapeUrl
      - globalUrl
      - lastError
      - lastScrape
      - lastScrapeDuration
      - health
      - scrapeInterval
      - scrapeTimeout
      - node
      type: object
    TargetList:
      properties:
        activeTargets:
          items:
            $ref: "#/components/schemas/Target"
          type: array
        droppedTargetCounts:
          additionalProperties:
            type: integer
          description: The number of dropped targets by job, including the targets that are not listed.
          type: object
        droppedTargets:
          items:
            $ref: "#/components/schemas/DroppedTarget"
          type: array
      required:
      - activeTargets
      - droppedTargets
      - droppedTargetCounts
      type: object
    TempoExemplar:
      description: One of the spans that contributed to a sample.
      properties:
        labels:
          description: The only label is `trace:id`.
          items:
            $ref: "#/components/schemas/TempoLabel"
          type: array
        timestampMs:
          description: The start of the span, in Unix milliseconds.
          type: string
        value:
          $ref: "#/components/schemas/TempoNumber"
          description: The span's own value, or that of the sample if the function counts spans.
      required:
      - labels
      - value
      - timestampMs
      type: object
    TempoInstantSeries:
      description: A series with one value for the whole time range.
      properties:
        labels:
          items:
            $ref: "#/components/schemas/TempoLabel"
          type: array
        value:
          $ref: "#/components/schemas/TempoNumber"
      required:
      - labels
      - value
      type: object
    TempoInstantSeriesResponse:
      description: The result of a TraceQL metrics query.
      properties:
        message:
          description: Why the result is not exact.
          type: string
        metrics:
          $ref: "#/components/schemas/TempoStatistics"
        series:
          items:
            $ref: "#/components/schemas/TempoInstantSeries"
          type: array
        status:
          $ref: "#/components/schemas/TempoStatus"
          description: The status, which is present only if the result is not exact.
      required:
      - series
      - metrics
      type: object
    TempoLabel:
      properties:
        key:
          type: string
        value:
          $ref: "#/components/schemas/TempoValue"
      required:
      - key
      - value
      type: object
    TempoNumber:
      anyOf:
      - type: number
      - type: string
      description: A number, or the string `Infinity`, `-Infinity` or `NaN`.
    TempoRangeSeries:
      description: A series with a value for each step.
      properties:
        exemplars:
          description: The exemplars, oldest first.
          items:
            $ref: "#/components/schemas/TempoExemplar"
          type: array
        labels:
          items:
            $ref: "#/components/schemas/TempoLabel"
          type: array
        samples:
          description: The samples, oldest first. A step without a value has no sample.
          items:
            $ref: "#/components/schemas/TempoSample"
          type: array
      required:
      - labels
      - samples
      - exemplars
      type: object
    TempoRangeSeriesResponse:
      description: The result of a TraceQL metrics query.
      properties:
        message:
          description: Why the result is not exact.
          type: string
        metrics:
          $ref: "#/components/schemas/TempoStatistics"
        series:
          items:
            $ref: "#/components/schemas/TempoRangeSeries"
          type: array
        status:
          $ref: "#/components/schemas/TempoStatus"
          description: The status, which is present only if the result is not exact.
      required:
      - series
      - metrics
      type: object
    TempoSample:
      properties:
        timestampMs:
          description: The end of the step, in Unix milliseconds.
          type: string
        value:
          $ref: "#/components/schemas/TempoNumber"
      required:
      - timestampMs
      - value
      type: object
    TempoSpanSet:
      properties:
        attributes:
          items: {}
          type: array
        matched:
          type: integer
        spans:
          items:
            properties:
              attributes:
                items: {}
                type: array
              durationNanos:
                type: string
              name:
                type: string
              spanID:
                type: string
              startTimeUnixNano:
                type: string
            required:
            - spanID
            - name
            - startTimeUnixNano
            - durationNanos
            - attributes
            type: object
          type: array
      required:
      - spans
      - matched
      - attributes
      type: object
    TempoStatistics:
      properties:
        inspectedSpans:
          description: How many spans matched.
          type: string
      required:
      - inspectedSpans
      type: object
    TempoStatus:
      enum:
      - PARTIAL
      type: string
    TempoTrace:
      properties:
        durationMs:
          type: integer
        rootServiceName:
          type: string
        rootTraceName:
          type: string
        serviceStats:
          additionalProperties:
            properties:
              errorCount:
                type: integer
              spanCount:
                type: integer
            required:
            - spanCount
            - errorCount
            type: object
          type: object
        spanSet:
          $ref: "#/components/schemas/TempoSpanSet"
        spanSets:
          items:
            $ref: "#/components/schemas/TempoSpanSet"
          type: array
        startTimeUnixNano:
          type: string
        traceID:
          type: string
      required:
      - traceID
      - rootServiceName
      - rootTraceName
      - startTimeUnixNano
      - durationMs
      - serviceStats
      - spanSets
      type: object
    TempoValue:
      description: OTLP's `AnyValue`.
      oneOf:
      - additionalProperties: false
        properties:
          stringValue:
            type: string
        required:
        - stringValue
        type: object
      - additionalProperties: false
        properties:
          boolValue:
            type: boolean
        required:
        - boolValue
        type: object
      - additionalProperties: false
        properties:
          intValue:
            type: string
        required:
        - intValue
        type: object
      - additionalProperties: false
        properties:
          doubleValue:
            $ref: "#/components/schemas/TempoNumber"
        required:
        - doubleValue
        type: object
    TenantLimits:
      properties:
        limits:
          items:
            $ref: "#/components/schemas/Limit"
          type: array
        tenant:
          type: string
      required:
      - tenant
      - limits
      type: object
    TestedIntegration:
      properties:
        delivered:
          type: boolean
        error:
          description: Why the notification was not delivered.
          type:
          - string
          - "null"
        integration:
          type: string
      required:
      - integration
      - delivered
      - error
      type: object
    Token:
      properties:
        createdAt:
          format: date-time
          type: string
        expiresAt:
          format: date-time
          type: string
        id:
          type: string
        name:
          type: string
        scopes:
          items:
            type: string
          type: array
      required:
      - id
      - name
      - scopes
      - createdAt
      - expiresAt
      type: object
    TsdbStatus:
      properties:
        headStats:
          $ref: "#/components/schemas/HeadStats"
        labelValueCountByLabelName:
          items:
            $ref: "#/components/schemas/Count"
          type: array
        memoryInBytesByLabelName:
          items:
            $ref: "#/components/schemas/Count"
          type: array
        seriesCountByLabelValuePair:
          items:
            $ref: "#/components/schemas/Count"
          type: array
        seriesCountByMetricName:
          items:
            $ref: "#/components/schemas/Count"
          type: array
      required:
      - headStats
      - seriesCountByMetricName
      - labelValueCountByLabelName
      - memoryInBytesByLabelName
      - seriesCountByLabelValuePair
      type: object
    Urgency:
      description: How much attention an alert needs. The most urgent variant comes first.
      oneOf:
      - const: critical
        description: The alert fires with the severity `critical`, `page` or `error`.
        type: string
      - const: firing
        description: The alert fires.
        type: string
      - const: suppressed
        description: The alert is silenced or inhibited.
        type: string
      - const: pending
        description: The alert's condition holds, but not yet for as long as its rule requires.
        type: string
      - const: expected
        description: >-
          The alert has the severity `none`, which means that it is meant to fire, like a
          Watchdog.
        type: string
    User:
      properties:
        createdAt:
          format: date-time
          type: string
        name:
          type: string
        scopes:
          items:
            type: string
          type: array
      required:
      - name
      - scopes
      - createdAt
      type: object
  securitySchemes:
    basic:
      description: A user with a password, or any name with a token.
      scheme: basic
      type: http
    bearer:
      description: A token of Quorate, or a JWT of the identity provider.
      scheme: bearer
      type: http
    certificate:
      description: A client certificate that names its roles.
      type: mutualTLS
    datadog:
      description: A token of Quorate.
      in: header
      name: DD-API-KEY
      type: apiKey
