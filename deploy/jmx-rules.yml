# Prometheus recording rules that give Barnabas's metrics the names that the JMX exporter gives to Kafka's, so that existing
# dashboards and alerts get data. See docs/operating/monitor.md.
#
# - A name that the common dashboards spell in two ways is recorded in both.
# - A series is absent while its value is unknown.
# - No rule combines the series of different nodes, so one job may have several clusters, and one cluster several jobs.
# - No rule reads a kafka_ name, so the series of Kafka nodes in the same Prometheus stay as they are.
groups:
  - name: barnabas-as-kafka
    rules:
      # Dashboards count the series of these two to get the number of brokers, so dedicated controllers have none.
      - record: kafka_server_kafkaserver_brokerstate
        expr: barnabas_broker_state != 0
      - record: kafka_server_replicamanager_leadercount
        expr: barnabas_metadata_leaders unless on (job, instance) barnabas_broker_state == 0

      # Replicas
      - record: kafka_server_replicamanager_underreplicatedpartitions
        expr: barnabas_metadata_under_replicated_partitions
      - record: kafka_server_replicamanager_underminisrpartitioncount
        expr: barnabas_metadata_under_min_isr_partitions
      - record: kafka_server_replicamanager_atminisrpartitioncount
        expr: barnabas_metadata_no_spare_replica_partitions
      - record: kafka_server_replicamanager_partitioncount
        expr: barnabas_replicas_partitions
      - record: kafka_server_replicamanager_offlinereplicacount
        expr: barnabas_replicas_offline_partitions
      - record: kafka_server_replicamanager_reassigningpartitions
        expr: barnabas_metadata_reassigning_partitions
      - record: kafka_server_replicamanager_produceridcount
        expr: barnabas_replicas_producers
      - record: kafka_server_replicafetchermanager_maxlag
        expr: barnabas_replication_max_lag_records
        labels: {clientId: Replica, clientid: Replica}

      # With metrics.partitions=true, the leader has one series for each partition. Otherwise a node has one series without
      # a topic or a partition, whose value is their sum.
      - record: kafka_cluster_partition_underreplicated
        expr: >-
          (barnabas_partition_in_sync_replicas < bool barnabas_partition_replicas)
          or on (job, instance) barnabas_metadata_under_replicated_partitions
      - record: kafka_cluster_partition_underminisr
        expr: >-
          (barnabas_partition_in_sync_replicas < bool barnabas_partition_min_in_sync_replicas)
          or on (job, instance) barnabas_metadata_under_min_isr_partitions
      - record: kafka_cluster_partition_atminisr
        expr: >-
          (barnabas_partition_in_sync_replicas == bool barnabas_partition_min_in_sync_replicas)
          or on (job, instance) barnabas_metadata_no_spare_replica_partitions

      # These need metrics.partitions=true.
      - record: kafka_cluster_partition_replicascount
        expr: barnabas_partition_replicas
      - record: kafka_cluster_partition_insyncreplicascount
        expr: barnabas_partition_in_sync_replicas
      - record: kafka_log_log_size
        expr: barnabas_partition_log_bytes
      - record: kafka_log_log_numlogsegments
        expr: barnabas_partition_segments
      - record: kafka_log_log_logstartoffset
        expr: barnabas_partition_start_offset
      - record: kafka_log_log_logendoffset
        expr: barnabas_partition_end_offset

      # Logs
      - record: kafka_log_logmanager_offlinelogdirectorycount
        expr: sum without (dir) (1 - barnabas_datadir_online)
      - record: kafka_log_logcleanermanager_uncleanable_partitions_count
        expr: barnabas_replicas_cleaner_uncleanable_partitions
      - record: kafka_log_logcleanermanager_max_dirty_percent
        expr: 100 * barnabas_replicas_cleaner_dirty_ratio
      - record: kafka_log_logcleanermanager_time_since_last_run_ms
        expr: 1000 * barnabas_replicas_cleaner_idle_seconds
      - record: kafka_server_brokertopicmetrics_remotecopylagbytes
        expr: barnabas_remote_upload_pending_bytes
      - record: kafka_server_brokertopicmetrics_remotelogsizebytes
        expr: barnabas_remote_stored_bytes

      # Connections and requests
      - record: kafka_server_socket_server_metrics_connection_count
        expr: barnabas_listener_connections
      - record: kafka_server_socketservermetrics_connection_count
        expr: barnabas_listener_connections
      - record: kafka_server_socket_server_metrics_connection_creation_total
        expr: barnabas_listener_connections_accepted_total
      - record: kafka_server_socket_server_metrics_connection_creation_rate
        expr: rate(barnabas_listener_connections_accepted_total[5m])
      - record: kafka_server_socketservermetrics_connection_creation_rate
        expr: rate(barnabas_listener_connections_accepted_total[5m])
      - record: kafka_server_socket_server_metrics_connection_close_rate
        expr: clamp_min(rate(barnabas_listener_connections_accepted_total[5m]) - delta(barnabas_listener_connections[5m]) / 300, 0)
      - record: kafka_server_socketservermetrics_connection_close_rate
        expr: clamp_min(rate(barnabas_listener_connections_accepted_total[5m]) - delta(barnabas_listener_connections[5m]) / 300, 0)
      - record: kafka_server_socket_server_metrics_failed_authentication_total
        expr: barnabas_api_failed_authentications_total + sum without (listener) (barnabas_listener_failed_handshakes_total)
      # Despite its name, the exporter reports this as a count of nanoseconds.
      - record: kafka_network_acceptor_acceptorblockedpercent
        expr: 1e9 * barnabas_listener_accept_wait_seconds_total
      - record: kafka_server_delayedoperationpurgatory_purgatorysize
        expr: >-
          label_replace(
          label_replace(barnabas_api_parked_answers{api=~"Produce|Fetch"}, "delayedOperation", "$1", "api", "(.*)"),
          "delayedoperation", "$1", "api", "(.*)")
      - record: kafka_server_fetchsessioncache_numincrementalfetchsessions
        expr: barnabas_api_fetch_sessions

      # Coordinators
      - record: kafka_coordinator_group_groupmetadatamanager_numgroups
        expr: sum without (protocol, state) (barnabas_groups{protocol="classic"})
      - record: kafka_coordinator_group_groupmetadatamanager_numgroupsempty
        expr: sum without (protocol, state) (barnabas_groups{protocol="classic",state="Empty"})
      - record: kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance
        expr: sum without (protocol, state) (barnabas_groups{protocol="classic",state="PreparingRebalance"})
      - record: kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance
        expr: sum without (protocol, state) (barnabas_groups{protocol="classic",state="CompletingRebalance"})
      - record: kafka_coordinator_group_groupmetadatamanager_numgroupsstable
        expr: sum without (protocol, state) (barnabas_groups{protocol="classic",state="Stable"})
      # A group that is deleted is gone at once.
      - record: kafka_coordinator_group_groupmetadatamanager_numgroupsdead
        expr: 0 * sum without (protocol, state) (barnabas_groups{protocol="classic"})
      - record: kafka_server_group_coordinator_metrics_partition_load_time_avg
        expr: 1000 * barnabas_coordinator_load_seconds_total{coordinator="group"} / (barnabas_coordinator_loads_total > 0)
      - record: kafka_server_transaction_coordinator_metrics_partition_load_time_avg
        expr: 1000 * barnabas_coordinator_load_seconds_total{coordinator="transaction"} / (barnabas_coordinator_loads_total > 0)

  # The active controller and the metadata quorum.
  - name: barnabas-as-kafka-controller
    rules:
      # Kafka's brokers have no such series, so a job without voters must not look like a cluster without a controller. An
      # observer does report 0 once it has lost the quorum leader.
      - record: kafka_controller_kafkacontroller_activecontrollercount
        expr: >-
          barnabas_metadata_controller unless on (job, instance)
          (barnabas_metadata_following == 1 and on (job, instance) barnabas_metadata_quorum_state{state="observer"})

      # Only the active controller has these series, so sum, max and avg all give the figure of the cluster. The
      # multiplication gives them the label cluster.
      - record: kafka_controller_kafkacontroller_globaltopiccount
        expr: (barnabas_metadata_controller == 1) * on (job, instance) group_left () barnabas_metadata_topics
      - record: kafka_controller_kafkacontroller_globalpartitioncount
        expr: (barnabas_metadata_controller == 1) * on (job, instance) group_left () barnabas_metadata_partitions
      - record: kafka_controller_kafkacontroller_activebrokercount
        expr: (barnabas_metadata_controller == 1) * on (job, instance) group_left () barnabas_metadata_brokers{state="live"}
      - record: kafka_controller_kafkacontroller_fencedbrokercount
        expr: (barnabas_metadata_controller == 1) * on (job, instance) group_left () barnabas_metadata_brokers{state="fenced"}
      - record: kafka_controller_kafkacontroller_preferredreplicaimbalancecount
        expr: (barnabas_metadata_controller == 1) * on (job, instance) group_left () barnabas_metadata_imbalanced_partitions
      # Without a controller, offline partitions stay offline, so the nodes that have lost it keep reporting them. They do not
      # report 0, because further partitions may have gone offline.
      - record: kafka_controller_kafkacontroller_offlinepartitionscount
        expr: >-
          (barnabas_metadata_controller == 1) * on (job, instance) group_left () barnabas_metadata_leaderless_partitions
          or barnabas_metadata_controller * 0 + on (job, instance) group_left ()
          (barnabas_metadata_leaderless_partitions > 0 and barnabas_metadata_following == 0)

      - record: kafka_server_raft_metrics_current_leader
        expr: barnabas_metadata_leader_id
      - record: kafka_server_raftmetrics_current_leader
        expr: barnabas_metadata_leader_id
      - record: kafka_server_raft_metrics_current_epoch
        expr: barnabas_metadata_epoch
      - record: kafka_server_raftmetrics_current_epoch
        expr: barnabas_metadata_epoch
      - record: kafka_server_raft_metrics_high_watermark
        expr: barnabas_metadata_offset
      - record: kafka_server_raftmetrics_high_watermark
        expr: barnabas_metadata_offset
      - record: kafka_server_raft_metrics_log_end_offset
        expr: barnabas_metadata_log_end_offset
      - record: kafka_server_raftmetrics_log_end_offset
        expr: barnabas_metadata_log_end_offset
      - record: kafka_server_raft_metrics_number_of_voters
        expr: barnabas_metadata_voters
      - record: kafka_server_raftmetrics_number_of_voters
        expr: barnabas_metadata_voters
      - record: kafka_server_raft_metrics_append_records_rate
        expr: rate(barnabas_metadata_appended_records_total[5m])
      - record: kafka_server_raftmetrics_append_records_rate
        expr: rate(barnabas_metadata_appended_records_total[5m])
      - record: kafka_server_raft_metrics_fetch_records_rate
        expr: rate(barnabas_metadata_fetched_records_total[5m])
      - record: kafka_server_raftmetrics_fetch_records_rate
        expr: rate(barnabas_metadata_fetched_records_total[5m])
      - record: kafka_server_raft_metrics_commit_latency_avg
        expr: 1000 * rate(barnabas_metadata_commit_seconds_sum[5m]) / (rate(barnabas_metadata_commit_seconds_count[5m]) > 0)
      - record: kafka_server_raftmetrics_commit_latency_avg
        expr: 1000 * rate(barnabas_metadata_commit_seconds_sum[5m]) / (rate(barnabas_metadata_commit_seconds_count[5m]) > 0)
      - record: kafka_server_raftmetrics_current_state
        expr: max without (state) (label_replace(barnabas_metadata_quorum_state, "current_state", "$1", "state", "(.*)"))
      - record: kafka_server_broker_metadata_metrics_last_applied_record_offset
        expr: barnabas_metadata_offset - 1
      - record: kafka_server_brokermetadatametrics_last_applied_record_offset
        expr: barnabas_metadata_offset - 1
      - record: kafka_server_metadataloader_currentmetadataversion
        expr: barnabas_metadata_feature_level{feature="metadata.version"}

  # Kafka's PerSec meters are exported as counters. Depending on the exporter's rules, their names end in persec or in _total.
  # None may be the difference of two counters: such a value can fall, and rate() takes a fall for a restart from 0.
  - name: barnabas-as-kafka-meters
    rules:
      - record: kafka_server_brokertopicmetrics_bytesinpersec
        expr: barnabas_topic_produced_bytes_total or barnabas_api_produced_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesin_total
        expr: barnabas_topic_produced_bytes_total or barnabas_api_produced_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesoutpersec
        expr: barnabas_topic_consumed_bytes_total or barnabas_api_consumed_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesout_total
        expr: barnabas_topic_consumed_bytes_total or barnabas_api_consumed_bytes_total
      - record: kafka_server_brokertopicmetrics_messagesinpersec
        expr: barnabas_topic_produced_records_total or barnabas_api_produced_records_total
      - record: kafka_server_brokertopicmetrics_messagesin_total
        expr: barnabas_topic_produced_records_total or barnabas_api_produced_records_total
      - record: kafka_server_brokertopicmetrics_replicationbytesinpersec
        expr: barnabas_replication_received_bytes_total
      - record: kafka_server_brokertopicmetrics_replicationbytesin_total
        expr: barnabas_replication_received_bytes_total
      - record: kafka_server_brokertopicmetrics_replicationbytesoutpersec
        expr: barnabas_replication_sent_bytes_total
      - record: kafka_server_brokertopicmetrics_replicationbytesout_total
        expr: barnabas_replication_sent_bytes_total
      - record: kafka_server_brokertopicmetrics_failedproducerequestspersec
        expr: barnabas_api_produce_errors_total
      - record: kafka_server_brokertopicmetrics_failedproducerequests_total
        expr: barnabas_api_produce_errors_total
      - record: kafka_server_brokertopicmetrics_failedfetchrequestspersec
        expr: barnabas_api_fetch_errors_total
      - record: kafka_server_brokertopicmetrics_failedfetchrequests_total
        expr: barnabas_api_fetch_errors_total
      - record: kafka_server_brokertopicmetrics_bytesrejectedpersec
        expr: barnabas_api_rejected_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesrejected_total
        expr: barnabas_api_rejected_bytes_total
      - record: kafka_server_brokertopicmetrics_totalproducerequestspersec
        expr: barnabas_api_requests_total{api="Produce"}
      - record: kafka_server_brokertopicmetrics_totalproducerequests_total
        expr: barnabas_api_requests_total{api="Produce"}
      - record: kafka_server_brokertopicmetrics_totalfetchrequestspersec
        expr: barnabas_api_requests_total{api="Fetch"}
      - record: kafka_server_brokertopicmetrics_totalfetchrequests_total
        expr: barnabas_api_requests_total{api="Fetch"}
      - record: kafka_server_brokertopicmetrics_remotecopybytespersec
        expr: barnabas_remote_written_bytes_total
      - record: kafka_server_brokertopicmetrics_remotecopybytes_total
        expr: barnabas_remote_written_bytes_total
      - record: kafka_server_brokertopicmetrics_remotefetchbytespersec
        expr: barnabas_remote_read_bytes_total
      - record: kafka_server_brokertopicmetrics_remotefetchbytes_total
        expr: barnabas_remote_read_bytes_total
      - record: kafka_server_brokertopicmetrics_remotecopyerrorspersec
        expr: barnabas_remote_request_errors_total{operation="put"}
      - record: kafka_server_brokertopicmetrics_remotecopyerrors_total
        expr: barnabas_remote_request_errors_total{operation="put"}
      - record: kafka_server_brokertopicmetrics_remotefetcherrorspersec
        expr: barnabas_remote_request_errors_total{operation="get"}
      - record: kafka_server_brokertopicmetrics_remotefetcherrors_total
        expr: barnabas_remote_request_errors_total{operation="get"}
      - record: kafka_network_requestmetrics_requestspersec
        expr: label_replace(barnabas_api_requests_total, "request", "$1", "api", "(.*)")
      - record: kafka_network_requestmetrics_requests_total
        expr: label_replace(barnabas_api_requests_total, "request", "$1", "api", "(.*)")
      - record: kafka_network_requestmetrics_errorspersec
        expr: label_replace(label_replace(barnabas_api_errors_total, "request", "$1", "api", "(.*)"), "error", "$1", "code", "(.*)")
      - record: kafka_network_requestmetrics_errors_total
        expr: label_replace(label_replace(barnabas_api_errors_total, "request", "$1", "api", "(.*)"), "error", "$1", "code", "(.*)")
      - record: kafka_server_replicamanager_failedisrupdatespersec
        expr: barnabas_replication_failed_isr_updates_total
      - record: kafka_server_replicamanager_failedisrupdates_total
        expr: barnabas_replication_failed_isr_updates_total
      # As in Kafka 4, records are never converted to an older format for a consumer.
      - record: kafka_server_brokertopicmetrics_fetchmessageconversionspersec
        expr: 0 * barnabas_api_consumed_bytes_total
      - record: kafka_server_brokertopicmetrics_fetchmessageconversions_total
        expr: 0 * barnabas_api_consumed_bytes_total

  # Some alerts compare these three persec counters with 0 as if they were rates, and so would fire from the first event until the
  # node restarts. Other queries take their rate(). To serve both, each counter restarts from 0 after 15 minutes without an event,
  # which rate() and increase() allow for. The _total names count since the start of the node.
  #
  # A :settled series is the part of a counter that is left out. In the order of the terms of its rule, it is:
  # 1. 0 in the first 15 minutes of a process, whose events may precede its first scrape;
  # 2. the whole counter, if that has not changed for 15 minutes;
  # 3. its own previous value;
  # 4. 0, if it has none.
  - name: barnabas-as-kafka-events
    rules:
      - record: barnabas:replication_isr_shrinks:settled
        expr: >-
          (0 * barnabas_replication_isr_shrinks_total and time() - process_start_time_seconds < 15 * 60)
          or (barnabas_replication_isr_shrinks_total and changes(barnabas_replication_isr_shrinks_total[15m]) == 0)
          or last_over_time(barnabas:replication_isr_shrinks:settled[15m]) <= barnabas_replication_isr_shrinks_total
          or 0 * barnabas_replication_isr_shrinks_total
      - record: kafka_server_replicamanager_isrshrinkspersec
        expr: barnabas_replication_isr_shrinks_total - barnabas:replication_isr_shrinks:settled
      - record: kafka_server_replicamanager_isrshrinks_total
        expr: barnabas_replication_isr_shrinks_total

      - record: barnabas:replication_isr_expands:settled
        expr: >-
          (0 * barnabas_replication_isr_expands_total and time() - process_start_time_seconds < 15 * 60)
          or (barnabas_replication_isr_expands_total and changes(barnabas_replication_isr_expands_total[15m]) == 0)
          or last_over_time(barnabas:replication_isr_expands:settled[15m]) <= barnabas_replication_isr_expands_total
          or 0 * barnabas_replication_isr_expands_total
      - record: kafka_server_replicamanager_isrexpandspersec
        expr: barnabas_replication_isr_expands_total - barnabas:replication_isr_expands:settled
      - record: kafka_server_replicamanager_isrexpands_total
        expr: barnabas_replication_isr_expands_total

      - record: barnabas:metadata_unclean_elections:settled
        expr: >-
          (0 * barnabas_metadata_unclean_elections_total and time() - process_start_time_seconds < 15 * 60)
          or (barnabas_metadata_unclean_elections_total and changes(barnabas_metadata_unclean_elections_total[15m]) == 0)
          or last_over_time(barnabas:metadata_unclean_elections:settled[15m]) <= barnabas_metadata_unclean_elections_total
          or 0 * barnabas_metadata_unclean_elections_total
      - record: kafka_controller_controllerstats_uncleanleaderelectionspersec
        expr: barnabas_metadata_unclean_elections_total - barnabas:metadata_unclean_elections:settled
      - record: kafka_controller_controllerstats_uncleanleaderelections_total
        expr: barnabas_metadata_unclean_elections_total

  # Percentiles of the last five minutes, in milliseconds. Without a request in that time a percentile is NaN, which >= 0 drops.
  - name: barnabas-as-kafka-percentiles
    rules:
      - record: kafka_network_requestmetrics_totaltimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.50, rate(barnabas_api_request_seconds_bucket[5m])) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.50"}
      - record: kafka_network_requestmetrics_totaltimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.95, rate(barnabas_api_request_seconds_bucket[5m])) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.95"}
      - record: kafka_network_requestmetrics_totaltimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.99, rate(barnabas_api_request_seconds_bucket[5m])) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.99"}
      - record: kafka_network_requestmetrics_localtimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.50, rate(barnabas_api_request_work_seconds_bucket[5m])) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.50"}
      - record: kafka_network_requestmetrics_localtimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.95, rate(barnabas_api_request_work_seconds_bucket[5m])) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.95"}
      - record: kafka_network_requestmetrics_localtimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.99, rate(barnabas_api_request_work_seconds_bucket[5m])) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.99"}

      # Kafka counts a request that did not wait with a remote time of 0, so the rules add those requests to every bucket.
      - record: barnabas:api_undelayed_requests:rate5m
        expr: clamp_min(rate(barnabas_api_request_seconds_count[5m]) - rate(barnabas_api_request_wait_seconds_count[5m]), 0)
      - record: kafka_network_requestmetrics_remotetimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.50, rate(barnabas_api_request_wait_seconds_bucket[5m])
          + ignoring (le) group_left () barnabas:api_undelayed_requests:rate5m) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.50"}
      - record: kafka_network_requestmetrics_remotetimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.95, rate(barnabas_api_request_wait_seconds_bucket[5m])
          + ignoring (le) group_left () barnabas:api_undelayed_requests:rate5m) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.95"}
      - record: kafka_network_requestmetrics_remotetimems
        expr: >-
          label_replace(
          1000 * histogram_quantile(0.99, rate(barnabas_api_request_wait_seconds_bucket[5m])
          + ignoring (le) group_left () barnabas:api_undelayed_requests:rate5m) >= 0,
          "request", "$1", "api", "(.*)")
        labels: {quantile: "0.99"}

      - record: kafka_log_logflushstats_logflushrateandtimems
        expr: 1000 * histogram_quantile(0.99, rate(barnabas_replicas_flush_seconds_bucket[5m])) >= 0
        labels: {quantile: "0.99"}
