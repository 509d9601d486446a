# Alerts and silences change at even seconds. These times put every notification at an odd one, so that a real
# Alertmanager on a real clock decides the same in each run.
route:
  receiver: rest
  group_by: [cluster]
  group_wait: 3s
  group_interval: 4s
  repeat_interval: 15s
  routes:
    - matchers: [severity="critical"]
      receiver: pager
      group_by: [cluster, alertname]
      group_wait: 1s
      repeat_interval: 1h
      continue: true
    - match_re: {team: db|cache}
      receiver: data
      group_by: [cluster, team]
      group_interval: 6s
      routes:
        - matchers: [alertname=~"Disk.*", severity!="info"]
          group_by: ['...']
          group_wait: 1s
          group_interval: 2s
        - match: {alertname: Slow}
          receiver: pager
          group_wait: 5s
          repeat_interval: 9s
    - matchers: [team="web", alertname!~"Down|Slow"]
      receiver: web
      repeat_interval: 1s
      active_time_intervals: [always]
    - matchers: [team="", severity="info"]
      mute_time_intervals: [always]
    - matchers: [team="web", severity="info"]
      active_time_intervals: [past]
inhibit_rules:
  - source_matchers: [alertname="Down"]
    target_matchers: [severity=~"warning|info"]
    equal: [cluster]
  - source_match: {severity: critical}
    target_match: {severity: info}
    equal: [cluster, team]
time_intervals:
  - {name: always, time_intervals: [{weekdays: ['sunday:saturday']}]}
  - {name: past, time_intervals: [{years: ['1990:1999']}]}
receivers:
  - {name: rest, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
  - {name: pager, webhook_configs: [{url: 'http://127.0.0.1:1'}]}
  - {name: web, webhook_configs: [{url: 'http://127.0.0.1:1', max_alerts: 3}]}
  - name: data
    webhook_configs: [{url: 'http://127.0.0.1:1'}, {url: 'http://127.0.0.1:1', send_resolved: false}]
