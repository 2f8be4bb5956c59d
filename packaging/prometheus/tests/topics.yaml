# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../topics.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_topic_under_replicated_partitions{instance="n1"}
        values: 0x7 4x2 0 4x10
    alert_rule_test:
      - {alertname: QuorateUnderReplicatedPartitions, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateUnderReplicatedPartitions
        eval_time: 18m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "4 partitions have an out-of-sync replica"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_topic_leaderless_partitions{instance="n1"}
        values: 0x10 2x10
      - series: quorate_topic_leaderless_partitions{instance="n2"}
        values: 2x21
    alert_rule_test:
      - {alertname: QuorateLeaderlessPartitions, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateLeaderlessPartitions
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "2 partitions have no leader"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_consumer_lag_seconds{group="billing",topic="orders"}
        values: 590x10 900x10
    alert_rule_test:
      - {alertname: QuorateConsumerLag, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateConsumerLag
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, group: billing, topic: orders}
            exp_annotations:
              summary: "billing is 15m 0s behind in orders"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_consumer_lag_seconds{group="billing",topic="orders"}
        values: 431400+60x20
    alert_rule_test:
      - {alertname: QuorateConsumerLosesRecords, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateConsumerLosesRecords
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: critical, group: billing, topic: orders}
            exp_annotations:
              summary: "billing will miss records of orders that are about to be deleted"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_count{protocol="kafka",call="Produce"}
        values: 0+600x51
      - series: quorate_call_errors_total{protocol="kafka",call="Produce"}
        values: 0+24x20 660+180x30
    alert_rule_test:
      - {alertname: QuorateKafkaErrors, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateKafkaErrors
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "more than 5 % of Kafka requests fail"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_call_duration_seconds_bucket{protocol="kafka",call="Produce",le="0.268435456"}
        values: 0+600x20 12540+540x30
      - series: quorate_call_duration_seconds_bucket{protocol="kafka",call="Produce",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="kafka",call="Produce",le="+Inf"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="kafka",call="Fetch",le="0.268435456"}
        values: 0x51
      - series: quorate_call_duration_seconds_bucket{protocol="kafka",call="Fetch",le="4.294967296"}
        values: 0+600x51
      - series: quorate_call_duration_seconds_bucket{protocol="kafka",call="Fetch",le="+Inf"}
        values: 0+600x51
    alert_rule_test:
      - {alertname: QuorateKafkaSlow, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateKafkaSlow
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "the p99 latency of Kafka writes is above 500 ms"
              runbook: docs/operate/troubleshooting.md
