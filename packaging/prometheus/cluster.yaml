# Alerts for members, groups and their resources. Each comment gives the reason for the threshold; adapt it to your service.
groups:
  - name: quorate-cluster
    rules:
      # A restart takes seconds, and a pod moves within a minute or two. Meanwhile one more failure stops writes.
      - alert: QuorateMemberDown
        expr: max by (peer) (quorate_peer_reachable) == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "no node can reach {{ $labels.peer }}: start it, and restart no other one"
          runbook: docs/operate/troubleshooting.md

      # The member runs, but one link is down. Groups go on, and survive no further failure of the wrong member.
      - alert: QuorateLinkDown
        expr: quorate_peer_reachable == 0 and on (peer) quorate_peer_reachable == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}, but others can: check the network"
          runbook: docs/operate/troubleshooting.md

      # If all members are down, or the only one, no other rule has data.
      - alert: QuorateScrapeFails
        expr: up{job="quorate"} == 0
        for: 3m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot be scraped by Prometheus"
          runbook: docs/operate/troubleshooting.md

      # An election takes about a second. Without a leader, the group's data can be neither written nor read.
      - alert: QuorateGroupWithoutLeader
        expr: max by (group, holds) (quorate_group_has_leader) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Raft group {{ $labels.group }} ({{ $labels.holds }}) has no leader: quorate status names the nodes to start"
          runbook: docs/operate/troubleshooting.md

      # In a rolling restart of a group's three members, each may hand over the lead and get it back: six terms. More
      # point to a slow disk or a network that loses packets.
      - alert: QuorateFrequentElections
        expr: max by (group, holds) (changes(quorate_group_term[30m])) > 6
        labels:
          severity: warning
        annotations:
          summary: "Raft group {{ $labels.group }} ({{ $labels.holds }}) has had {{ $value }} elections in half an hour"
          runbook: docs/operate/troubleshooting.md

      # A follower that keeps up lacks only what is on its way. One that lags for minutes does not help to commit.
      # Members that are down have their own alert.
      - alert: QuorateFollowerBehind
        expr: quorate_peer_lag_entries * on (instance, To) group_left (peer) quorate_peer_reachable > 10000
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.peer }} lags {{ $value }} entries behind in Raft group {{ $labels.group }}: check its disk"
          runbook: docs/operate/troubleshooting.md

      # Each write waits for a sync, which takes a few milliseconds on an SSD. A tenth of a second is as long as the
      # time between two heartbeats.
      - alert: QuorateSlowSyncs
        expr: histogram_quantile(0.99, rate(quorate_log_sync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "the fsync p99 of {{ $labels.instance }} is above 100 ms: check its disk"
          runbook: docs/operate/troubleshooting.md

      # Clients repeat a request that a full queue has refused, so one burst does no harm. It counts for five minutes.
      - alert: QuorateOverloaded
        expr: rate(quorate_requests_overloaded_total[5m]) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} keeps rejecting requests because its queues are full"
          runbook: docs/operate/troubleshooting.md

      # Near the limit, new connections are refused.
      - alert: QuorateOpenFiles
        expr: process_open_fds{job="quorate"} / process_max_fds > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its file descriptors open: raise LimitNOFILE"
          runbook: docs/operate/troubleshooting.md

      # At the limit, queries and large answers are refused. One large query comes close for a moment only.
      - alert: QuorateClientsMemory
        expr: quorate_memory_bytes{part="clients"} / ignoring (part) quorate_clients_memory_limit_bytes > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "the clients of {{ $labels.instance }} use {{ $value | humanizePercentage }} of clients-mib"
          runbook: docs/operate/troubleshooting.md

      # At the limit, the kernel kills the node.
      - alert: QuorateMemoryNearLimit
        expr: process_resident_memory_bytes / quorate_memory_limit_bytes > 0.9
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory: give it more, or lower cache-mib"
          runbook: docs/operate/troubleshooting.md

      # Tools that renew certificates of 90 days do so 30 days before the end. With 14 days left, that has failed, or
      # the node cannot use the new files.
      - alert: QuorateCertificateExpires
        expr: quorate_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        labels:
          severity: warning
        annotations:
          summary: "the certificate that {{ $labels.instance }} presents to {{ $labels.port }} expires in less than 14 days"
          runbook: docs/operate/troubleshooting.md

      # A daily backup gets two hours to spare. A member forgets the time of its last one when it restarts, so the rule
      # looks back. It is quiet for the first 26 hours of a cluster, and with an archive.
      - alert: QuorateNoBackup
        expr: |
          time() - max(max_over_time(quorate_backup_timestamp_seconds[26h])) > 26 * 3600
          and count(last_over_time(quorate_backup_timestamp_seconds[1d] offset 26h))
          unless count(quorate_archive_age_seconds)
        labels:
          severity: warning
        annotations:
          summary: "no backup has been taken for a day: run quorate snapshot save"
          runbook: docs/operate/troubleshooting.md

      # What a disaster would lose now. Without a cut, the age is the time since the member's start.
      - alert: QuorateArchiveBehind
        expr: min(quorate_archive_age_seconds) > 60
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "the archive lacks the writes of over a minute: run quorate archive status"
          runbook: docs/operate/troubleshooting.md

      # Cuts go on while retention fails or one member has another key, so the age does not show these.
      - alert: QuorateArchiveProblem
        expr: min(quorate_archive_problems) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "the archive has a problem: run quorate archive status"
          runbook: docs/operate/troubleshooting.md

      # A restore of the newest cuts could fail until a repair has ended.
      - alert: QuorateArchiveDamaged
        expr: max(quorate_archive_damaged) > 0
        labels:
          severity: critical
        annotations:
          summary: "the newest cuts of the archive may not be restorable: run quorate archive repair"
          runbook: docs/operate/archive.md

      # The standby follows an archive that its primary has left. An idle primary stores a cut a minute.
      - alert: QuorateStandbyStale
        expr: quorate_standby_cut_age_seconds > 120
        labels:
          severity: critical
        annotations:
          summary: "a standby's data is over two minutes old: run quorate standby status"
          runbook: docs/operate/standby.md

      # The standby cannot follow, so a promotion would lose more with each second.
      - alert: QuorateStandbyProblem
        expr: quorate_standby_problems > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a standby has a problem: run quorate standby status"
          runbook: docs/operate/standby.md

      # A node corrects its time only while it reaches a majority, and its logs keep the wrong one.
      - alert: QuorateClockSkew
        expr: abs(quorate_clock_offset_seconds) > 2
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "the clock of {{ $labels.instance }} differs from the others: check its time service"
          runbook: docs/operate/troubleshooting.md

      # A promotion has to replay this first. Any problem of a standby makes it grow.
      - alert: QuorateStandbyBehind
        expr: quorate_standby_lag_seconds > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "a standby does not keep up with the archive: run quorate standby status"
          runbook: docs/operate/standby.md

      # The member applies nothing in these groups until it restarts, and its log grows meanwhile.
      - alert: QuorateGroupsParked
        expr: quorate_parked_groups > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has parked Raft groups after a panic: run quorate status"
          runbook: docs/operate/troubleshooting.md

      # The node goes on serving, so nothing else shows that audit events are missing.
      - alert: QuorateLogLosesLines
        expr: increase(quorate_log_lines_lost_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} loses {{ $labels.kind }} lines: check what takes its log"
          runbook: docs/operate/troubleshooting.md

      # The task is restarted, but its work may not get done.
      - alert: QuorateTaskPanics
        expr: increase(quorate_task_panics_total[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "a background task of {{ $labels.service }} panics at {{ $labels.instance }}: read its log"
          runbook: docs/operate/troubleshooting.md
