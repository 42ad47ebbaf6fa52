# Alert rules for Prometheus. docs/operating/metrics.md describes the metrics.
# severity: page (act now) or ticket (investigate this week).
groups:
  - name: barnabas
    rules:
      - alert: BarnabasDown
        # A job with another name may have other targets, such as Kafka nodes during a migration. There a target counts as a
        # node if it has had Barnabas's metrics. The alert's own series keeps it firing once those are a day old.
        expr: >-
          absent(barnabas_ready)
          or up{job=~"barnabas.*"} == 0
          or (up == 0 and on (job, instance) (last_over_time(barnabas_ready[1d]) or last_over_time(ALERTS{alertname="BarnabasDown"}[1d])))
        for: 2m
        labels: {severity: page}
        annotations:
          summary: Prometheus cannot scrape a node.
          description: Check that the process runs, and read its log. If only the metrics port is missing, another process is using the address in http.listen.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-node-is-down-or-not-ready

      - alert: BarnabasNotReady
        expr: barnabas_ready == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          description: Its startup is taking long, or it has offline partitions. GET /ready gives the reason.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-node-is-down-or-not-ready

      - alert: BarnabasPartitionsOffline
        expr: barnabas_replicas_offline_partitions > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.instance }} are offline."
          description: A disk failed, or a data directory is not mounted. The log and barnabas_datadir_online name the directory. Fix it and restart the node.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-has-failed-or-hangs

      - alert: BarnabasPartitionsLeaderless
        expr: max by (job) (barnabas_metadata_leaderless_partitions) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have no leader: they can be neither written nor read."
          description: Start the brokers that have their replicas.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#partitions-have-no-leader

      - alert: BarnabasNoController
        # A node that follows a live leader is left out, because that leader may be in another job, or run Kafka.
        expr: sum by (job, cluster) (barnabas_metadata_controller unless on (job, instance) barnabas_metadata_following == 1) != 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} active controllers instead of one."
          description: Leaders cannot be elected and topics cannot be changed. Check that a majority of voters are up and can reach each other.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#there-is-no-controller

      - alert: BarnabasVoterLags
        expr: barnabas_metadata_lagging_voters > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} voters of the metadata quorum are down or lagging."
          description: The quorum tolerates fewer failures. barnabas cluster status names the voters.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#there-is-no-controller

      - alert: BarnabasSinglePointOfFailure
        expr: max by (job, unit) (barnabas_survival_critical) > 0 and on (job) max by (job) (barnabas_metadata_brokers{state="live"}) >= 3
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "The cluster would not survive the loss of one {{ $labels.unit }}."
          description: barnabas cluster status says what would become unavailable. Raise the replication factor of those topics, or add nodes or racks.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#the-cluster-would-not-survive-a-failure

      - alert: BarnabasBalancerBlocked
        expr: sum by (job) (barnabas_balancer_unmet_goals{priority=~"1|2", state="blocked"}) > 0 or sum by (job) (barnabas_balancer_moves{state="stalled"}) > 0
        for: 2h
        labels: {severity: ticket}
        annotations:
          summary: Lost replicas cannot be rebuilt, a disk or a drained node cannot be relieved, or moves are stalled.
          description: barnabas cluster status gives the reason, and the command that ends the wait at the cost of records. Usually the cluster needs another node or more disk space.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#the-balancer-is-blocked-or-paused

      - alert: BarnabasBalancerPaused
        expr: max by (job) (barnabas_balancer_paused) == 1
        for: 6h
        labels: {severity: ticket}
        annotations:
          summary: The balancer is paused, so lost replicas are not rebuilt.
          description: If no backup is running, run barnabas cluster rebalance --resume. If your backups take longer, raise this rule's duration.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#the-balancer-is-blocked-or-paused

      - alert: BarnabasUncleanElection
        expr: increase(barnabas_metadata_unclean_elections_total[15m]) > 0
        labels: {severity: page}
        annotations:
          summary: An unclean leader election may have lost committed records.
          description: "The log of {{ $labels.instance }} names the partitions. Replicas that return set the lost records aside."
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#an-election-may-have-lost-records

      - alert: BarnabasUnderMinISR
        expr: sum by (job) (barnabas_metadata_under_min_isr_partitions) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions reject writes with acks=all."
          description: Fewer replicas are in sync than min.insync.replicas. Bring the missing brokers back.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#replicas-are-out-of-sync

      - alert: BarnabasUnderReplicated
        expr: sum by (job) (barnabas_metadata_under_replicated_partitions) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions are under-replicated."
          description: A broker is down or slow. One more failure may stop writes.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#replicas-are-out-of-sync

      - alert: BarnabasAtMinISR
        expr: sum by (job) (barnabas_metadata_at_min_isr_partitions) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions have exactly min.insync.replicas in sync."
          description: One more failure stops writes with acks=all.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#replicas-are-out-of-sync

      - alert: BarnabasDirectoryFailed
        expr: barnabas_datadir_online == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "Log directory {{ $labels.dir }} of {{ $labels.instance }} is offline."
          description: Replace the disk, or correct its mount, and restart the node.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-has-failed-or-hangs

      - alert: BarnabasDiskFull
        expr: barnabas_datadir_full == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is full, and rejects writes."
          description: Delete topics or records, shorten retention, or add space. No data is lost, and writes resume automatically.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-is-full

      - alert: BarnabasDiskStalled
        expr: barnabas_datadir_stalled == 1
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} does not complete writes."
          description: Check the device and its mount. In-sync replicas on other brokers have taken over, and this broker rejoins when the disk responds.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-has-failed-or-hangs

      - alert: BarnabasNodeDegraded
        # The alert lasts while the node recovers, so that a flapping node raises it only once for each fault.
        expr: max by (job, broker, evidence) (barnabas_broker_demoted{cause!="manual"}) == 1
        labels: {severity: ticket}
        annotations:
          summary: "Node {{ $labels.broker }} is degraded: {{ $labels.evidence }}."
          description: The controller has moved its leaderships and taken it out of the ISRs, and it returns by itself once it is healthy. Check its disks and its network, and do not stop another broker meanwhile. If the fault lasts, replace the disk or drain the node.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-node-is-degraded

      - alert: BarnabasLogDamaged
        # Damage that another replica can repair is gone within seconds.
        expr: barnabas_replicas_damaged_partitions > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} partitions with corrupt or missing records that no other replica has repaired."
          description: Consumers stop at these offsets. barnabas cluster status names them. Start the other replicas, or use barnabas log repair.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#records-are-damaged

      - alert: BarnabasDiskAlmostFull
        # If log.retention.disk.percent is above 90, the disk is meant to be that full.
        expr: barnabas_datadir_used_ratio > 0.9 unless on (job, instance, dir) barnabas_datadir_used_ratio * 100 <= barnabas_datadir_percent_limit + 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          description: Shorten retention.ms or retention.bytes of the largest topics, set log.retention.disk.percent, or add space.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-is-full

      - alert: BarnabasDiskFullSoon
        # A disk that is less than half full is exempt, because an initial load would be extrapolated. So is one on which
        # log.retention.disk.percent frees space.
        expr: >-
          predict_linear(barnabas_datadir_free_bytes[6h], 24 * 3600) < 0
          and on (job, instance, dir) barnabas_datadir_used_ratio > 0.5
          unless on (job, instance, dir) barnabas_datadir_percent_limit > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} will be full within a day at the current rate."
          description: Shorten retention, or add space.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-is-full

      - alert: BarnabasDiskPercentStuck
        expr: barnabas_datadir_percent_stuck == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is above log.retention.disk.percent, and deleting segments cannot free space."
          description: File system snapshots, other files or compacted topics are filling the disk. Free space before writes are rejected.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-is-full

      - alert: BarnabasCompactionFails
        expr: barnabas_replicas_cleaner_uncleanable_partitions > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.instance }} cannot be compacted, and keep growing."
          description: The log names the partitions and the cause. Fix it, then change the topic's configuration or restart the node.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#compaction-does-not-keep-up

      - alert: BarnabasCompactionLate
        expr: barnabas_replicas_cleaner_delay_seconds > 3600
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Log compaction on {{ $labels.instance }} exceeds max.compaction.lag.ms by {{ $value | humanizeDuration }}."
          description: Raise log.cleaner.threads or log.cleaner.io.max.bytes.per.second.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#compaction-does-not-keep-up

      - alert: BarnabasCompactionStands
        expr: rate(barnabas_replicas_cleaner_moved_bytes_total[15m]) == 0 and barnabas_replicas_cleaner_busy_threads > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Log compaction on {{ $labels.instance }} is running but makes no progress."
          description: log.cleaner.io.max.bytes.per.second is too low, or the disk hangs.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#compaction-does-not-keep-up

      - alert: BarnabasTransactionHangs
        expr: barnabas_replicas_oldest_transaction_seconds > 3600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}, and blocks read_committed consumers."
          description: Find it with barnabas txn find-hanging TOPIC, and end it with barnabas txn abort. If transaction.max.timeout.ms is an hour or more, raise this rule's threshold.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-transaction-hangs

      - alert: BarnabasGroupBehind
        expr: max by (job, group, topic) (barnabas_group_lag_seconds) > 3600
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} lags by {{ $value | humanizeDuration }} on {{ $labels.topic }}."
          description: Check its consumers with barnabas group describe, and add more if they are running. Delete the group if it is unused. Raise this rule's threshold if you load old records or an hour of lag is acceptable.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-group-is-behind

      - alert: BarnabasGroupsHidden
        expr: barnabas_group_lags_hidden > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not export the lag of {{ $value }} pairs of group and topic."
          description: BarnabasGroupBehind cannot fire for them. List all lags with barnabas group lag --all, and delete the unused groups.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-group-is-behind

      - alert: BarnabasConnectorFailed
        # The metric is absent for a moment while the workers' coordinator or a leader of their status topic changes.
        expr: max by (job, group, connector) (max_over_time(barnabas_connect_failures[2m])) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The connector {{ $labels.connector }} of the Connect workers {{ $labels.group }} has failed."
          description: Connect does not retry. Read the trace with barnabas connect describe, fix the cause, and restart the connector.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-connector-has-failed

      - alert: BarnabasShareRecordsDropped
        # The increase of barnabas_share_dropped_records_total would miss a drop before a node's first scrape.
        expr: barnabas_share_dropped_recently == 1
        labels: {severity: page}
        annotations:
          summary: "A share group has dropped records at its delivery limit on {{ $labels.instance }}."
          description: No member has accepted them. The log names the group. Fix the consumers, and run barnabas dead-letters --group GROUP --send before retention deletes the records.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-share-group-drops-records

      - alert: BarnabasFlushSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(barnabas_replicas_flush_seconds_bucket[5m]))) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The 99th percentile of fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: Writes with acks=all wait for fsync. The disk is slow, or busy with other work; barnabas doctor measures it.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#writes-are-slow

      - alert: BarnabasProduceSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(barnabas_api_request_seconds_bucket{api="Produce"}[5m]))) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "The 99th percentile of Produce latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: Check barnabas_replicas_flush_seconds for the disk, and barnabas_api_request_work_seconds for the broker.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#writes-are-slow

      - alert: BarnabasServerErrors
        expr: sum by (job, api) (increase(barnabas_api_errors_total{code="UNKNOWN_SERVER_ERROR"}[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.api }} requests failed with UNKNOWN_SERVER_ERROR."
          description: This is a bug. Please report it with the error from the log.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#requests-fail-or-are-malformed

      - alert: BarnabasStorageErrors
        expr: sum by (job, api) (increase(barnabas_api_errors_total{code="KAFKA_STORAGE_ERROR"}[5m])) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.api }} requests fail with KAFKA_STORAGE_ERROR."
          description: A disk is full or has failed. The log names it.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-disk-has-failed-or-hangs

      - alert: BarnabasMalformedRequests
        expr: sum by (job) (rate(barnabas_api_malformed_requests_total[15m])) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A client is sending malformed requests.
          description: The log has its address. It may be a port scanner, or a client of another protocol on Kafka's port.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#requests-fail-or-are-malformed

      - alert: BarnabasConnectionsRefused
        expr: sum by (instance) (rate(barnabas_listener_connections_refused_total[5m])) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} is rejecting connections."
          description: An address has reached max.connections.per.ip or its quota. Raise the limit, or find the client that leaks connections (barnabas top clients --sort conns).
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#clients-cannot-connect

      - alert: BarnabasClockWrong
        expr: max by (job, broker) (abs(barnabas_clock_error_seconds)) >= 30
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "The clock of node {{ $labels.broker }} is off by {{ $value | humanizeDuration }}."
          description: Set the clock, and repair its time synchronization. The node needs no restart.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-clock-is-wrong

      - alert: BarnabasExpiryPostponed
        expr: barnabas_clock_expiry_lag_seconds >= 900
        for: 15m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} doubts the time, and holds back retention by {{ $value | humanizeDuration }}."
          description: Correct the wrong clock, or start the nodes that are down. A jump of all clocks takes effect after one hour.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-clock-is-wrong

      - alert: BarnabasWeakReplicationRoute
        expr: barnabas_replication_weak_route == 1
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} replicates over a controller listener that protects less than its inter-broker listener."
          description: Finish the upgrade, and make the inter-broker listener work between the nodes; barnabas cluster status names the obstacle.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#replication-uses-a-weaker-listener

      - alert: BarnabasCertificateExpires
        expr: barnabas_listener_certificate_expiring == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "The TLS certificate of {{ $labels.listener }} on {{ $labels.instance }} expires soon or has expired."
          description: Clients cannot connect once it has expired. Replace the keystore file; the node needs no restart.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-certificate-expires

      - alert: BarnabasNobodyLetIn
        expr: sum by (instance, listener) (rate(barnabas_listener_accept_wait_seconds_total[5m])) > 0.5
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} accepts few or no connections on {{ $labels.listener }}."
          description: max.connections or max.connection.creation.rate is reached. Raise it, or find the clients that open so many connections (barnabas top clients --sort connects/s).
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#clients-cannot-connect

      - alert: BarnabasRequestMemoryShort
        expr: rate(barnabas_listener_frame_wait_seconds_count[5m]) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Requests to {{ $labels.instance }} wait for memory."
          description: Raise queued.max.request.bytes, or give the machine more memory.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#writes-are-slow

      - alert: BarnabasCoordinatorsFull
        expr: barnabas_coordinator_memory_bytes / barnabas_coordinator_memory_limit_bytes > 0.75
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Groups, offsets and transactional ids on {{ $labels.instance }} use {{ $value | humanizePercentage }} of their memory limit."
          description: New ones are rejected at 80%. Delete unused groups, find the client that keeps creating them (barnabas top clients), or raise coordinator.memory.max.bytes.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#coordinators-are-running-out-of-memory

      - alert: BarnabasClientsThrottled
        expr: sum by (job, key) (rate(barnabas_quota_throttle_seconds_total[15m])) > 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Clients are throttled by {{ $labels.key }}."
          description: barnabas top clients --sort throttled names them. If that is not intended, raise their quota (barnabas quota set).
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#clients-are-throttled

      - alert: BarnabasRemoteStorageFails
        expr: barnabas_remote_failing_partitions > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot use remote storage for {{ $value }} partitions."
          description: Their segments stay on local disk until it works again. The log has the error.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#remote-storage-fails

      - alert: BarnabasRemoteBackupsFail
        expr: barnabas_remote_backup_lag_seconds > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot back up metadata, offsets or schemas to remote storage."
          description: A restore from the bucket would lack the changes since. barnabas cluster status shows the error.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#remote-storage-fails

      - alert: BarnabasRemoteRecordsMissing
        expr: barnabas_remote_incomplete_partitions > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions on {{ $labels.instance }} lack records in remote storage."
          description: Objects in the bucket were deleted or damaged. Check its lifecycle rules. The log names the partition and the offset.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#remote-storage-fails

      - alert: BarnabasRemoteReadsFail
        expr: barnabas_remote_unreadable_partitions > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "Consumers cannot read {{ $value }} partitions from remote storage on {{ $labels.instance }}."
          description: Clients retry without reporting it. barnabas cluster status shows the offset and the error, such as a corrupt object or denied access.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#remote-storage-fails

      - alert: BarnabasMirrorFailed
        expr: barnabas_mirror_partitions{state="failed"} > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions of mirror {{ $labels.mirror }} no longer follow their source."
          description: The source has lost or deleted records. The copy is kept. barnabas mirror status shows the reason.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-mirror-fails-or-falls-behind

      - alert: BarnabasMirrorSkips
        expr: increase(barnabas_mirror_skipped_offsets_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: "The source of mirror {{ $labels.mirror }} has deleted records before they were copied."
          description: barnabas mirror status shows the offsets. Raise the throttle, or the source's retention.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-mirror-fails-or-falls-behind

      - alert: BarnabasMirrorLag
        expr: barnabas_mirror_lag_seconds > 10
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Mirror {{ $labels.mirror }} is {{ $value | humanizeDuration }} behind its source."
          description: A failover would lose those records. Unless this is the first copy, check the source, the link and the throttle.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-mirror-fails-or-falls-behind

      - alert: BarnabasMirrorErrors
        expr: barnabas_mirror_errors > 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "Mirror {{ $labels.mirror }} cannot copy new topics, settings or group offsets."
          description: barnabas mirror status shows the error, such as a name conflict or a missing ACL on the source.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#a-mirror-fails-or-falls-behind

      - alert: BarnabasDafkaRefuses
        expr: rate(barnabas_bridge_refused_messages_total[15m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} rejects records from Dafka producers."
          description: dafka.max.partitions is reached, an ACL is missing, or a disk is full. The log names the producer and the cause.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#dafka-records-are-rejected

      - alert: BarnabasFilesShort
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) barnabas_ready
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its open file limit."
          description: Raise LimitNOFILE in the systemd unit.
          runbook_url: https://github.com/barnabas-log/barnabas/blob/main/docs/operating/runbooks.md#clients-cannot-connect
