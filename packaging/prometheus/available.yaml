# Alerts for available databases. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-available
    rules:
      # Members gossip all the time. Both sides go on writing, so the longer they are apart, the more their reads
      # differ. A restart takes less than these three minutes.
      - alert: QuorateAvailableMemberSilent
        expr: quorate_available_silence_seconds > 180
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} and {{ $labels.peer }} have not replicated active-active writes for {{ $value | humanizeDuration }}"
          runbook: docs/operate/troubleshooting.md

      # The log keeps changes for members that are away. Beyond its limit, such a member has to compare all keys when it
      # returns.
      - alert: QuorateAvailableLogNearLimit
        expr: quorate_available_log_bytes / quorate_available_log_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its active-active log for unreachable nodes: start or remove them"
          runbook: docs/operate/troubleshooting.md
