# For promtool test rules. Each alert stays quiet in a case close to its threshold, and then fires.
rule_files: [../cluster.yaml]
tests:
  - interval: 1m
    input_series:
      - series: quorate_peer_reachable{instance="n1",peer="n3"}
        values: 1 0 0 1x7 0x10
      - series: quorate_peer_reachable{instance="n2",peer="n3"}
        values: 1 0x20
    alert_rule_test:
      - {alertname: QuorateMemberDown, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateMemberDown
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, peer: n3}
            exp_annotations:
              summary: "no node can reach n3: start it, and restart no other one"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_peer_reachable{instance="n1",peer="n3"}
        values: 0x20
      - series: quorate_peer_reachable{instance="n2",peer="n3"}
        values: 0x10 1x10
    alert_rule_test:
      - {alertname: QuorateLinkDown, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateLinkDown
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, peer: n3}
            exp_annotations:
              summary: "n1 cannot reach n3, but others can: check the network"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: up{job="quorate",instance="n1"}
        values: 1 0 0 1x7 0x10
      - series: up{job="other",instance="x"}
        values: 0x20
    alert_rule_test:
      - {alertname: QuorateScrapeFails, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateScrapeFails
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: n1}
            exp_annotations:
              summary: "n1 cannot be scraped by Prometheus"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_group_has_leader{instance="n1",group="16",holds="tables"}
        values: 1x10 0x10
      - series: quorate_group_has_leader{instance="n2",group="16",holds="tables"}
        values: 0x21
    alert_rule_test:
      - {alertname: QuorateGroupWithoutLeader, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateGroupWithoutLeader
        eval_time: 13m
        exp_alerts:
          - exp_labels: {severity: critical, group: "16", holds: tables}
            exp_annotations:
              summary: "Raft group 16 (tables) has no leader: quorate status names the nodes to start"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_group_term{instance="n1",group="1",holds="keys"}
        values: 1+1x6 7x3 8x10
    alert_rule_test:
      - {alertname: QuorateFrequentElections, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateFrequentElections
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, group: "1", holds: keys}
            exp_annotations:
              summary: "Raft group 1 (keys) has had 7 elections in half an hour"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_peer_lag_entries{instance="n1",group="1",To="c3"}
        values: 50000x20
      - series: quorate_peer_reachable{instance="n1",To="c3",peer="n3"}
        values: 0x10 1x10
    alert_rule_test:
      - {alertname: QuorateFollowerBehind, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateFollowerBehind
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, group: "1", To: c3, peer: n3}
            exp_annotations:
              summary: "n3 lags 50000 entries behind in Raft group 1: check its disk"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_log_sync_duration_seconds_bucket{instance="n1",le="0.067108864"}
        values: 0+600x20 12540+540x30
      - series: quorate_log_sync_duration_seconds_bucket{instance="n1",le="0.268435456"}
        values: 0+600x51
      - series: quorate_log_sync_duration_seconds_bucket{instance="n1",le="+Inf"}
        values: 0+600x51
    alert_rule_test:
      - {alertname: QuorateSlowSyncs, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateSlowSyncs
        eval_time: 40m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "the fsync p99 of n1 is above 100 ms: check its disk"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_requests_overloaded_total{instance="n1"}
        values: 0 0 900x18 910+10x20
    alert_rule_test:
      - {alertname: QuorateOverloaded, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateOverloaded
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 keeps rejecting requests because its queues are full"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: process_open_fds{job="quorate",instance="n1"}
        values: 790x20 900x20
      - series: process_max_fds{job="quorate",instance="n1"}
        values: 1000x41
    alert_rule_test:
      - {alertname: QuorateOpenFiles, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateOpenFiles
        eval_time: 35m
        exp_alerts:
          - exp_labels: {severity: warning, job: quorate, instance: n1}
            exp_annotations:
              summary: "n1 has 90% of its file descriptors open: raise LimitNOFILE"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_memory_bytes{instance="n1",part="clients"}
        values: 99 99 79x18 90x10
      - series: quorate_clients_memory_limit_bytes{instance="n1"}
        values: 100x31
    alert_rule_test:
      - {alertname: QuorateClientsMemory, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateClientsMemory
        eval_time: 28m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "the clients of n1 use 90% of clients-mib"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: process_resident_memory_bytes{instance="n1"}
        values: 89x20 95x10
      - series: quorate_memory_limit_bytes{instance="n1"}
        values: 100x31
    alert_rule_test:
      - {alertname: QuorateMemoryNearLimit, eval_time: 20m, exp_alerts: []}
      - alertname: QuorateMemoryNearLimit
        eval_time: 28m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "n1 uses 95% of its memory: give it more, or lower cache-mib"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_certificate_expiry_timestamp_seconds{instance="n1",port="members"}
        values: 1210500x30
    alert_rule_test:
      - {alertname: QuorateCertificateExpires, eval_time: 10m, exp_alerts: []}
      - alertname: QuorateCertificateExpires
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, port: members}
            exp_annotations:
              summary: "the certificate that n1 presents to members expires in less than 14 days"
              runbook: docs/operate/troubleshooting.md

  - interval: 1h
    input_series:
      - series: quorate_backup_timestamp_seconds{instance="n1"}
        values: 0x9 36000x2 0x30
    alert_rule_test:
      - {alertname: QuorateNoBackup, eval_time: 35h, exp_alerts: []}
      - alertname: QuorateNoBackup
        eval_time: 37h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "no backup has been taken for a day: run quorate snapshot save"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_archive_age_seconds{instance="n1"}
        values: 1x5 61+60x20
      - series: quorate_archive_age_seconds{instance="n2"}
        values: 100+60x26
      - series: quorate_archive_problems{instance="n1"}
        values: 0x5 1x20
    alert_rule_test:
      - {alertname: QuorateArchiveBehind, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateArchiveBehind
        eval_time: 9m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "the archive lacks the writes of over a minute: run quorate archive status"
              runbook: docs/operate/troubleshooting.md
      - {alertname: QuorateArchiveProblem, eval_time: 15m, exp_alerts: []}
      - alertname: QuorateArchiveProblem
        eval_time: 22m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "the archive has a problem: run quorate archive status"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_archive_damaged{instance="n1"}
        values: 0x3 1x2
    alert_rule_test:
      - {alertname: QuorateArchiveDamaged, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateArchiveDamaged
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: "the newest cuts of the archive may not be restorable: run quorate archive repair"
              runbook: docs/operate/archive.md

  - interval: 1m
    input_series:
      - series: quorate_standby_cut_age_seconds{instance="w1"}
        values: 1 61 1 61 121
    alert_rule_test:
      - {alertname: QuorateStandbyStale, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateStandbyStale
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: critical, instance: w1}
            exp_annotations:
              summary: "a standby's data is over two minutes old: run quorate standby status"
              runbook: docs/operate/standby.md

  - interval: 1m
    input_series:
      - series: quorate_standby_problems{instance="w1"}
        values: 0 1x8
    alert_rule_test:
      - {alertname: QuorateStandbyProblem, eval_time: 5m, exp_alerts: []}
      - alertname: QuorateStandbyProblem
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: w1}
            exp_annotations:
              summary: "a standby has a problem: run quorate standby status"
              runbook: docs/operate/standby.md

  - interval: 1m
    input_series:
      - series: quorate_clock_offset_seconds{instance="n1"}
        values: 1.9 1.9 1.9 -3 -3
    alert_rule_test:
      - {alertname: QuorateClockSkew, eval_time: 3m, exp_alerts: []}
      - alertname: QuorateClockSkew
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1}
            exp_annotations:
              summary: "the clock of n1 differs from the others: check its time service"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_standby_lag_seconds{instance="w1"}
        values: 1x5 61+60x10
    alert_rule_test:
      - {alertname: QuorateStandbyBehind, eval_time: 8m, exp_alerts: []}
      - alertname: QuorateStandbyBehind
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, instance: w1}
            exp_annotations:
              summary: "a standby does not keep up with the archive: run quorate standby status"
              runbook: docs/operate/standby.md

  - interval: 1m
    input_series:
      - series: quorate_log_lines_lost_total{instance="n1",kind="audit"}
        values: 0x4 2x5
    alert_rule_test:
      - {alertname: QuorateLogLosesLines, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateLogLosesLines
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, kind: audit}
            exp_annotations:
              summary: "n1 loses audit lines: check what takes its log"
              runbook: docs/operate/troubleshooting.md

  - interval: 1m
    input_series:
      - series: quorate_parked_groups{instance="n1"}
        values: 0x4 3x5
      - series: quorate_task_panics_total{instance="n1",service="tables"}
        values: 0x4 1x5
    alert_rule_test:
      - {alertname: QuorateGroupsParked, eval_time: 4m, exp_alerts: []}
      - {alertname: QuorateTaskPanics, eval_time: 4m, exp_alerts: []}
      - alertname: QuorateGroupsParked
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1}
            exp_annotations:
              summary: "n1 has parked Raft groups after a panic: run quorate status"
              runbook: docs/operate/troubleshooting.md
      - alertname: QuorateTaskPanics
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: n1, service: tables}
            exp_annotations:
              summary: "a background task of tables panics at n1: read its log"
              runbook: docs/operate/troubleshooting.md
