# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../sql.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_count{protocol="postgres",call="update"}
        values: 0+600x51
      - series: quorate_call_errors_total{protocol="postgres",call="update"}
        values: 0+48x20 1140+180x30
    alert_rule_test:
      - {alertname: QuorateSqlErrors, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateSqlErrors
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "more than 10 % of SQL statements fail"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_bucket{protocol="postgres",call="commit",le="0.268435456"}
        values: 0+600x20 12540+540x30
      - series: quorate_call_duration_seconds_bucket{protocol="postgres",call="commit",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="postgres",call="commit",le="+Inf"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="postgres",call="select",le="0.268435456"}
        values: 0x51
      - series: quorate_call_duration_seconds_bucket{protocol="postgres",call="select",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="postgres",call="select",le="+Inf"}
        values: 0+600x51
    alert_rule_test:
      - {alertname: QuorateSqlSlow, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateSqlSlow
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "the p99 latency of SQL writes is above 500 ms"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_sql_oldest_transaction_seconds{instance="n1"}
        values: 0+60x10
    alert_rule_test:
      - {alertname: QuorateLongTransaction, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateLongTransaction
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "a transaction at n1 is open for 7m 0s: see pg_stat_activity"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_effects_oldest_seconds{instance="n1",target="topics"}
        values: 0+60x10
    alert_rule_test:
      - {alertname: QuorateEffectsWait, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateEffectsWait
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, target: topics}
            exp_annotations:
              summary: "outbox messages have waited 7m 0s for topics"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_effects_dead_letters{instance="n1"}
        values: 0 1x4 0x4 2x10
      - series: quorate_effects_dead_letters{instance="n2"}
        values: 0 1x4 0x4 2x10
    alert_rule_test:
      - {alertname: QuorateDeadLetters, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateDeadLetters
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "outbox messages could not be delivered: 2 dead letters wait for a retry"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_effects_failed_total{instance="n1",target="workflows",outcome="dead_letter"}
        values: 0+1x20
      - series: quorate_effects_failed_total{instance="n1",target="workflows",outcome="dropped"}
        values: 0x10 1x10
    alert_rule_test:
      - {alertname: QuorateEffectsDropped, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateEffectsDropped
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, target: workflows}
            exp_annotations:
              summary: "n1 has dropped outbox messages for workflows: see its log"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_sql_prepared_transaction_seconds{instance="n1",database="shop",gid="order-7"}
        values: 60+60x20
      - series: quorate_sql_prepared_transaction_seconds{instance="n2",database="shop",gid="order-7"}
        values: 60+60x20
    alert_rule_test:
      - {alertname: QuoratePreparedTransactionForgotten, eval_time: 9m, exp_alerts: []}
      - alertname: QuoratePreparedTransactionForgotten
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, database: shop, gid: order-7}
            exp_annotations:
              summary: "transaction order-7 in database shop has been prepared for 12m 0s"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_sql_slot_active{instance="n1",database="shop",slot="loader"}
        values: 0x100
      - series: quorate_sql_slot_lost{instance="n1",database="shop",slot="loader"}
        values: 0x79 1x20
      - series: quorate_sql_slot_retained_bytes{instance="n1",database="shop",slot="loader"}
        values: 0+1x79 0x20
      - series: quorate_sql_slot_limit_bytes{instance="n1",database="shop",slot="loader"}
        values: 100x100
    alert_rule_test:
      - {alertname: QuorateSlotUnread, eval_time: 45m, exp_alerts: []}
      - {alertname: QuorateSlotNearLimit, eval_time: 45m, exp_alerts: []}
      - {alertname: QuorateSlotLost, eval_time: 45m, exp_alerts: []}
      - alertname: QuorateSlotUnread
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, database: shop, slot: loader}
            exp_annotations:
              summary: "replication slot loader of database shop has had no reader for an hour"
              runbook: docs/operate/troubleshooting.md
      - alertname: QuorateSlotNearLimit
        eval_time: 70m
        exp_alerts:
          - exp_labels: {severity: warning, database: shop, slot: loader}
            exp_annotations:
              summary: "replication slot loader of database shop retains 70% of its limit"
              runbook: docs/operate/troubleshooting.md
      - alertname: QuorateSlotLost
        eval_time: 90m
        exp_alerts:
          - exp_labels: {severity: warning, database: shop, slot: loader}
            exp_annotations:
              summary: "replication slot loader of database shop has lost changes"
              runbook: docs/operate/troubleshooting.md
      - {alertname: QuorateSlotUnread, eval_time: 90m, exp_alerts: []}
