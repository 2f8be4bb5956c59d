# Alerts for damage in stored files. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-disks
    rules:
      # The member repairs itself, but a disk that has damaged one file will damage more. The counter begins anew when
      # the node starts, also for a repair, so a start with a value above 0 counts too.
      - alert: QuorateDamageFound
        expr: increase(quorate_damage_found_total[1d]) > 0 or quorate_damage_found_total > 0 and time() - on(instance) group_left process_start_time_seconds < 86400
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has found damage in a file of kind {{ $labels.kind }}: check its disk"

      # A value is repaired at once, and a new copy of some gigabytes takes minutes. After half an hour, the other
      # members cannot help, or there are none.
      - alert: QuorateDamageUnrepaired
        expr: quorate_damage_unrepaired > 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has damage that is not repaired: its log says why"

      # A scrub begins after 30 days, and reads a terabyte in a day and a half. A restart makes it begin anew.
      - alert: QuorateScrubOverdue
        expr: time() - quorate_scrub_timestamp_seconds > 40 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not checked its files for 40 days"
