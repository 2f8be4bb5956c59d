# Alerts for the slots of Redis Cluster. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-slots
    rules:
      # Clients see no error: the keys are simply gone. The alert ends with quorate slots forget-losses.
      - alert: QuorateSlotsLost
        expr: max by (job) (quorate_slots_lost_ranges) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} Redis Cluster slot ranges have lost their keys: see quorate slots"
          runbook: docs/operate/troubleshooting.md

      # A range moves in seconds, unless it holds gigabytes. A target without a majority or without space stops the moves.
      - alert: QuorateSlotsStuck
        expr: min_over_time(quorate_slots_moving_ranges[30m]) > 0 and changes(quorate_slots_moving_ranges[30m]) == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has seen no slot migration finish for half an hour: see quorate slots"
          runbook: docs/operate/troubleshooting.md
