# Alert rules for Prometheus. They expect the scrape job "raftkv": docs/guide/metrics.md shows it.
groups:
  - name: raftkv
    rules:
      - alert: RaftKvGroupWithoutLeader
        expr: max by (raftkv_group) (raftkv_group_has_leader) == 0
        for: 10s
        labels: { severity: critical }
        annotations:
          summary: 'Group {{ $labels.raftkv_group }} has no leader: it serves no writes'

      - alert: RaftKvNodeDown
        expr: up{job="raftkv"} == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.instance }} does not answer'

      # A node that is cut off still answers scrapes, and a pod that is gone is no target. A node that is cut off also reports all its peers
      # as lost, so only what most nodes report counts.
      - alert: RaftKvNodeUnreachable
        expr: avg by (raftkv_peer) (raftkv_peer_connected) < 0.5
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'Most nodes have no connection to node {{ $labels.raftkv_peer }}'

      # Two of three nodes that cannot reach each other are no majority when the third one stops.
      - alert: RaftKvConnectionDown
        expr: raftkv_peer_connected == 0 unless on () (avg by (raftkv_peer) (raftkv_peer_connected) < 0.5)
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: 'Node {{ $labels.instance }} has no connection to node {{ $labels.raftkv_peer }}, which other nodes reach'

      - alert: RaftKvNoMetrics
        expr: absent(raftkv_group_has_leader)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'No node reports metrics: the cluster is down, or it is not monitored'

      # A group has up to 3 replicas. With --replication-factor 5, write 5 in both places.
      - alert: RaftKvQuorumAtRisk
        expr: count(avg by (raftkv_peer) (raftkv_peer_connected) < 0.5) >= floor((clamp_max(max(count without (raftkv_peer) (raftkv_peer_connected)) + 1, 3) - 1) / 2) or count(up{job="raftkv"} == 0) >= floor((clamp_max(count(up{job="raftkv"}), 3) - 1) / 2)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Nodes are down or cut off: {{ $value }}. One more, and groups can lose their quorum'

      # increase() extrapolates to the whole range: without round(), 4 changes count as more than 4.
      - alert: RaftKvLeaderChanges
        expr: round(sum by (raftkv_group) (increase(raftkv_leader_changes_total{raftkv_cause!="transfer"}[15m]))) > 4
        labels: { severity: warning }
        annotations:
          summary: 'Group {{ $labels.raftkv_group }} loses its leader again and again'

      - alert: RaftKvReplicaBehind
        expr: raftkv_replica_lag > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'The replica of group {{ $labels.raftkv_group }} on {{ $labels.raftkv_replica }} lacks {{ $value }} entries'

      - alert: RaftKvReplicaHalted
        expr: raftkv_replica_halted{raftkv_cause!="store"} == 1
        labels: { severity: critical }
        annotations:
          summary: 'The replica of group {{ $labels.raftkv_group }} on {{ $labels.instance }} has halted ({{ $labels.raftkv_cause }}): see its log'

      - alert: RaftKvReplicaRepairedForLong
        expr: raftkv_replica_halted{raftkv_cause="store"} == 1
        for: 1h
        labels: { severity: critical }
        annotations:
          summary: 'The replica of group {{ $labels.raftkv_group }} on {{ $labels.instance }} still waits for the state of its leader'

      - alert: RaftKvDataDamaged
        expr: raftkv_scrub_damaged > 0
        labels: { severity: critical }
        annotations:
          summary: 'The disk of {{ $labels.instance }} has changed {{ $value }} parts of the {{ $labels.raftkv_part }}: see its log'

      - alert: RaftKvDataNotChecked
        expr: time() - raftkv_scrub_completed_seconds > 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: 'The stored data of {{ $labels.instance }} was last checked {{ $value | humanizeDuration }} ago: raise scrubRate'

      - alert: RaftKvSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(raftkv_wal_sync_duration_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'One in a hundred disk syncs of {{ $labels.instance }} takes {{ $value | humanizeDuration }} or longer'

      - alert: RaftKvMemoryFillsUp
        expr: raftkv_memory_headroom_bytes / raftkv_memory_budget_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The keys of {{ $labels.instance }} nearly fill its memory budget: writes that add data will be refused'

      - alert: RaftKvDiskFillsUp
        expr: 1 - raftkv_disk_free_bytes / raftkv_disk_size_bytes > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is {{ $value | humanizePercentage }} full'

      - alert: RaftKvCertificateExpires
        expr: raftkv_certificate_expiry_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: 'A certificate of {{ $labels.instance }} ({{ $labels.raftkv_certificate }}) expires in {{ $value | humanizeDuration }}'

      - alert: RaftKvTenantNearKeyQuota
        expr: sum by (db_namespace) (raftkv_tenant_keys) / sum by (db_namespace) (raftkv_tenant_limit{raftkv_quota="keys"}) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Tenant {{ $labels.db_namespace }} uses {{ $value | humanizePercentage }} of its quota of keys'

      - alert: RaftKvTenantNearByteQuota
        expr: sum by (db_namespace) (raftkv_tenant_bytes) / sum by (db_namespace) (raftkv_tenant_limit{raftkv_quota="bytes"}) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Tenant {{ $labels.db_namespace }} uses {{ $value | humanizePercentage }} of its quota of bytes'

      - alert: RaftKvTenantNearElementQuota
        expr: sum by (db_namespace) (raftkv_tenant_elements) / sum by (db_namespace) (raftkv_tenant_limit{raftkv_quota="elements"}) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Tenant {{ $labels.db_namespace }} uses {{ $value | humanizePercentage }} of its quota of elements'

      # Raise the limit if --archive-interval is longer than some minutes.
      - alert: RaftKvOldBackup
        expr: raftkv_backup_age_seconds > 900
        labels: { severity: warning }
        annotations:
          summary: 'The newest backup in the archive is {{ $value | humanizeDuration }} old, as {{ $labels.instance }} sees it'

      # Backups outside an archive count too. Raise the limit if you make them less often than daily.
      - alert: RaftKvNoDailyBackup
        expr: min(raftkv_backup_newest_age_seconds) > 26 * 3600
        labels: { severity: warning }
        annotations:
          summary: 'The newest restore point of the cluster is {{ $value | humanizeDuration }} old'

      # The range bridges the gap until a new leader of the queue's group reports it.
      - alert: RaftKvDeadLetters
        expr: max by (db_namespace, raftkv_queue) (max_over_time(raftkv_queue_dead_letters[5m])) > 0
        labels: { severity: warning }
        annotations:
          summary: 'Queue {{ $labels.raftkv_queue }} of tenant {{ $labels.db_namespace }} has dead letters: {{ $value }}'

      # Raise the limit, or leave queues out by their labels, where a backlog is normal.
      - alert: RaftKvQueueBehind
        expr: max by (db_namespace, raftkv_queue) (max_over_time(raftkv_queue_oldest_due_age_seconds[5m])) > 900
        labels: { severity: warning }
        annotations:
          summary: 'A message in queue {{ $labels.raftkv_queue }} of tenant {{ $labels.db_namespace }} has been due for {{ $value | humanizeDuration }}'

      # Only the instances of the application report it. They take turns, so one of them can show 0 while another one is behind.
      - alert: RaftKvSubscriptionBehind
        expr: max by (raftkv_subscription) (max_over_time(raftkv_subscription_lag_seconds[2m])) > 300
        labels: { severity: warning }
        annotations:
          summary: 'Subscription {{ $labels.raftkv_subscription }} is {{ $value | humanizeDuration }} behind'

      # Errors of clients, such as a wrong type, do not count.
      - alert: RaftKvRequestsFail
        expr: sum(rate(raftkv_request_duration_seconds_count{error_type=~"QUOTA|OOM|CLUSTERDOWN|TRYAGAIN|UNKNOWN|429|5.."}[5m])) / sum(rate(raftkv_request_duration_seconds_count[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests are refused or fail'

      - alert: RaftKvEmbeddedCallsFail
        expr: sum(rate(db_client_operation_duration_seconds_count{db_system_name="raftkv",error_type=~"QuotaExceededException|UnavailableException|OutcomeUnknownException"}[5m])) / sum(rate(db_client_operation_duration_seconds_count{db_system_name="raftkv"}[5m])) > 0.01
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanizePercentage }} of the embedded calls are refused or fail'

      # Only with metrics that come through OpenTelemetry.
      - alert: RaftKvTooManySeries
        expr: raftkv_request_duration_seconds_count{otel_metric_overflow="true"} or db_client_operation_duration_seconds_count{otel_metric_overflow="true"}
        labels: { severity: warning }
        annotations:
          summary: 'The metrics of {{ $labels.instance }} lack new tenants and errors, because OpenTelemetry limits their series'

      - alert: RaftKvTransactionInDoubt
        expr: sum(raftkv_transactions_in_doubt) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: 'A transaction does not end: one of its groups may have no leader'
