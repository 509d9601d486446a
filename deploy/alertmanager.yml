# An example notification configuration. Replace the addresses with your own, then run:
#
#   quorate alerts config apply alertmanager.yml
#   quorate alerts test on-call
#
# The format is Alertmanager's. Secrets are read from files, which must exist on every node.

global:
  smtp_smarthost: smtp.example.org:587
  smtp_from: quorate@example.org
  smtp_auth_username: quorate@example.org
  smtp_auth_password_file: /etc/quorate/secrets/smtp-password

route:
  # The default, for alerts that match no route below.
  receiver: team
  # One notification for all alerts of a rule.
  group_by: [alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
  routes:
    # Sends the alert of rules/watchdog.yml about every minute. Let the service page you after five minutes without it.
    - matchers: [alertname="Watchdog"]
      receiver: watchdog
      group_wait: 0s
      group_interval: 1m
      repeat_interval: 50s

    - matchers: [severity="critical"]
      receiver: on-call
      repeat_interval: 1h

    # Warnings wait for the working day.
    - matchers: [severity="warning"]
      receiver: team
      active_time_intervals: [working-hours]

receivers:
  - name: team
    email_configs:
      - to: team@example.org
        send_resolved: true

  # Two integrations, in case one of them fails.
  - name: on-call
    pagerduty_configs:
      - routing_key_file: /etc/quorate/secrets/pagerduty-key
    email_configs:
      - to: on-call@example.org
        send_resolved: true

  - name: watchdog
    webhook_configs:
      - url: https://heartbeat.example.org/quorate
        # The service would mistake a resolved notification for a heartbeat.
        send_resolved: false

inhibit_rules:
  # Suppress warnings about a host that is down.
  - source_matchers: [alertname="TargetDown"]
    target_matchers: [severity="warning"]
    equal: [instance, job]

time_intervals:
  - name: working-hours
    time_intervals:
      - weekdays: ["monday:friday"]
        times: [{start_time: "08:00", end_time: "18:00"}]
        location: UTC
