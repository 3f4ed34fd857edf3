# Tests of deploy/prometheus/alerts.yml: promtool test rules tests/Alerts/alerts.test.yml
# Series have a sample each minute. Each check lists all alerts that fire.
rule_files: [../../deploy/prometheus/alerts.yml]
evaluation_interval: 1m
tests:
  - name: a node is cut off, answers scrapes, and returns
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n2"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n3"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n2"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n3"}', values: 1 1 0x3 1x4 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n3"}', values: 1 1 0x3 1x4 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n1"}', values: 1 1 0x3 1x4 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n2"}', values: 1 1 0x3 1x4 }
    promql_expr_test:
      - expr: &firing count by (alertname, raftkv_peer) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RaftKvNodeUnreachable", raftkv_peer="n3"}', value: 1 }
          - { labels: '{alertname="RaftKvQuorumAtRisk"}', value: 1 }
      - expr: *firing
        eval_time: 6m
        exp_samples: []

  - name: a node is cut off, and metrics come from a collector
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n2"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n3"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n3"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n1"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n2"}', values: 1 1 0x8 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: &unreachable
          - { labels: '{alertname="RaftKvNodeUnreachable", raftkv_peer="n3"}', value: 1 }
          - { labels: '{alertname="RaftKvQuorumAtRisk"}', value: 1 }
      - expr: *firing
        eval_time: 9m
        exp_samples: *unreachable

  - name: two nodes reach only the third one
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n2"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n3"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n1"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n3"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n2"}', values: 1x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: []
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="RaftKvConnectionDown", raftkv_peer="n1"}', value: 1 }
          - { labels: '{alertname="RaftKvConnectionDown", raftkv_peer="n2"}', value: 1 }

  - name: a pod is gone
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n2"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n3"}', values: 1 1 stale }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n2"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n3"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n3"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n1"}', values: 1 1 stale }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n2"}', values: 1 1 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RaftKvNodeUnreachable", raftkv_peer="n3"}', value: 1 }
          - { labels: '{alertname="RaftKvQuorumAtRisk"}', value: 1 }

  - name: a process has ended
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n2"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n3"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n2"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n3"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n3"}', values: 1 1 0x8 }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n1"}', values: 1 1 stale }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n2"}', values: 1 1 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RaftKvNodeDown"}', value: 1 }
          - { labels: '{alertname="RaftKvNodeUnreachable", raftkv_peer="n3"}', value: 1 }
          - { labels: '{alertname="RaftKvQuorumAtRisk"}', value: 1 }

  - name: a node is removed from the cluster
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n1"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n2"}', values: 1x10 }
      - { series: 'up{job="raftkv", instance="n3"}', values: 1 1 stale }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n2"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n1", raftkv_peer="n3"}', values: 1 1 stale }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n1"}', values: 1x10 }
      - { series: 'raftkv_peer_connected{instance="n2", raftkv_peer="n3"}', values: 1 1 stale }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n1"}', values: 1 1 stale }
      - { series: 'raftkv_peer_connected{instance="n3", raftkv_peer="n2"}', values: 1 1 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: []

  - name: a single node runs, and then no target is left
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1 1 stale }
      - { series: 'up{job="raftkv", instance="n1"}', values: 1 1 stale }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples: []
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RaftKvNoMetrics"}', value: 1 }

  - name: a single node does not answer
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader{instance="n1", raftkv_group="1"}', values: 1 1 stale }
      - { series: 'up{job="raftkv", instance="n1"}', values: 1 1 0x8 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RaftKvNoMetrics"}', value: 1 }
          - { labels: '{alertname="RaftKvNodeDown"}', value: 1 }
          - { labels: '{alertname="RaftKvQuorumAtRisk"}', value: 1 }

  - name: all other values pass their thresholds after 20 minutes
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader', values: 1x20 0x70 }
      - { series: 'raftkv_leader_changes_total{raftkv_cause="heartbeat"}', values: 0x20 0+60x70 }
      - { series: 'raftkv_leader_changes_total{raftkv_cause="transfer"}', values: 0+60x91 }
      - { series: 'raftkv_replica_lag', values: 10000x20 10001x70 }
      - { series: 'raftkv_replica_halted{raftkv_cause="defect"}', values: 0x20 1x70 }
      - { series: 'raftkv_replica_halted{raftkv_cause="store"}', values: 1x91 }
      - { series: 'raftkv_scrub_damaged', values: 0x20 1x70 }
      - { series: 'raftkv_scrub_completed_seconds', values: -1207000x91 }
      - { series: 'raftkv_wal_sync_duration_seconds_bucket{le="0.1"}', values: 0+60x20 1200x70 }
      - { series: 'raftkv_wal_sync_duration_seconds_bucket{le="1"}', values: 0+60x91 }
      - { series: 'raftkv_wal_sync_duration_seconds_bucket{le="+Inf"}', values: 0+60x91 }
      - { series: 'raftkv_memory_headroom_bytes', values: 11x20 9x70 }
      - { series: 'raftkv_memory_budget_bytes', values: 100x91 }
      - { series: 'raftkv_disk_free_bytes', values: 21x20 19x70 }
      - { series: 'raftkv_disk_size_bytes', values: 100x91 }
      - { series: 'raftkv_certificate_expiry_seconds', values: 1300000x20 1200000x70 }
      - { series: 'raftkv_tenant_keys', values: 89x20 91x70 }
      - { series: 'raftkv_tenant_limit{raftkv_quota="keys"}', values: 100x91 }
      - { series: 'raftkv_tenant_bytes', values: 89x20 91x70 }
      - { series: 'raftkv_tenant_limit{raftkv_quota="bytes"}', values: 100x91 }
      - { series: 'raftkv_tenant_elements', values: 89x20 91x70 }
      - { series: 'raftkv_tenant_limit{raftkv_quota="elements"}', values: 100x91 }
      - { series: 'raftkv_backup_age_seconds', values: 900x20 901x70 }
      - { series: 'raftkv_backup_newest_age_seconds', values: 93600x20 93601x70 }
      - { series: 'raftkv_request_duration_seconds_count{error_type="WRONGTYPE"}', values: 0+60x91 }
      - { series: 'raftkv_request_duration_seconds_count{error_type="503"}', values: 0x20 0+60x70 }
      - { series: 'db_client_operation_duration_seconds_count{db_system_name="raftkv", error_type="UnavailableException"}', values: 0x20 0+60x70 }
      - { series: 'raftkv_request_duration_seconds_count{otel_metric_overflow="true"}', values: _x21 1x70 }
      - { series: 'raftkv_transactions_in_doubt', values: 0x20 1x70 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: []
      - expr: *firing
        eval_time: 90m
        exp_samples:
          - { labels: '{alertname="RaftKvGroupWithoutLeader"}', value: 1 }
          - { labels: '{alertname="RaftKvLeaderChanges"}', value: 1 }
          - { labels: '{alertname="RaftKvReplicaBehind"}', value: 1 }
          - { labels: '{alertname="RaftKvReplicaHalted"}', value: 1 }
          - { labels: '{alertname="RaftKvReplicaRepairedForLong"}', value: 1 }
          - { labels: '{alertname="RaftKvDataDamaged"}', value: 1 }
          - { labels: '{alertname="RaftKvDataNotChecked"}', value: 1 }
          - { labels: '{alertname="RaftKvSlowDisk"}', value: 1 }
          - { labels: '{alertname="RaftKvMemoryFillsUp"}', value: 1 }
          - { labels: '{alertname="RaftKvDiskFillsUp"}', value: 1 }
          - { labels: '{alertname="RaftKvCertificateExpires"}', value: 1 }
          - { labels: '{alertname="RaftKvTenantNearKeyQuota"}', value: 1 }
          - { labels: '{alertname="RaftKvTenantNearByteQuota"}', value: 1 }
          - { labels: '{alertname="RaftKvTenantNearElementQuota"}', value: 1 }
          - { labels: '{alertname="RaftKvOldBackup"}', value: 1 }
          - { labels: '{alertname="RaftKvNoDailyBackup"}', value: 1 }
          - { labels: '{alertname="RaftKvRequestsFail"}', value: 1 }
          - { labels: '{alertname="RaftKvEmbeddedCallsFail"}', value: 1 }
          - { labels: '{alertname="RaftKvTooManySeries"}', value: 1 }
          - { labels: '{alertname="RaftKvTransactionInDoubt"}', value: 1 }

  - name: the alert of a subscription lasts while another instance takes over, and ends when it has caught up
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader', values: 1x10 }
      - { series: 'raftkv_subscription_lag_seconds{instance="n1", raftkv_subscription="search"}', values: 240 300 360 0x7 }
      - { series: 'raftkv_subscription_lag_seconds{instance="n2", raftkv_subscription="search"}', values: 0x3 480 0x5 }
    promql_expr_test:
      - expr: &subscriptions count by (alertname, raftkv_subscription) (ALERTS{alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: *subscriptions
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="RaftKvSubscriptionBehind", raftkv_subscription="search"}', value: 1 }
      - { expr: *subscriptions, eval_time: 8m, exp_samples: [] }

  - name: the alerts of a queue last through a change of leader, and end when it is empty
    interval: 1m
    input_series:
      - { series: 'raftkv_group_has_leader', values: 1x20 }
      - { series: 'raftkv_queue_dead_letters{instance="n1", db_namespace="a", raftkv_queue="mail"}', values: 0x2 1x2 stale }
      - { series: 'raftkv_queue_dead_letters{instance="n2", db_namespace="a", raftkv_queue="mail"}', values: _x8 1x2 stale }
      - { series: 'raftkv_queue_dead_letters{instance="n2", db_namespace="b", raftkv_queue="mail"}', values: 0x20 }
      - { series: 'raftkv_queue_oldest_due_age_seconds{instance="n1", db_namespace="a", raftkv_queue="mail"}', values: 900x2 901x2 stale }
      - { series: 'raftkv_queue_oldest_due_age_seconds{instance="n2", db_namespace="a", raftkv_queue="mail"}', values: _x8 901x2 stale }
      - { series: 'raftkv_queue_oldest_due_age_seconds{instance="n2", db_namespace="a", raftkv_queue="bills"}', values: 900x20 }
    promql_expr_test:
      - expr: &queues count by (alertname, db_namespace, raftkv_queue) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: *queues
        eval_time: 3m
        exp_samples: &mail
          - { labels: '{alertname="RaftKvDeadLetters", db_namespace="a", raftkv_queue="mail"}', value: 1 }
          - { labels: '{alertname="RaftKvQueueBehind", db_namespace="a", raftkv_queue="mail"}', value: 1 }
      - { expr: *queues, eval_time: 7m, exp_samples: *mail }
      - { expr: *queues, eval_time: 9m, exp_samples: *mail }
      - { expr: *queues, eval_time: 16m, exp_samples: [] }
