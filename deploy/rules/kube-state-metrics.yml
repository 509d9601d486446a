# Alerts on what only kube-state-metrics knows. Where an alert of kubernetes-events.yml or kubernetes-objects.yml already
# covers the same pod or Node, these stay silent. Without those files, they cover their cases too, but later.

groups:
  - name: kube-state-metrics
    interval: 30s
    rules:
      - record: namespace_workload_pod:kube_pod_owner:relabel
        # This gives each pod its workload, under the name that community dashboards read. A Deployment owns its pods through a
        # ReplicaSet.
        expr: |
          group by (namespace, pod, workload, workload_type) (
            label_replace(
              label_replace(kube_pod_owner{job="kube-state-metrics", owner_kind="ReplicaSet"}, "replicaset", "$1", "owner_name", "(.+)")
                * on (namespace, replicaset) group_left (workload) group by (namespace, replicaset, workload) (
                  label_replace(kube_replicaset_owner{job="kube-state-metrics", owner_kind="Deployment"}, "workload", "$1", "owner_name", "(.+)")
                ),
              "workload_type", "deployment", "", ""
            )
            or label_replace(
              label_replace(kube_pod_owner{job="kube-state-metrics", owner_kind="StatefulSet"}, "workload", "$1", "owner_name", "(.+)"),
              "workload_type", "statefulset", "", ""
            )
            or label_replace(
              label_replace(kube_pod_owner{job="kube-state-metrics", owner_kind="DaemonSet"}, "workload", "$1", "owner_name", "(.+)"),
              "workload_type", "daemonset", "", ""
            )
            or label_replace(
              label_replace(kube_pod_owner{job="kube-state-metrics", owner_kind="Job"}, "workload", "$1", "owner_name", "(.+)"),
              "workload_type", "job", "", ""
            )
          )

      - record: namespace_workload:missing_replicas:max
        # A rollout that makes progress may lack replicas for a long time.
        expr: |
          max by (namespace, workload) (
            label_replace(
              max by (namespace, deployment) (
                kube_deployment_spec_replicas{job="kube-state-metrics"} - kube_deployment_status_replicas_available > 0
                  unless changes(kube_deployment_status_replicas_updated[5m]) > 0
              ),
              "workload", "$1", "deployment", "(.+)"
            )
            or
            label_replace(
              max by (namespace, statefulset) (
                kube_statefulset_replicas{job="kube-state-metrics"} - kube_statefulset_status_replicas_ready > 0
                  unless changes(kube_statefulset_status_replicas_updated[5m]) > 0
              ),
              "workload", "$1", "statefulset", "(.+)"
            )
            or
            label_replace(
              max by (namespace, daemonset) (
                kube_daemonset_status_desired_number_scheduled{job="kube-state-metrics"} - kube_daemonset_status_number_available > 0
                  unless changes(kube_daemonset_status_updated_number_scheduled[5m]) > 0
              ),
              "workload", "$1", "daemonset", "(.+)"
            )
          )

      - alert: KubernetesReplicasMissing
        # The pods on a Node that is not ready explain as many missing replicas, but no more.
        expr: |
          namespace_workload:missing_replicas:max
            unless on (namespace, workload) (
              namespace_workload_pod:kube_pod_owner:relabel and on (namespace, pod)
                ALERTS{alertstate="firing", alertname=~"Kubernetes(ContainerCrashLooping|ImagePullFails|ContainerNotCreated|MountFails|PodNotScheduled)"}
            )
            unless on (namespace, workload) (
              namespace_workload:missing_replicas:max <= count by (namespace, workload) (
                namespace_workload_pod:kube_pod_owner:relabel and on (namespace, pod) namespace_pod:kubernetes_node_not_ready:group
              )
            )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.namespace }}/{{ $labels.workload }} lacks {{ $value }} of its replicas"
          description: Its pods are not ready, or can't be created.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesReplicasMissing"

      - alert: KubernetesRolloutStuck
        expr: |
          group by (namespace, workload) (
            label_replace(
              kube_deployment_status_condition{job="kube-state-metrics", condition="Progressing", status="false"} == 1,
              "workload", "$1", "deployment", "(.+)"
            )
          )
            unless on (namespace, workload) ALERTS{alertname="KubernetesReplicasMissing"}
            unless on (namespace, workload) (
              namespace_workload_pod:kube_pod_owner:relabel and on (namespace, pod)
                ALERTS{alertstate="firing", alertname=~"Kubernetes(ContainerCrashLooping|ImagePullFails|ContainerNotCreated|MountFails|PodNotScheduled)"}
            )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The rollout of {{ $labels.namespace }}/{{ $labels.workload }} is stuck
          description: The old pods still serve, but the new ones don't become ready.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesRolloutStuck"

      - alert: KubernetesJobFailed
        # A failed Job can stay for ever, so only the first six hours count.
        expr: |
          group by (namespace, job_name) (kube_job_failed{job="kube-state-metrics", condition="true"} == 1)
            unless group by (namespace, job_name) (last_over_time(kube_job_failed{job="kube-state-metrics", condition="true"}[1h] offset 6h) == 1)
        labels:
          severity: warning
        annotations:
          summary: The Job {{ $labels.namespace }}/{{ $labels.job_name }} has failed
          description: Kubernetes doesn't try it again. The logs of its pods say why.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesJobFailed"

      - alert: KubernetesNodeUnhealthy
        expr: |
          group by (node, condition) (
            kube_node_status_condition{job="kube-state-metrics", condition=~"(Memory|Disk|PID)Pressure|NetworkUnavailable", status="true"} == 1
              or (
                kube_node_status_condition{job="kube-state-metrics", condition="Ready", status="true"} == 0
                  unless on (node) node:kubernetes_not_ready:group
              )
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The condition {{ $labels.condition }} of the Node {{ $labels.node }} is bad
          description: The Node takes no new pods, and may evict those that it has.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesNodeUnhealthy"

      - alert: KubernetesTooManyPods
        # A kubelet doesn't report its own limit. One full Node does no harm while others have room.
        expr: |
          sum(max by (node) (kubelet_running_pods{job="kubelet"}))
            / sum(max by (node) (kube_node_status_allocatable{job="kube-state-metrics", resource="pods"})) > 0.9
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The Nodes run {{ $value | humanizePercentage }} of the pods that they allow
          description: New pods will stay pending, even with free CPU and memory.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesTooManyPods"

      - alert: KubernetesClaimNotBound
        # With WaitForFirstConsumer, a claim that no pod uses is pending on purpose.
        expr: |
          group by (namespace, persistentvolumeclaim, phase) (kube_persistentvolumeclaim_status_phase{job="kube-state-metrics", phase=~"Pending|Lost"} == 1)
            and on (namespace, persistentvolumeclaim) (
              kube_pod_spec_volumes_persistentvolumeclaims_info{job="kube-state-metrics"}
                unless on (namespace, pod) ALERTS{alertname="KubernetesPodNotScheduled", alertstate="firing"}
            )
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The claim {{ $labels.namespace }}/{{ $labels.persistentvolumeclaim }} has no volume
          description: A pod waits for it. `kubectl describe pvc` says why.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesClaimNotBound"

      - alert: KubernetesContainerOutOfMemory
        expr: |
          group by (namespace, pod, container) (
            kube_pod_container_status_last_terminated_reason{job="kube-state-metrics", reason="OOMKilled"} == 1
              and on (namespace, pod, container) increase(kube_pod_container_status_restarts_total{job="kube-state-metrics"}[15m]) > 0
          )
            unless on (namespace, pod, container) ALERTS{alertname="KubernetesContainerCrashLooping", alertstate="firing"}
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: The container {{ $labels.container }} of {{ $labels.namespace }}/{{ $labels.pod }} was killed for lack of memory
          description: It was restarted. Raise its limit, or make it use less.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesContainerOutOfMemory"
