# Alerts for disk space and damaged files. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-disks
    rules:
      # The member repairs itself, but a disk that has damaged one file will damage more. The counter is reset when
      # the node starts, also for a repair, so a start with a value above 0 counts too.
      - alert: QuorateDamageFound
        expr: |
          increase(quorate_damage_found_total[1d]) > 0
          or (quorate_damage_found_total > 0 and on (instance) time() - process_start_time_seconds < 86400)
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has found corruption in a file of kind {{ $labels.kind }}: check its disk"
          runbook: docs/operate/troubleshooting.md

      # A value is repaired at once, and a new copy of some gigabytes takes minutes. After half an hour, the other
      # members cannot help, or there are none.
      - alert: QuorateDamageUnrepaired
        expr: quorate_damage_unrepaired > 0
        for: 30m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has corruption that is not repaired: its log says why"
          runbook: docs/operate/troubleshooting.md

      # A scrub begins after 30 days, and reads a terabyte in a day and a half. A restart resets it.
      - alert: QuorateScrubOverdue
        expr: time() - quorate_scrub_timestamp_seconds > 40 * 86400
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not scrubbed its files for 40 days"
          runbook: docs/operate/troubleshooting.md

      # Six hours are enough to delete data or to enlarge the disk. Merges of tables take space and give it back, so the
      # trend must last. The kind "topics" is the first step, which stops the largest services.
      - alert: QuorateDiskFullSoon
        expr: predict_linear(quorate_disk_free_bytes{kind="topics"}[1h], 6 * 3600) < 0
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "at this rate, {{ $labels.instance }} will reject writes within six hours: free space on its disk"
          runbook: docs/operate/troubleshooting.md

      # Space that was freed is back within a minute. Beyond that, an operator has to act.
      - alert: QuorateWritesRefused
        expr: quorate_writes_refused == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has no space for writes to {{ $labels.kind }}: delete data, or enlarge disk or quota"
          runbook: docs/operate/troubleshooting.md

      # A tenth leaves time to delete data or to raise the limit. A cache that evicts is meant to be full.
      - alert: QuorateBudgetNearlyUsed
        expr: |
          max by (name) (quorate_storage_used_bytes / ignoring (policy) quorate_budget_limit_bytes{policy="noeviction"}) > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.name }} uses over 90 % of its storage budget: delete data, or raise the budget"
          runbook: docs/operate/troubleshooting.md
