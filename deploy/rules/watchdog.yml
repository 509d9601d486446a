# An alert that always fires. Route it to an external heartbeat service that pages you when it stops arriving, so that
# you notice a failure of rules, routing or the whole cluster. ../alertmanager.yml has such a route.
#
#   quorate rules apply watchdog.yml

groups:
  - name: watchdog
    interval: 30s
    rules:
      - alert: Watchdog
        expr: vector(1)
        labels:
          # The web UI doesn't count alerts of this severity as problems.
          severity: none
        annotations:
          summary: Alerting works
          description: This alert always fires. If it stops arriving, other alerts don't arrive either.
          runbook_url: "{{ $externalURL }}/runbooks?page=Watchdog"
