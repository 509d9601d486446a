# An alert that always fires. Route it to a service outside of the cluster that wakes you when it stops coming: then
# you learn of it when rules, routing or the whole cluster fail. ../alertmanager.yml has such a route.
#
#   quorate rules apply watchdog.yml

groups:
  - name: watchdog
    interval: 30s
    rules:
      - alert: Watchdog
        expr: vector(1)
        labels:
          # The page doesn't count alerts of this severity as trouble.
          severity: none
        annotations:
          summary: Alerting works
          description: This alert always fires. If it stops arriving, other alerts don't arrive either.
