# Who is notified of which alert. Put your own addresses in place of the examples, then:
#
#   quorate alerts config apply alertmanager.yml
#   quorate alerts test on-call
#
# The format is Alertmanager's. Secrets stand in files, which every node must have.

global:
  smtp_smarthost: smtp.example.org:587
  smtp_from: quorate@example.org
  smtp_auth_username: quorate@example.org
  smtp_auth_password_file: /etc/quorate/secrets/smtp-password

route:
  # What no route below takes goes here.
  receiver: team
  # The alerts of one rule come in one notification.
  group_by: [alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h
  routes:
    # The alert of rules/watchdog.yml, about every minute. Have the service behind it wake you after five silent minutes.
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

  # Two ways, so that the failure of one leaves the other.
  - name: on-call
    pagerduty_configs:
      - routing_key_file: /etc/quorate/secrets/pagerduty-key
    email_configs:
      - to: on-call@example.org
        send_resolved: true

  - name: watchdog
    webhook_configs:
      - url: https://heartbeat.example.org/quorate
        # The service would take a resolved notification for a sign of life.
        send_resolved: false

inhibit_rules:
  # When a host doesn't answer, the warnings about it add nothing.
  - source_matchers: [alertname="TargetDown"]
    target_matchers: [severity="warning"]
    equal: [instance, job]

time_intervals:
  - name: working-hours
    time_intervals:
      - weekdays: ["monday:friday"]
        times: [{start_time: "08:00", end_time: "18:00"}]
        location: UTC
