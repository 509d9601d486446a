# An example rule file, in Prometheus's format. To see its alert fire:
#
#   quorate rules apply alerts.yml
#   echo 'room_temperature_celsius{room="kitchen"} 31' | quorate write

groups:
  - name: rooms
    interval: 15s
    rules:
      - alert: RoomTooWarm
        expr: room_temperature_celsius > 28
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: It is {{ $value }} °C in the {{ $labels.room }}.
