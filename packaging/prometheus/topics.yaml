# Alerts for Kafka's topics. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-topics
    rules:
      # A restarted member catches up within a minute or two. After five, it will not come back by itself, and one more
      # failure can stop writes.
      - alert: QuorateUnderReplicatedPartitions
        expr: max(quorate_topic_under_replicated_partitions) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} partitions have an out-of-sync replica"
          runbook: docs/operate/troubleshooting.md

      # An election takes about a second. Without a leader, nothing can be written or read.
      - alert: QuorateLeaderlessPartitions
        expr: min(quorate_topic_leaderless_partitions) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value }} partitions have no leader"
          runbook: docs/operate/troubleshooting.md

      # A rebalance or a deployment stops consumers for up to a few minutes. The lag is a time and not a number of
      # records, so the same threshold fits busy and quiet topics.
      - alert: QuorateConsumerLag
        expr: max by (group, topic) (quorate_consumer_lag_seconds) > 600
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}"
          runbook: docs/operate/troubleshooting.md

      # Topics keep records for 7 days unless they are told otherwise. A consumer that is 5 days behind has 2 days left
      # before it loses records.
      - alert: QuorateConsumerLosesRecords
        expr: max by (group, topic) (quorate_consumer_lag_seconds) > 432000
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.group }} will miss records of {{ $labels.topic }} that are about to be deleted"
          runbook: docs/operate/troubleshooting.md

      # Clients get a few errors whenever a leader moves, and repeat the call. The first line keeps a quiet cluster from
      # alerting on one client.
      - alert: QuorateKafkaErrors
        expr: |
          sum(rate(quorate_call_errors_total{protocol="kafka"}[5m])) > 0.1
          and sum(rate(quorate_call_errors_total{protocol="kafka"}[5m]))
            / sum(rate(quorate_call_duration_seconds_count{protocol="kafka"}[5m])) > 0.05
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "more than 5 % of Kafka requests fail"
          runbook: docs/operate/troubleshooting.md

      # These calls wait for one commit, which takes milliseconds. Fetch and JoinGroup wait on purpose.
      - alert: QuorateKafkaSlow
        expr: |
          histogram_quantile(0.99, sum by (le) (rate(
            quorate_call_duration_seconds_bucket{protocol="kafka", call=~"Produce|OffsetCommit"}[5m]
          ))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the p99 latency of Kafka writes is above 500 ms"
          runbook: docs/operate/troubleshooting.md
