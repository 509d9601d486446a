# Alerts in LogQL on the events of Kubernetes, which the nodes store with operator.store_events.
#
# After 25 events about a pod, a kubelet sends only one in five minutes, but keeps counting. So these rules read the
# event's own count instead of counting lines, and their range of 15 minutes spans the gaps.

groups:
  - name: kubernetes-events
    language: logql
    interval: 15s
    rules:
      - alert: KubernetesContainerCrashLooping
        # A container that fails twice while it waits for another service stays below this count.
        expr: |
          max_over_time(
            {job="kubernetes-events", kind="Pod", type="Warning"} |= "restarting failed container" | reason="BackOff"
              | label_format pod=name | unwrap count | __error__="" [15m]
          ) by (namespace, pod, container) >= 4
        labels:
          severity: warning
        annotations:
          summary: The container {{ $labels.container }} of {{ $labels.namespace }}/{{ $labels.pod }} keeps crashing
          description: "`kubectl logs --previous` shows the output of its last run."
          events: |-
            {{ range lines }}{{ .Time.Format "15:04:05" }} {{ .Text }}
            {{ end }}
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesContainerCrashLooping"

      - alert: KubernetesImagePullFails
        expr: |
          max_over_time(
            {job="kubernetes-events", kind="Pod", type="Warning"} |~ `ErrImage|ImagePullBackOff|InvalidImageName` | reason="Failed"
              | label_format pod=name | unwrap count | __error__="" [15m]
          ) by (namespace, pod, container) >= 5
        labels:
          severity: warning
        annotations:
          summary: The image of the container {{ $labels.container }} of {{ $labels.namespace }}/{{ $labels.pod }} can't be pulled
          description: Check the name of the image, the pull secret and the registry.
          events: |-
            {{ range lines }}{{ .Time.Format "15:04:05" }} {{ .Text }}
            {{ end }}
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesImagePullFails"

      - alert: KubernetesContainerNotCreated
        expr: |
          max_over_time(
            {job="kubernetes-events", kind="Pod", type="Warning"} !~ `ErrImage|ImagePullBackOff|InvalidImageName|Failed to pull image`
              | reason=~"Failed|FailedCreatePodSandBox"
              | label_format pod=name | unwrap count | __error__="" [15m]
          ) by (namespace, pod) >= 10
        labels:
          severity: warning
        annotations:
          summary: The kubelet can't create the containers of {{ $labels.namespace }}/{{ $labels.pod }}
          description: A Secret or ConfigMap may be missing, or the pod gets no network. The events say which.
          events: |-
            {{ range lines }}{{ .Time.Format "15:04:05" }} {{ .Text }}
            {{ end }}
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesContainerNotCreated"

      - alert: KubernetesMountFails
        # The delay between attempts doubles, so the ninth comes after about two minutes.
        expr: |
          max_over_time(
            {job="kubernetes-events", kind="Pod", type="Warning"} | reason=~"FailedMount|FailedAttachVolume|FailedMapVolume"
              | label_format pod=name | unwrap count | __error__="" [15m]
          ) by (namespace, pod) >= 9
        labels:
          severity: warning
        annotations:
          summary: A volume of {{ $labels.namespace }}/{{ $labels.pod }} can't be mounted
          description: A Secret or ConfigMap may be missing, or the storage driver fails. The events say which.
          events: |-
            {{ range lines }}{{ .Time.Format "15:04:05" }} {{ .Text }}
            {{ end }}
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesMountFails"

      - alert: KubernetesPodsEvicted
        expr: |
          sum by (namespace, node) (count_over_time({job="kubernetes-events", kind="Pod", type="Warning"} | reason="Evicted" [15m])) > 0
        labels:
          severity: warning
        annotations:
          summary: The kubelet on {{ $labels.node }} has evicted pods of {{ $labels.namespace }}
          description: The Node is short of memory or disk, or a pod has exceeded its limit of local storage.
          events: |-
            {{ range lines }}{{ .Time.Format "15:04:05" }} {{ .Text }}
            {{ end }}
          runbook_url: "{{ $externalURL }}/runbooks?page=KubernetesPodsEvicted"
