# Alert rules for Prometheus. Each says what it means for users and what to do; see metrics.md for the metrics.
# severity: page (somebody has to act now), ticket (somebody should look this week).
groups:
  - name: barnabas
    rules:
      - alert: BarnabasDown
        expr: absent(barnabas_ready) or up{job=~"barnabas.*"} == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: A node does not answer Prometheus.
          description: Look whether the process runs, and into its log. If only the port of the metrics is gone, http.listen is taken by somebody else.

      - alert: BarnabasNotReady
        expr: barnabas_ready == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          description: It starts for longer than it should, or partitions are offline. GET /ready says which.

      - alert: BarnabasPartitionsOffline
        expr: barnabas_replicas_offline_partitions > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.instance }} are offline."
          description: A disk failed, or a data directory is not mounted. The log names it; datadir_online tells which directory. Mend it and restart the node.

      - alert: BarnabasPartitionsLeaderless
        expr: max by (job) (barnabas_metadata_leaderless_partitions) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions have no leader: they can be neither written nor read."
          description: Start the brokers that have them.

      - alert: BarnabasNoController
        expr: sum by (job, cluster) (barnabas_metadata_controller) != 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has {{ $value }} controllers; it needs one."
          description: Topics cannot be changed. Look whether most of the nodes run and reach each other.

      - alert: BarnabasUnderMinISR
        expr: sum by (job) (barnabas_metadata_under_min_isr_partitions) > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $value }} partitions refuse acks=all."
          description: Fewer replicas are in sync than min.insync.replicas. Bring the missing brokers back.

      - alert: BarnabasUnderReplicated
        expr: sum by (job) (barnabas_metadata_under_replicated_partitions) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions have replicas that are not in sync."
          description: A broker is down or slow. One more failure may stop writes.

      - alert: BarnabasAtMinISR
        expr: sum by (job) (barnabas_metadata_at_min_isr_partitions) > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions have just min.insync.replicas in sync."
          description: One more failure stops acks=all.

      - alert: BarnabasDirectoryFailed
        expr: barnabas_datadir_online == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} cannot be used."
          description: Replace the disk, or correct its mount, and restart the node.

      - alert: BarnabasDiskFull
        expr: barnabas_datadir_full == 1
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is full: writes are refused."
          description: Delete topics or records, shorten retention, or add space. Nothing is lost, and writing goes on by itself.

      - alert: BarnabasDiskStalled
        expr: barnabas_datadir_stalled == 1
        labels: {severity: page}
        annotations:
          summary: "The disk of {{ $labels.dir }} on {{ $labels.instance }} does not complete writes."
          description: Check the device and its mount. In-sync replicas on other brokers have taken over, and this broker rejoins when the disk responds.

      - alert: BarnabasLogDamaged
        # Damage that another replica can repair is gone within seconds.
        expr: barnabas_replicas_damaged_partitions > 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value }} partitions with corrupt or missing records that no other replica has repaired."
          description: Consumers stop at these offsets. barnabas cluster status names them. Start the other replicas, or use barnabas log repair.

      - alert: BarnabasDiskAlmostFull
        # Where log.retention.disk.percent is above 90, the disk is meant to be that full.
        expr: barnabas_datadir_used_ratio > 0.9 unless on (job, instance, dir) barnabas_datadir_percent_limit > 90
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is {{ $value | humanizePercentage }} full."
          description: Shorten retention.ms or retention.bytes of the largest topics, set log.retention.disk.percent, or add space.

      - alert: BarnabasDiskFullSoon
        # Not while a disk is all but empty, when a first load looks as if it went on for ever, nor where log.retention.disk.percent
        # makes space.
        expr: >-
          predict_linear(barnabas_datadir_free_bytes[6h], 24 * 3600) < 0
          and on (job, instance, dir) barnabas_datadir_used_ratio > 0.5
          unless on (job, instance, dir) barnabas_datadir_percent_limit > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} will be full within a day, if it goes on like this."
          description: Shorten retention, or add space.

      - alert: BarnabasDiskPercentStuck
        expr: barnabas_datadir_percent_stuck == 1
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.dir }} of {{ $labels.instance }} is fuller than log.retention.disk.percent, and nothing is left to delete."
          description: Something else fills the disk, or compacted topics do. Make space before writes are refused.

      - alert: BarnabasCompactionFails
        expr: barnabas_replicas_cleaner_uncleanable_partitions > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.instance }} cannot be compacted, and only grow."
          description: The log says which, and why. Mend it, then change the topic's configuration or restart the node.

      - alert: BarnabasCompactionLate
        expr: barnabas_replicas_cleaner_delay_seconds > 3600
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Something on {{ $labels.instance }} waits for compaction {{ $value | humanizeDuration }} longer than max.compaction.lag.ms."
          description: Raise log.cleaner.threads or log.cleaner.io.max.bytes.per.second.

      - alert: BarnabasCompactionStands
        expr: rate(barnabas_replicas_cleaner_moved_bytes_total[15m]) == 0 and barnabas_replicas_cleaner_busy_threads > 0
        for: 30m
        labels: {severity: ticket}
        annotations:
          summary: "Compaction on {{ $labels.instance }} is under way and moves nothing."
          description: log.cleaner.io.max.bytes.per.second is too low, or the disk hangs.

      - alert: BarnabasTransactionHangs
        expr: barnabas_replicas_oldest_transaction_seconds > 3600
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "A transaction on {{ $labels.instance }} has been open for {{ $value | humanizeDuration }}: read_committed readers of its partition wait."
          description: barnabas txn find-hanging names it, barnabas txn abort ends it. If transaction.max.timeout.ms is an hour or more, raise the bound of this rule.

      - alert: BarnabasGroupBehind
        expr: max by (job, group, topic) (barnabas_group_lag_seconds) > 3600
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Group {{ $labels.group }} is {{ $value | humanizeDuration }} behind in {{ $labels.topic }}."
          description: >-
            Look whether its consumers run (barnabas group describe), and add some if they do. If nobody needs the group, delete it. Where old
            records are loaded, or an hour is what a group may take, raise the bound of this rule.

      - alert: BarnabasFlushSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(barnabas_replicas_flush_seconds_bucket[5m]))) > 0.1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "One flush in a hundred on {{ $labels.instance }} takes longer than {{ $value | humanizeDuration }}."
          description: Every acks=all waits for it. The disk is slow or busy with something else; barnabas doctor measures it.

      - alert: BarnabasProduceSlow
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(barnabas_api_request_seconds_bucket{api="Produce"}[5m]))) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "One write in a hundred on {{ $labels.instance }} takes longer than {{ $value | humanizeDuration }}."
          description: Look at flushes (the disk) and at api_request_work_seconds (the node).

      - alert: BarnabasServerErrors
        expr: sum by (job, api) (increase(barnabas_api_errors_total{code="UNKNOWN_SERVER_ERROR"}[15m])) > 0
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.api }} was answered with UNKNOWN_SERVER_ERROR."
          description: It is a bug. The log has the error with the request; please report it.

      - alert: BarnabasStorageErrors
        expr: sum by (job, api) (increase(barnabas_api_errors_total{code="KAFKA_STORAGE_ERROR"}[5m])) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.api }} is refused because of a disk."
          description: It is full, or has failed. The log says which.

      - alert: BarnabasMalformedRequests
        expr: sum by (job) (rate(barnabas_api_malformed_requests_total[15m])) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Somebody sends requests that are none.
          description: The log says who. It may be a client of another protocol on Kafka's port, or a scanner.

      - alert: BarnabasConnectionsRefused
        expr: sum by (instance) (rate(barnabas_listener_connections_refused_total[5m])) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} turns connections away."
          description: max.connections.per.ip or a quota of the address is reached. Raise it, or find who does not close connections.

      - alert: BarnabasNobodyLetIn
        expr: sum by (instance, listener) (rate(barnabas_listener_accept_wait_seconds_total[5m])) > 0.5
        for: 5m
        labels: {severity: page}
        annotations:
          summary: "{{ $labels.instance }} accepts no connections on {{ $labels.listener }}, or few."
          description: max.connections or max.connection.creation.rate is reached. Raise it, or find who opens so many.

      - alert: BarnabasRequestMemoryShort
        expr: rate(barnabas_listener_frame_wait_seconds_count[5m]) > 1
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Requests to {{ $labels.instance }} wait for memory."
          description: Raise queued.max.request.bytes, or give the machine more memory.

      - alert: BarnabasCoordinatorsFull
        expr: barnabas_coordinator_memory_bytes / barnabas_coordinator_memory_limit_bytes > 0.75
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "Groups, offsets and transactional ids of {{ $labels.instance }} take {{ $value | humanizePercentage }} of what they may."
          description: At 80% new ones are refused. Delete groups that nobody needs, find who makes ever new ones, or raise coordinator.memory.max.bytes.

      - alert: BarnabasClientsThrottled
        expr: sum by (job, key) (rate(barnabas_quota_throttle_seconds_total[15m])) > 1
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: "Clients wait because of {{ $labels.key }}."
          description: If they matter, raise their quota (barnabas quota list, barnabas quota set).

      - alert: BarnabasDafkaRefuses
        expr: rate(barnabas_bridge_refused_messages_total[15m]) > 0
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} does not store what Dafka producers send."
          description: dafka.max.partitions is reached, or a disk is full. The log says whose messages, and why.

      - alert: BarnabasFilesShort
        expr: process_open_fds{job=~"barnabas.*"} / process_max_fds{job=~"barnabas.*"} > 0.8
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} has used {{ $value | humanizePercentage }} of its open files."
          description: Raise LimitNOFILE of the service.
