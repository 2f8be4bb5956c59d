# Alerts for tables and their outbox. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-sql
    rules:
      # Conflicts and violated constraints count too, and applications expect some. The first line keeps a quiet cluster
      # from alerting on one client.
      - alert: QuorateSqlErrors
        expr: |
          sum(rate(quorate_call_errors_total{protocol="postgres"}[5m])) > 0.1
          and sum(rate(quorate_call_errors_total{protocol="postgres"}[5m]))
            / sum(rate(quorate_call_duration_seconds_count{protocol="postgres"}[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "more than 10 % of SQL statements fail"
          runbook: docs/operate/troubleshooting.md

      # A write waits for one commit, or for a lock. A query may take long for a good reason.
      - alert: QuorateSqlSlow
        expr: |
          histogram_quantile(0.99, sum by (le) (rate(
            quorate_call_duration_seconds_bucket{protocol="postgres", call=~"insert|update|delete|commit"}[5m]
          ))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the p99 latency of SQL writes is above 500 ms"
          runbook: docs/operate/troubleshooting.md

      # An open transaction keeps its locks, and keeps old versions of rows on the disk. After five minutes, its client
      # has probably forgotten it.
      - alert: QuorateLongTransaction
        expr: quorate_sql_oldest_transaction_seconds > 300
        labels:
          severity: warning
        annotations:
          summary: "a transaction at {{ $labels.instance }} is open for {{ $value | humanizeDuration }}: see pg_stat_activity"
          runbook: docs/operate/troubleshooting.md

      # A prepared transaction keeps its locks until its coordinator or an operator ends it. Coordinators recover within minutes.
      - alert: QuoratePreparedTransactionForgotten
        expr: max by (database, gid) (quorate_sql_prepared_transaction_seconds) > 600
        labels:
          severity: warning
        annotations:
          summary: "transaction {{ $labels.gid }} in database {{ $labels.database }} has been prepared for {{ $value | humanizeDuration }}"
          runbook: docs/operate/troubleshooting.md

      # A replication slot keeps changes on disk until its subscriber confirms them, or until it reaches its limit.
      - alert: QuorateSlotUnread
        expr: max by (database, slot) (quorate_sql_slot_active + quorate_sql_slot_lost) == 0
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "replication slot {{ $labels.slot }} of database {{ $labels.database }} has had no reader for an hour"
          runbook: docs/operate/troubleshooting.md

      # Beyond the limit, the subscriber has to copy all tables again.
      - alert: QuorateSlotNearLimit
        expr: max by (database, slot) (quorate_sql_slot_retained_bytes / quorate_sql_slot_limit_bytes) > 0.5
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "replication slot {{ $labels.slot }} of database {{ $labels.database }} retains {{ $value | humanizePercentage }} of its limit"
          runbook: docs/operate/troubleshooting.md

      # Its subscriber gets no further changes.
      - alert: QuorateSlotLost
        expr: max by (database, slot) (quorate_sql_slot_lost) == 1
        labels:
          severity: warning
        annotations:
          summary: "replication slot {{ $labels.slot }} of database {{ $labels.database }} has lost changes"
          runbook: docs/operate/troubleshooting.md

      # The outbox delivers within a second, and after an election within a few. An effect that waits for minutes has a
      # receiver without a leader or without space.
      - alert: QuorateEffectsWait
        expr: max by (target) (quorate_effects_oldest_seconds) > 300
        labels:
          severity: warning
        annotations:
          summary: "outbox messages have waited {{ $value | humanizeDuration }} for {{ $labels.target }}"
          runbook: docs/operate/troubleshooting.md

      # A dead letter belongs to a committed transaction, and stays until it is retried or discarded. The delay gives an
      # application time to do that by itself.
      - alert: QuorateDeadLetters
        expr: max(quorate_effects_dead_letters) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "outbox messages could not be delivered: {{ $value }} dead letters wait for a retry"
          runbook: docs/operate/troubleshooting.md

      # Until an upgrade to feature level 6 is finalized, such messages are lost. The node's log has the reasons.
      # The target `feeds` means that the topic of a changefeed was deleted.
      - alert: QuorateEffectsDropped
        expr: sum by (instance, target) (increase(quorate_effects_failed_total{outcome="dropped"}[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has dropped outbox messages for {{ $labels.target }}: see its log"
          runbook: docs/operate/troubleshooting.md
