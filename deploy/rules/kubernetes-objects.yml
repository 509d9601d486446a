# Alerts on the states of Nodes and pods, which Quorate's nodes watch and show among their own metrics.
#
# Those metrics get no stale markers, so a series counts for a minute after its last sample, and each `for` includes that
# minute. `keep_firing_for` spans a restart of all nodes.
# Other files read the recording rules, and so stay silent about what follows from a Node that is not ready.

groups:
  - name: kubernetes-objects
    interval: 15s
    rules:
      - record: instance:kubernetes_states_old:group
        # A node that can't reach the API server shows the last states that it knew. They count only while no node knows better.
        expr: |
          group by (instance) (last_over_time(quorate_kubernetes_states_current[1m]) == 0)
            and on () last_over_time(quorate_kubernetes_states_current[1m]) == 1

      - record: cluster:kubernetes_states_unknown:max
        # A node that starts while the API server is down knows no states, which must not resolve the alerts.
        expr: max(last_over_time(quorate_kubernetes_states_current[1m])) == 0

      - record: node:kubernetes_not_ready:group
        expr: |
          group by (node) (
            last_over_time(quorate_kubernetes_node_not_ready[1m]) unless on (instance) instance:kubernetes_states_old:group
          )

      - record: namespace_pod:kubernetes_node_not_ready:group
        expr: |
          group by (namespace, pod) (
            last_over_time(quorate_kubernetes_pod_on_node_not_ready[1m]) unless on (instance) instance:kubernetes_states_old:group
          )

      - alert: KubernetesNodeNotReady
        # A Node that was drained may stay down. `for` leaves a new Node the time to start.
        expr: |
          group by (node) (
            last_over_time(quorate_kubernetes_node_not_ready{planned="false"}[1m]) unless on (instance) instance:kubernetes_states_old:group
              or ALERTS{alertname="KubernetesNodeNotReady", alertstate="firing"} and on () cluster:kubernetes_states_unknown:max
          )
        for: 6m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: The Node {{ $labels.node }} is not ready
          description: Its pods get no traffic, and are being replaced on other Nodes.
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesNodeNotReady"

      - alert: KubernetesPodNotScheduled
        # `for` leaves an autoscaler the time to add a Node.
        expr: |
          group by (namespace, pod) (
            last_over_time(quorate_kubernetes_pod_not_scheduled[1m]) unless on (instance) instance:kubernetes_states_old:group
              or ALERTS{alertname="KubernetesPodNotScheduled", alertstate="firing"} and on () cluster:kubernetes_states_unknown:max
          )
        for: 11m
        keep_firing_for: 1m
        labels:
          severity: warning
        annotations:
          summary: The pod {{ $labels.namespace }}/{{ $labels.pod }} fits on no Node
          description: "`kubectl describe pod` says what each Node lacks."
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesPodNotScheduled"
