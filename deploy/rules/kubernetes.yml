# Alerts on Kubernetes that need only the kubelets with their cAdvisor, the API server, CoreDNS and `quorate agent`.
# The jobs have the names that the Helm chart gives them. A component that has never been scraped raises no alert.

groups:
  - name: kubernetes
    interval: 30s
    rules:
      - record: job:kubernetes_up:max
        # hosts.yml leaves these jobs to this file.
        expr: max by (job) (up{job=~"kubelet|apiserver|coredns|kube-state-metrics"})

      - alert: KubernetesAllTargetsDown
        # Managed clusters list targets that they never let anyone scrape, so the job must have been up in the last day.
        expr: |
          job:kubernetes_up:max{job!="kube-state-metrics"} == 0 and max_over_time(job:kubernetes_up:max[1d]) == 1
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: All targets of {{ $labels.job }} are down
          description: The component may be down in the whole cluster. `quorate scrape targets` shows the errors.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesAllTargetsDown"

      - alert: KubernetesTargetDown
        # Every kubelet should answer. Another target must have been up in the last day, as above. A Node that is not ready has
        # its own alert.
        expr: |
          group by (job, instance, node) (
            up{job=~"kubelet|apiserver|coredns|kube-state-metrics"} == 0
              and (up{job="kubelet"} or max_over_time(up{job=~"apiserver|coredns|kube-state-metrics"}[1d]) == 1)
              unless on (node) node:kubernetes_not_ready:group
              unless on (namespace, pod) namespace_pod:kubernetes_node_not_ready:group
          )
            unless on (job) ALERTS{alertname="KubernetesAllTargetsDown", alertstate="firing"}
            unless on (node) ALERTS{alertname="KubernetesNodeUnhealthy", alertstate="firing", node!=""}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The target {{ $labels.instance }} of {{ $labels.job }} is down
          description: Its metrics are missing, so other alerts can't fire. `quorate scrape targets` shows the error.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesTargetDown"

      - alert: KubernetesTargetsMissing
        # A job that was turned off on purpose stops alerting after an hour.
        expr: |
          group by (job) (max_over_time(up{job=~"kubelet|apiserver|coredns|kube-state-metrics"}[1h]) == 1)
            unless group by (job) (up{job=~"kubelet|apiserver|coredns|kube-state-metrics"})
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The job {{ $labels.job }} has no targets any more
          description: Its metrics are missing, so other alerts can't fire.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesTargetsMissing"

      - alert: KubernetesAgentSilent
        # The Node is still there, and has had an agent. If all agents are gone for an hour, they were turned off.
        expr: |
          label_replace(
            group by (job, instance) (last_over_time(quorate_agent_buffer_bytes[1d]))
              unless group by (job, instance) (quorate_agent_buffer_bytes),
            "node", "$1", "instance", "(.+)"
          )
            and on (node) up{job="kubelet"} == 1
            and on (job) count by (job) (last_over_time(quorate_agent_buffer_bytes[1h]))
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The agent on the Node {{ $labels.node }} is not reporting
          description: The logs or host metrics of that Node are not arriving, although its kubelet is up.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesAgentSilent"

      - alert: KubernetesAgentNotReadingLogs
        expr: |
          group by (instance) (quorate_agent_log_paused > 0 or quorate_agent_log_unreadable_files > 0)
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The agent on {{ $labels.instance }} is not reading all logs
          description: Lines are lost when their files are rotated. The agent's log names the cause.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesAgentNotReadingLogs"

      - alert: KubernetesApiErrors
        expr: |
          sum(rate(apiserver_request_total{job="apiserver", code=~"5.."}[5m]))
            / sum(rate(apiserver_request_total{job="apiserver"}[5m])) > 0.05
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The API server fails {{ $value | humanizePercentage }} of its requests
          description: Pods keep running, but rollouts, scaling and the replacement of pods may stop.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesApiErrors"

      - alert: KubernetesApiSlow
        # Kubernetes aims at one second for requests on a single object. This histogram leaves out the time of webhooks.
        expr: |
          1 - sum(rate(apiserver_request_sli_duration_seconds_bucket{job="apiserver", scope="resource", verb!~"WATCH|CONNECT", le=~"1|1.0"}[5m]))
            / sum(rate(apiserver_request_sli_duration_seconds_count{job="apiserver", scope="resource", verb!~"WATCH|CONNECT"}[5m])) > 0.05
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The API server takes more than a second for {{ $value | humanizePercentage }} of its requests
          description: Controllers fall behind, and may lose their leases.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesApiSlow"

      - alert: KubernetesDnsErrors
        # The second condition keeps a few failures in an idle cluster from alerting.
        expr: |
          sum(rate(coredns_dns_responses_total{job="coredns", rcode="SERVFAIL"}[5m]))
            / sum(rate(coredns_dns_responses_total{job="coredns"}[5m])) > 0.05
            and sum(rate(coredns_dns_responses_total{job="coredns", rcode="SERVFAIL"}[5m])) > 0.1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: CoreDNS fails {{ $value | humanizePercentage }} of its queries
          description: Pods can't resolve some names. Check the upstream servers and the log of CoreDNS.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesDnsErrors"

      - alert: KubernetesVolumeFull
        # Each kubelet that has mounted a volume reports it. Some file systems report no inodes, and 0 / 0 is never less than
        # anything. A read-only volume may be full, and so may one with kube-prometheus's label for exceptions.
        expr: |
          min by (namespace, persistentvolumeclaim) (
            kubelet_volume_stats_available_bytes{job="kubelet"} / kubelet_volume_stats_capacity_bytes < 0.05
              or kubelet_volume_stats_inodes_free{job="kubelet"} / kubelet_volume_stats_inodes < 0.05
          )
            unless on (namespace, persistentvolumeclaim) quorate_kubernetes_claim_read_only
            unless on (namespace, persistentvolumeclaim) kube_persistentvolumeclaim_labels{label_excluded_from_alerts="true"}
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: The volume of {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has {{ $value | humanizePercentage }} of its space or inodes left
          description: Writes fail when it is full. Enlarge the claim, or delete data.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesVolumeFull"

      - alert: KubernetesVolumeFullSoon
        expr: |
          group by (namespace, persistentvolumeclaim) (
            predict_linear(kubelet_volume_stats_available_bytes{job="kubelet"}[6h], 24 * 3600) < 0
              and kubelet_volume_stats_available_bytes / kubelet_volume_stats_capacity_bytes < 0.4
          )
            unless on (namespace, persistentvolumeclaim) ALERTS{alertname="KubernetesVolumeFull", alertstate="firing"}
            unless on (namespace, persistentvolumeclaim) quorate_kubernetes_claim_read_only
            unless on (namespace, persistentvolumeclaim) kube_persistentvolumeclaim_labels{label_excluded_from_alerts="true"}
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: The volume of {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} will be full within a day
          description: Stop the growth, or enlarge the claim.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesVolumeFullSoon"

      - alert: KubernetesContainerMemoryNearLimit
        # The working set would include cached files, with which a healthy database fills any limit. A limit of 0 means none.
        expr: |
          max by (namespace, pod, container) (
            container_memory_rss{job="kubelet", container!~"|POD"} / (container_spec_memory_limit_bytes > 0)
          ) > 0.95
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The container {{ $labels.container }} of {{ $labels.namespace }}/{{ $labels.pod }} uses {{ $value | humanizePercentage }} of its memory limit
          description: The kernel kills it at the limit. Raise the limit, or make it use less.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesContainerMemoryNearLimit"

  - name: kubernetes-certificates
    interval: 2m
    rules:
      - alert: KubernetesKubeletCertificateExpiring
        # A kubelet renews a certificate when a tenth of its life is left, at the latest. The second condition allows for short
        # lives.
        expr: |
          min by (node) (
            kubelet_certificate_manager_client_ttl_seconds{job="kubelet"} < 7 * 86400
              < max_over_time(kubelet_certificate_manager_client_ttl_seconds{job="kubelet"}[30d]) / 12
            or kubelet_certificate_manager_server_ttl_seconds{job="kubelet"} < 7 * 86400
              < max_over_time(kubelet_certificate_manager_server_ttl_seconds{job="kubelet"}[30d]) / 12
          )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A certificate of the kubelet on {{ $labels.node }} expires in {{ $value | humanizeDuration }}
          description: The kubelet should have renewed it. Look for pending requests in `kubectl get csr`.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesKubeletCertificateExpiring"

      - alert: KubernetesClientCertificateExpiring
        # If such certificates were in use eight days ago too, they are short-lived ones that are being renewed.
        expr: |
          sum(rate(apiserver_client_certificate_expiration_seconds_bucket{job="apiserver", le=~"604800|604800.0"}[10m]))
            / sum(rate(apiserver_client_certificate_expiration_seconds_count{job="apiserver"}[10m])) > 0.01
            unless sum(rate(apiserver_client_certificate_expiration_seconds_bucket{job="apiserver", le=~"604800|604800.0"}[1h] offset 8d)) > 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A client of the API server uses a certificate that expires within a week
          description: If it belongs to the control plane, the cluster stops working then.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesClientCertificateExpiring"

  - name: kubernetes-records
    interval: 30s
    rules:
      - record: node_namespace_pod_container:container_cpu_usage_seconds_total:sum_rate5m
        # Community dashboards read the CPU of containers under this name, and older ones under the next.
        expr: |
          sum by (node, namespace, pod, container) (rate(container_cpu_usage_seconds_total{job="kubelet", container!~"|POD"}[5m]))

      - record: node_namespace_pod_container:container_cpu_usage_seconds_total:sum_irate
        expr: |
          sum by (node, namespace, pod, container) (irate(container_cpu_usage_seconds_total{job="kubelet", container!~"|POD"}[5m]))
