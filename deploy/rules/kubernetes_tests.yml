# quorate rules test kubernetes_tests.yml
#
# That command evaluates no LogQL, so ui/tests/kubernetes_events.test.mjs tests kubernetes-events.yml.

rule_files: [kubernetes-objects.yml, kubernetes.yml, kube-state-metrics.yml, hosts.yml]
evaluation_interval: 30s

tests:
  - name: a target fails, one was never reachable, and two are on a drained Node
    interval: 1m
    input_series:
      - series: up{job="kubelet", instance="a", node="a", metrics_path="/metrics"}
        values: 1x4 0x20 1x5
      - series: up{job="kubelet", instance="a", node="a", metrics_path="/metrics/cadvisor"}
        values: 1x4 0x20 1x5
      - series: up{job="coredns", instance="hidden"}
        values: 0x30
      - series: up{job="kubelet", instance="b", node="b"}
        values: 1x4 0x25
      - series: up{job="cart", instance="c", namespace="shop", pod="cart"}
        values: 1x4 0x25
      - series: quorate_kubernetes_node_not_ready{node="b", planned="true"}
        values: 1x30
      - series: quorate_kubernetes_pod_on_node_not_ready{namespace="shop", pod="cart", node="b"}
        values: 1x30
      - series: up{job="kubelet", instance="d", node="d"}
        values: 1x30
    alert_rule_test:
      - {eval_time: 16m, alertname: KubernetesAllTargetsDown}
      - {eval_time: 16m, alertname: TargetDown}
      - {eval_time: 16m, alertname: KubernetesNodeNotReady}
      - {eval_time: 14m, alertname: KubernetesTargetDown}
      - eval_time: 16m
        alertname: KubernetesTargetDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kubelet, instance: a, node: a}
            exp_annotations:
              summary: The target a of kubelet is down
              description: Its metrics are missing, so other alerts can't fire. `quorate scrape targets` shows the error.
              runbook_url: /runbooks?page=KubernetesTargetDown
      - {eval_time: 28m, alertname: KubernetesTargetDown}

  - name: all pods of CoreDNS fail, and a firewall hides the kubelet of a new Node
    interval: 1m
    input_series:
      - series: up{job="coredns", instance="a"}
        values: 1x4 0x20
      - series: up{job="coredns", instance="b"}
        values: 1x4 0x20
      - series: up{job="kubelet", instance="old", node="old"}
        values: 1x25
      - series: up{job="kubelet", instance="new", node="new"}
        values: 0x25
    alert_rule_test:
      - {eval_time: 20m, alertname: TargetDown}
      - eval_time: 20m
        alertname: KubernetesAllTargetsDown
        exp_alerts:
          - exp_labels: {severity: critical, job: coredns}
            exp_annotations:
              summary: All targets of coredns are down
              description: The component may be down in the whole cluster. `quorate scrape targets` shows the errors.
              runbook_url: /runbooks?page=KubernetesAllTargetsDown
      - eval_time: 20m
        alertname: KubernetesTargetDown
        exp_alerts:
          - exp_labels: {severity: warning, job: kubelet, instance: new, node: new}
            exp_annotations:
              summary: The target new of kubelet is down
              description: Its metrics are missing, so other alerts can't fire. `quorate scrape targets` shows the error.
              runbook_url: /runbooks?page=KubernetesTargetDown

  - name: a dead Node explains the missing pod of one DaemonSet, but not all those of another
    interval: 1m
    input_series:
      - series: kube_daemonset_status_desired_number_scheduled{job="kube-state-metrics", namespace="sys", daemonset="logs"}
        values: 5x20
      - series: kube_daemonset_status_number_available{job="kube-state-metrics", namespace="sys", daemonset="logs"}
        values: 4x20
      - series: kube_daemonset_status_desired_number_scheduled{job="kube-state-metrics", namespace="sys", daemonset="cni"}
        values: 5x20
      - series: kube_daemonset_status_number_available{job="kube-state-metrics", namespace="sys", daemonset="cni"}
        values: 2x20
      - series: kube_pod_owner{job="kube-state-metrics", namespace="sys", pod="logs-a", owner_kind="DaemonSet", owner_name="logs"}
        values: 1x20
      - series: kube_pod_owner{job="kube-state-metrics", namespace="sys", pod="cni-a", owner_kind="DaemonSet", owner_name="cni"}
        values: 1x20
      - series: quorate_kubernetes_pod_on_node_not_ready{namespace="sys", pod="logs-a", node="a"}
        values: 1x20
      - series: quorate_kubernetes_pod_on_node_not_ready{namespace="sys", pod="cni-a", node="a"}
        values: 1x20
    alert_rule_test:
      - eval_time: 18m
        alertname: KubernetesReplicasMissing
        exp_alerts:
          - exp_labels: {severity: warning, namespace: sys, workload: cni}
            exp_annotations:
              summary: sys/cni lacks 3 of its replicas
              description: Its pods are not ready, or can't be created.
              runbook_url: /runbooks?page=KubernetesReplicasMissing

  - name: the only node restarts while the API server is down, and forgets a dead Node
    interval: 15s
    input_series:
      - series: quorate_kubernetes_node_not_ready{instance="1", node="dead", planned="false"}
        values: 1x40
      - series: quorate_kubernetes_states_current{instance="1"}
        values: 1x30 0x50 1x40
    alert_rule_test:
      - eval_time: 19m
        alertname: KubernetesNodeNotReady
        exp_alerts:
          - exp_labels: {severity: warning, node: dead}
            exp_annotations:
              summary: The Node dead is not ready
              description: Its pods get no traffic, and are being replaced on other Nodes.
              runbook_url: /runbooks?page=KubernetesNodeNotReady
      - {eval_time: 24m, alertname: KubernetesNodeNotReady}

  - name: a Node dies and a pod fits nowhere, while others recover just in time
    interval: 15s
    input_series:
      - series: quorate_kubernetes_node_not_ready{instance="1", node="dead", planned="false"}
        values: 1x10
      - series: quorate_kubernetes_node_not_ready{instance="2", node="dead", planned="false"}
        values: 1x60
      - series: quorate_kubernetes_node_not_ready{instance="2", node="new", planned="false"}
        values: 1x19
      - series: quorate_kubernetes_node_not_ready{instance="3", node="recovered", planned="false"}
        values: 1x60
      - series: quorate_kubernetes_states_current{instance="3"}
        values: 0x60
      - series: quorate_kubernetes_states_current{instance="2"}
        values: 1x60
      - series: quorate_kubernetes_pod_not_scheduled{namespace="shop", pod="large"}
        values: 1x60
      - series: quorate_kubernetes_pod_not_scheduled{namespace="shop", pod="cancelled"}
        values: 1x39
    alert_rule_test:
      - {eval_time: 5m45s, alertname: KubernetesNodeNotReady}
      - eval_time: 6m
        alertname: KubernetesNodeNotReady
        exp_alerts:
          - exp_labels: {severity: warning, node: dead}
            exp_annotations:
              summary: The Node dead is not ready
              description: Its pods get no traffic, and are being replaced on other Nodes.
              runbook_url: /runbooks?page=KubernetesNodeNotReady
      - eval_time: 11m
        alertname: KubernetesPodNotScheduled
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: large}
            exp_annotations:
              summary: The pod shop/large fits on no Node
              description: "`kubectl describe pod` says what each Node lacks."
              runbook_url: /runbooks?page=KubernetesPodNotScheduled
      - {eval_time: 18m, alertname: KubernetesNodeNotReady}
      - {eval_time: 18m, alertname: KubernetesPodNotScheduled}

  - name: kube-prometheus's own warning covers a job
    interval: 1m
    input_series:
      - series: up{job="kube-proxy", namespace="kube-system", service="kube-proxy", instance="a"}
        values: 0x10
      - series: ALERTS{alertname="TargetDown", alertstate="pending", severity="warning", job="kube-proxy", namespace="kube-system", service="kube-proxy"}
        values: 1x10
    alert_rule_test:
      - {eval_time: 8m, alertname: TargetDown}

  - name: a job is turned off
    interval: 1m
    input_series:
      - series: up{job="coredns", instance="a"}
        values: 1x4 stale
      - series: up{job="kubelet", instance="a"}
        values: 1x70
    alert_rule_test:
      - {eval_time: 14m, alertname: KubernetesTargetsMissing}
      - eval_time: 16m
        alertname: KubernetesTargetsMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: coredns}
            exp_annotations:
              summary: The job coredns has no targets any more
              description: Its metrics are missing, so other alerts can't fire.
              runbook_url: /runbooks?page=KubernetesTargetsMissing
      - {eval_time: 66m, alertname: KubernetesTargetsMissing}

  - name: the agents stop on a Node that stays and on one that is removed, and a third Node never had one
    interval: 1m
    input_series:
      - series: quorate_agent_buffer_bytes{instance="a"}
        values: 0x5
      - series: quorate_agent_buffer_bytes{instance="b"}
        values: 0x5
      - series: up{job="kubelet", node="a"}
        values: 1x70
      - series: up{job="kubelet", node="b"}
        values: 1x5
      - series: up{job="kubelet", node="c"}
        values: 1x70
    alert_rule_test:
      - {eval_time: 14m, alertname: KubernetesAgentSilent}
      - eval_time: 16m
        alertname: KubernetesAgentSilent
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, node: a}
            exp_annotations:
              summary: The agent on the Node a is not reporting
              description: The logs or host metrics of that Node are not arriving, although its kubelet is up.
              runbook_url: /runbooks?page=KubernetesAgentSilent
      - {eval_time: 66m, alertname: KubernetesAgentSilent}

  - name: one of an agent's two containers stops
    interval: 1m
    input_series:
      - series: quorate_agent_buffer_bytes{job="host", instance="a"}
        values: 0x20
      - series: quorate_agent_buffer_bytes{job="logs", instance="a"}
        values: 0x5
      - series: up{job="kubelet", node="a"}
        values: 1x20
    alert_rule_test:
      - eval_time: 16m
        alertname: KubernetesAgentSilent
        exp_alerts:
          - exp_labels: {severity: warning, job: logs, instance: a, node: a}
            exp_annotations:
              summary: The agent on the Node a is not reporting
              description: The logs or host metrics of that Node are not arriving, although its kubelet is up.
              runbook_url: /runbooks?page=KubernetesAgentSilent

  - name: an agent can't read a file
    interval: 1m
    input_series:
      - series: quorate_agent_log_paused{instance="a"}
        values: 0x20
      - series: quorate_agent_log_unreadable_files{instance="a"}
        values: 1x17 0x2
    alert_rule_test:
      - {eval_time: 14m, alertname: KubernetesAgentNotReadingLogs}
      - eval_time: 16m
        alertname: KubernetesAgentNotReadingLogs
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: The agent on a is not reading all logs
              description: Lines are lost when their files are rotated. The agent's log names the cause.
              runbook_url: /runbooks?page=KubernetesAgentNotReadingLogs
      - {eval_time: 19m, alertname: KubernetesAgentNotReadingLogs}

  - name: the API server fails and is slow, and slow lists don't count
    interval: 1m
    input_series:
      - series: apiserver_request_total{job="apiserver", code="200"}
        values: 0+600x30
      - series: apiserver_request_total{job="apiserver", code="404"}
        values: 0+300x30
      - series: apiserver_request_total{job="apiserver", code="503"}
        values: 0+100x20 2000x9
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver", scope="resource", verb="PUT", le="1.0"}
        values: 0+75x30
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver", scope="resource", verb="PUT"}
        values: 0+100x30
      - series: apiserver_request_sli_duration_seconds_bucket{job="apiserver", scope="cluster", verb="LIST", le="1.0"}
        values: 0x30
      - series: apiserver_request_sli_duration_seconds_count{job="apiserver", scope="cluster", verb="LIST"}
        values: 0+100x30
    alert_rule_test:
      - {eval_time: 9m, alertname: KubernetesApiErrors}
      - eval_time: 12m
        alertname: KubernetesApiErrors
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The API server fails 10% of its requests
              description: Pods keep running, but rollouts, scaling and the replacement of pods may stop.
              runbook_url: /runbooks?page=KubernetesApiErrors
      - {eval_time: 26m, alertname: KubernetesApiErrors}
      - {eval_time: 14m, alertname: KubernetesApiSlow}
      - eval_time: 17m
        alertname: KubernetesApiSlow
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The API server takes more than a second for 25% of its requests
              description: Controllers fall behind, and may lose their leases.
              runbook_url: /runbooks?page=KubernetesApiSlow

  - name: CoreDNS fails, and then is almost idle
    interval: 1m
    input_series:
      - series: coredns_dns_responses_total{job="coredns", rcode="NXDOMAIN"}
        values: 0+240x15 3600x15
      - series: coredns_dns_responses_total{job="coredns", rcode="SERVFAIL"}
        values: 0+60x15 901+1x15
    alert_rule_test:
      - {eval_time: 9m, alertname: KubernetesDnsErrors}
      - eval_time: 12m
        alertname: KubernetesDnsErrors
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: CoreDNS fails 20% of its queries
              description: Pods can't resolve some names. Check the upstream servers and the log of CoreDNS.
              runbook_url: /runbooks?page=KubernetesDnsErrors
      - {eval_time: 25m, alertname: KubernetesDnsErrors}

  - name: one volume fills up, another has no inodes left, and a full one is read-only
    interval: 1m
    input_series:
      - series: kubelet_volume_stats_available_bytes{job="kubelet", namespace="shop", persistentvolumeclaim="db"}
        values: 300-2x140
      - series: kubelet_volume_stats_capacity_bytes{job="kubelet", namespace="shop", persistentvolumeclaim="db"}
        values: 1000x140
      - series: kubelet_volume_stats_inodes_free{job="kubelet", namespace="shop", persistentvolumeclaim="db"}
        values: 0x140
      - series: kubelet_volume_stats_inodes{job="kubelet", namespace="shop", persistentvolumeclaim="db"}
        values: 0x140
      - series: kubelet_volume_stats_inodes_free{job="kubelet", namespace="shop", persistentvolumeclaim="mail"}
        values: 1x10 50x130
      - series: kubelet_volume_stats_inodes{job="kubelet", namespace="shop", persistentvolumeclaim="mail"}
        values: 100x140
      - series: kubelet_volume_stats_available_bytes{job="kubelet", namespace="shop", persistentvolumeclaim="models"}
        values: 0x140
      - series: kubelet_volume_stats_capacity_bytes{job="kubelet", namespace="shop", persistentvolumeclaim="models"}
        values: 1000x140
      - series: quorate_kubernetes_claim_read_only{namespace="shop", persistentvolumeclaim="models"}
        values: 1x140
    alert_rule_test:
      - eval_time: 6m
        alertname: KubernetesVolumeFull
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, persistentvolumeclaim: mail}
            exp_annotations:
              summary: The volume of shop/mail has 1% of its space or inodes left
              description: Writes fail when it is full. Enlarge the claim, or delete data.
              runbook_url: /runbooks?page=KubernetesVolumeFull
      - {eval_time: 50m, alertname: KubernetesVolumeFull}
      - {eval_time: 50m, alertname: KubernetesVolumeFullSoon}
      - eval_time: 70m
        alertname: KubernetesVolumeFullSoon
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, persistentvolumeclaim: db}
            exp_annotations:
              summary: The volume of shop/db will be full within a day
              description: Stop the growth, or enlarge the claim.
              runbook_url: /runbooks?page=KubernetesVolumeFullSoon
      - eval_time: 135m
        alertname: KubernetesVolumeFull
        exp_alerts:
          - exp_labels: {severity: critical, namespace: shop, persistentvolumeclaim: db}
            exp_annotations:
              summary: The volume of shop/db has 3% of its space or inodes left
              description: Writes fail when it is full. Enlarge the claim, or delete data.
              runbook_url: /runbooks?page=KubernetesVolumeFull
      - {eval_time: 135m, alertname: KubernetesVolumeFullSoon}

  - name: only containers count, and only those with a limit alert
    interval: 1m
    input_series:
      - series: container_memory_rss{job="kubelet", node="a", namespace="shop", pod="cart", container="web"}
        values: 98x20
      - series: container_spec_memory_limit_bytes{job="kubelet", node="a", namespace="shop", pod="cart", container="web"}
        values: 100x20
      - series: container_memory_rss{job="kubelet", node="a", namespace="shop", pod="cart", container="free"}
        values: 98x20
      - series: container_spec_memory_limit_bytes{job="kubelet", node="a", namespace="shop", pod="cart", container="free"}
        values: 0x20
      - series: container_memory_rss{job="kubelet", node="a", namespace="shop", pod="cart", container=""}
        values: 98x20
      - series: container_spec_memory_limit_bytes{job="kubelet", node="a", namespace="shop", pod="cart", container=""}
        values: 100x20
      - series: container_cpu_usage_seconds_total{job="kubelet", node="a", namespace="shop", pod="cart", container="web"}
        values: 0+30x20
      - series: container_cpu_usage_seconds_total{job="kubelet", node="a", namespace="shop", pod="cart", container=""}
        values: 0+30x20
    alert_rule_test:
      - {eval_time: 14m, alertname: KubernetesContainerMemoryNearLimit}
      - eval_time: 16m
        alertname: KubernetesContainerMemoryNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: cart, container: web}
            exp_annotations:
              summary: The container web of shop/cart uses 98% of its memory limit
              description: The kernel kills it at the limit. Raise the limit, or make it use less.
              runbook_url: /runbooks?page=KubernetesContainerMemoryNearLimit
    promql_expr_test:
      - expr: sum(node_namespace_pod_container:container_cpu_usage_seconds_total:sum_rate5m)
        eval_time: 10m
        exp_samples:
          - {labels: '{}', value: 0.5}
      - expr: sum(node_namespace_pod_container:container_cpu_usage_seconds_total:sum_irate)
        eval_time: 10m
        exp_samples:
          - {labels: '{}', value: 0.5}

  - name: one kubelet renews a short-lived certificate, and another doesn't
    interval: 1m
    input_series:
      - series: kubelet_certificate_manager_client_ttl_seconds{job="kubelet", node="a"}
        values: 86400 9000x10 86400x20
      - series: kubelet_certificate_manager_server_ttl_seconds{job="kubelet", node="b"}
        values: 86400 3600x30
    alert_rule_test:
      - {eval_time: 14m, alertname: KubernetesKubeletCertificateExpiring}
      - eval_time: 20m
        alertname: KubernetesKubeletCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, node: b}
            exp_annotations:
              summary: A certificate of the kubelet on b expires in 1h 0m 0s
              description: The kubelet should have renewed it. Look for pending requests in `kubectl get csr`.
              runbook_url: /runbooks?page=KubernetesKubeletCertificateExpiring

  - name: a client's certificate enters its last week
    interval: 1m
    input_series:
      - series: apiserver_client_certificate_expiration_seconds_bucket{job="apiserver", le="604800.0"}
        values: 0x10 0+10x80
      - series: apiserver_client_certificate_expiration_seconds_count{job="apiserver"}
        values: 0+100x91
    alert_rule_test:
      - {eval_time: 65m, alertname: KubernetesClientCertificateExpiring}
      - eval_time: 80m
        alertname: KubernetesClientCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A client of the API server uses a certificate that expires within a week
              description: If it belongs to the control plane, the cluster stops working then.
              runbook_url: /runbooks?page=KubernetesClientCertificateExpiring

  - name: workloads lack replicas, but one rolls out and another has an alert on events
    interval: 1m
    input_series:
      - series: kube_deployment_spec_replicas{job="kube-state-metrics", namespace="shop", deployment="cart"}
        values: 3x20
      - series: kube_deployment_status_replicas_available{job="kube-state-metrics", namespace="shop", deployment="cart"}
        values: 1x20
      - series: kube_deployment_status_replicas_updated{job="kube-state-metrics", namespace="shop", deployment="cart"}
        values: 3x20
      - series: kube_deployment_spec_replicas{job="kube-state-metrics", namespace="shop", deployment="rolling"}
        values: 30x20
      - series: kube_deployment_status_replicas_available{job="kube-state-metrics", namespace="shop", deployment="rolling"}
        values: 29x20
      - series: kube_deployment_status_replicas_updated{job="kube-state-metrics", namespace="shop", deployment="rolling"}
        values: 0+1x20
      - series: kube_deployment_spec_replicas{job="kube-state-metrics", namespace="shop", deployment="crashing"}
        values: 1x20
      - series: kube_deployment_status_replicas_available{job="kube-state-metrics", namespace="shop", deployment="crashing"}
        values: 0x20
      - series: kube_deployment_status_replicas_updated{job="kube-state-metrics", namespace="shop", deployment="crashing"}
        values: 1x20
      - series: kube_deployment_status_condition{job="kube-state-metrics", namespace="shop", deployment="cart", condition="Progressing", status="false"}
        values: 1x20
      - series: kube_deployment_status_condition{job="kube-state-metrics", namespace="shop", deployment="crashing", condition="Progressing", status="false"}
        values: 1x20
      - series: kube_deployment_status_condition{job="kube-state-metrics", namespace="shop", deployment="old", condition="Progressing", status="false"}
        values: 1x20
      - series: kube_pod_owner{job="kube-state-metrics", namespace="shop", pod="crashing-1-a", owner_kind="ReplicaSet", owner_name="crashing-1"}
        values: 1x20
      - series: kube_replicaset_owner{job="kube-state-metrics", namespace="shop", replicaset="crashing-1", owner_kind="Deployment", owner_name="crashing"}
        values: 1x20
      - series: ALERTS{alertname="KubernetesContainerCrashLooping", alertstate="firing", namespace="shop", pod="crashing-1-a"}
        values: 1x20
      - series: kube_pod_owner{job="kube-state-metrics", namespace="shop", pod="db-0", owner_kind="StatefulSet", owner_name="db"}
        values: 1x20
      - series: kube_statefulset_replicas{job="kube-state-metrics", namespace="shop", statefulset="db"}
        values: 3x20
      - series: kube_statefulset_status_replicas_ready{job="kube-state-metrics", namespace="shop", statefulset="db"}
        values: 2x20
      - series: kube_daemonset_status_desired_number_scheduled{job="kube-state-metrics", namespace="shop", daemonset="proxy"}
        values: 5x20
      - series: kube_daemonset_status_number_available{job="kube-state-metrics", namespace="shop", daemonset="proxy"}
        values: 2x20
    alert_rule_test:
      - {eval_time: 14m, alertname: KubernetesReplicasMissing}
      - eval_time: 16m
        alertname: KubernetesReplicasMissing
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, workload: cart}
            exp_annotations:
              summary: shop/cart lacks 2 of its replicas
              description: Its pods are not ready, or can't be created.
              runbook_url: /runbooks?page=KubernetesReplicasMissing
          - exp_labels: {severity: warning, namespace: shop, workload: db}
            exp_annotations:
              summary: shop/db lacks 1 of its replicas
              description: Its pods are not ready, or can't be created.
              runbook_url: /runbooks?page=KubernetesReplicasMissing
          - exp_labels: {severity: warning, namespace: shop, workload: proxy}
            exp_annotations:
              summary: shop/proxy lacks 3 of its replicas
              description: Its pods are not ready, or can't be created.
              runbook_url: /runbooks?page=KubernetesReplicasMissing
      - {eval_time: 4m, alertname: KubernetesRolloutStuck}
      - eval_time: 16m
        alertname: KubernetesRolloutStuck
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, workload: old}
            exp_annotations:
              summary: The rollout of shop/old is stuck
              description: The old pods still serve, but the new ones don't become ready.
              runbook_url: /runbooks?page=KubernetesRolloutStuck
    promql_expr_test:
      - expr: namespace_workload_pod:kube_pod_owner:relabel
        eval_time: 5m
        exp_samples:
          - {labels: 'namespace_workload_pod:kube_pod_owner:relabel{namespace="shop", pod="crashing-1-a", workload="crashing", workload_type="deployment"}', value: 1}
          - {labels: 'namespace_workload_pod:kube_pod_owner:relabel{namespace="shop", pod="db-0", workload="db", workload_type="statefulset"}', value: 1}

  - name: a Job fails and stays
    interval: 4m
    input_series:
      - series: kube_job_failed{job="kube-state-metrics", namespace="shop", job_name="report", condition="true"}
        values: _x2 1x100
    alert_rule_test:
      - {eval_time: 4m, alertname: KubernetesJobFailed}
      - eval_time: 12m
        alertname: KubernetesJobFailed
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, job_name: report}
            exp_annotations:
              summary: The Job shop/report has failed
              description: Kubernetes doesn't try it again. The logs of its pods say why.
              runbook_url: /runbooks?page=KubernetesJobFailed
      - {eval_time: 6h12m, alertname: KubernetesJobFailed}

  - name: Nodes are unhealthy and full, and one has an alert on events
    interval: 1m
    input_series:
      - series: kube_node_status_condition{job="kube-state-metrics", node="a", condition="DiskPressure", status="true"}
        values: 1x20
      - series: kube_node_status_condition{job="kube-state-metrics", node="a", condition="Ready", status="true"}
        values: 1x20
      - series: kube_node_status_condition{job="kube-state-metrics", node="b", condition="Ready", status="true"}
        values: 0x20
      - series: kube_node_status_condition{job="kube-state-metrics", node="c", condition="Ready", status="true"}
        values: 0x20
      - series: quorate_kubernetes_node_not_ready{node="c", planned="false"}
        values: 1x20
      - series: kubelet_running_pods{job="kubelet", node="a"}
        values: 95x20
      - series: kube_node_status_allocatable{job="kube-state-metrics", node="a", resource="pods"}
        values: 100x20
    alert_rule_test:
      - {eval_time: 4m, alertname: KubernetesNodeUnhealthy}
      - eval_time: 6m
        alertname: KubernetesNodeUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, node: a, condition: DiskPressure}
            exp_annotations:
              summary: The condition DiskPressure of the Node a is bad
              description: The Node takes no new pods, and may evict those that it has.
              runbook_url: /runbooks?page=KubernetesNodeUnhealthy
          - exp_labels: {severity: warning, node: b, condition: Ready}
            exp_annotations:
              summary: The condition Ready of the Node b is bad
              description: The Node takes no new pods, and may evict those that it has.
              runbook_url: /runbooks?page=KubernetesNodeUnhealthy
      - {eval_time: 14m, alertname: KubernetesTooManyPods}
      - eval_time: 16m
        alertname: KubernetesTooManyPods
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The Nodes run 95% of the pods that they allow
              description: New pods will stay pending, even with free CPU and memory.
              runbook_url: /runbooks?page=KubernetesTooManyPods

  - name: a pod waits for one of two pending claims
    interval: 1m
    input_series:
      - series: kube_persistentvolumeclaim_status_phase{job="kube-state-metrics", namespace="shop", persistentvolumeclaim="db", phase="Pending"}
        values: 1x20
      - series: kube_persistentvolumeclaim_status_phase{job="kube-state-metrics", namespace="shop", persistentvolumeclaim="spare", phase="Pending"}
        values: 1x20
      - series: kube_pod_spec_volumes_persistentvolumeclaims_info{job="kube-state-metrics", namespace="shop", pod="db-0", persistentvolumeclaim="db"}
        values: 1x20
    alert_rule_test:
      - {eval_time: 14m, alertname: KubernetesClaimNotBound}
      - eval_time: 16m
        alertname: KubernetesClaimNotBound
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, persistentvolumeclaim: db, phase: Pending}
            exp_annotations:
              summary: The claim shop/db has no volume
              description: A pod waits for it. `kubectl describe pvc` says why.
              runbook_url: /runbooks?page=KubernetesClaimNotBound

  - name: a container is killed once
    interval: 1m
    input_series:
      - series: kube_pod_container_status_restarts_total{job="kube-state-metrics", namespace="shop", pod="cart", container="web"}
        values: 0x4 1x20
      - series: kube_pod_container_status_last_terminated_reason{job="kube-state-metrics", namespace="shop", pod="cart", container="web", reason="OOMKilled"}
        values: _x5 1x20
    alert_rule_test:
      - {eval_time: 4m, alertname: KubernetesContainerOutOfMemory}
      - eval_time: 8m
        alertname: KubernetesContainerOutOfMemory
        exp_alerts:
          - exp_labels: {severity: warning, namespace: shop, pod: cart, container: web}
            exp_annotations:
              summary: The container web of shop/cart was killed for lack of memory
              description: It was restarted. Raise its limit, or make it use less.
              runbook_url: /runbooks?page=KubernetesContainerOutOfMemory
      - {eval_time: 21m, alertname: KubernetesContainerOutOfMemory}
