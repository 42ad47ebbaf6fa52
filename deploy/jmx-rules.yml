# Prometheus recording rules that give Barnabas's metrics the names that the JMX exporter gives to Kafka's, so that existing
# dashboards and alerts get data. See docs/operating/observability.md.
groups:
  - name: barnabas-as-kafka
    rules:
      - record: kafka_server_replicamanager_underreplicatedpartitions
        expr: barnabas_metadata_under_replicated_partitions
      - record: kafka_server_replicamanager_underminisrpartitioncount
        expr: barnabas_metadata_under_min_isr_partitions
      - record: kafka_server_replicamanager_atminisrpartitioncount
        expr: barnabas_metadata_at_min_isr_partitions
      - record: kafka_server_replicamanager_partitioncount
        expr: barnabas_replicas_partitions
      - record: kafka_server_replicamanager_leadercount
        expr: barnabas_metadata_leaders
      - record: kafka_server_replicamanager_offlinereplicacount
        expr: barnabas_replicas_offline_partitions
      - record: kafka_server_replicamanager_reassigningpartitions
        expr: barnabas_metadata_reassigning_partitions
      - record: kafka_server_replicamanager_produceridcount
        expr: barnabas_replicas_producers
      - record: kafka_server_replicafetchermanager_maxlag
        expr: barnabas_replication_max_lag_records
        labels: {clientId: Replica}
      - record: kafka_log_logmanager_offlinelogdirectorycount
        expr: sum without (dir) (1 - barnabas_datadir_online)
      - record: kafka_server_socket_server_metrics_connection_count
        expr: barnabas_listener_connections
      - record: kafka_server_raft_metrics_current_epoch
        expr: barnabas_metadata_epoch
      - record: kafka_server_raft_metrics_high_watermark
        expr: barnabas_metadata_offset
      - record: kafka_server_raft_metrics_commit_latency_avg
        expr: 1000 * rate(barnabas_metadata_commit_seconds_sum[5m]) / clamp_min(rate(barnabas_metadata_commit_seconds_count[5m]), 1e-9)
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
      - record: kafka_server_raft_metrics_number_of_voters
        expr: barnabas_metadata_voters
      - record: kafka_server_broker_metadata_metrics_last_applied_record_offset
        expr: barnabas_metadata_offset - 1
      - record: kafka_server_metadataloader_currentmetadataversion
        expr: barnabas_metadata_feature_level{feature="metadata.version"}
      - record: kafka_server_group_coordinator_metrics_partition_load_time_avg
        expr: 1000 * barnabas_coordinator_load_seconds_total{coordinator="group"} / clamp_min(barnabas_coordinator_loads_total, 1)
      - record: kafka_server_transaction_coordinator_metrics_partition_load_time_avg
        expr: 1000 * barnabas_coordinator_load_seconds_total{coordinator="transaction"} / clamp_min(barnabas_coordinator_loads_total, 1)
      - record: kafka_server_socket_server_metrics_connection_creation_total
        expr: barnabas_listener_connections_accepted_total
      - record: kafka_server_socket_server_metrics_failed_authentication_total
        expr: barnabas_api_failed_authentications_total + sum without (listener) (barnabas_listener_failed_handshakes_total)
      - record: kafka_server_delayedoperationpurgatory_purgatorysize
        expr: label_replace(barnabas_api_parked_answers{api=~"Produce|Fetch"}, "delayedOperation", "$1", "api", "(.*)")
      - record: kafka_server_fetchsessioncache_numincrementalfetchsessions
        expr: barnabas_api_fetch_sessions
      - record: kafka_server_brokertopicmetrics_remotecopylagbytes
        expr: barnabas_remote_upload_pending_bytes
      - record: kafka_server_brokertopicmetrics_remotelogsizebytes
        expr: barnabas_remote_stored_bytes
      - record: kafka_log_logcleanermanager_uncleanable_partitions_count
        expr: barnabas_replicas_cleaner_uncleanable_partitions
      - record: kafka_log_logcleanermanager_max_dirty_percent
        expr: 100 * barnabas_replicas_cleaner_dirty_ratio
      - record: kafka_log_logcleanermanager_time_since_last_run_ms
        expr: 1000 * barnabas_replicas_cleaner_idle_seconds

      # These need metrics.partitions=true.
      - record: kafka_log_log_size
        expr: barnabas_partition_log_bytes
      - record: kafka_log_log_numlogsegments
        expr: barnabas_partition_segments
      - record: kafka_log_log_logstartoffset
        expr: barnabas_partition_start_offset
      - record: kafka_log_log_logendoffset
        expr: barnabas_partition_end_offset

      # Only the active controller has a value above 0, so both sum and max give the figure of the cluster.
      - record: kafka_controller_kafkacontroller_activecontrollercount
        expr: barnabas_metadata_controller
      - record: kafka_controller_kafkacontroller_offlinepartitionscount
        expr: barnabas_metadata_controller * on (job, instance) group_left () barnabas_metadata_leaderless_partitions
      - record: kafka_controller_kafkacontroller_globaltopiccount
        expr: barnabas_metadata_controller * on (job, instance) group_left () barnabas_metadata_topics
      - record: kafka_controller_kafkacontroller_globalpartitioncount
        expr: barnabas_metadata_controller * on (job, instance) group_left () barnabas_metadata_partitions
      - record: kafka_controller_kafkacontroller_activebrokercount
        expr: barnabas_metadata_controller * on (job, instance) group_left () barnabas_metadata_brokers{state="live"}
      - record: kafka_controller_kafkacontroller_fencedbrokercount
        expr: barnabas_metadata_controller * on (job, instance) group_left () barnabas_metadata_brokers{state="fenced"}
      - record: kafka_controller_kafkacontroller_preferredreplicaimbalancecount
        expr: barnabas_metadata_controller * on (job) group_left () sum by (job) (barnabas_metadata_nonpreferred_leaders)

      # Kafka's PerSec meters are exported as counters. Depending on the exporter's rules, their names end in persec or in _total.
      - record: kafka_server_brokertopicmetrics_bytesinpersec
        expr: barnabas_topic_produced_bytes_total or barnabas_api_produced_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesin_total
        expr: kafka_server_brokertopicmetrics_bytesinpersec
      - record: kafka_server_brokertopicmetrics_bytesoutpersec
        expr: barnabas_topic_consumed_bytes_total or barnabas_api_fetched_bytes_total - barnabas_replication_sent_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesout_total
        expr: kafka_server_brokertopicmetrics_bytesoutpersec
      - record: kafka_server_brokertopicmetrics_messagesinpersec
        expr: barnabas_topic_produced_records_total or barnabas_api_produced_records_total
      - record: kafka_server_brokertopicmetrics_messagesin_total
        expr: kafka_server_brokertopicmetrics_messagesinpersec
      - record: kafka_server_brokertopicmetrics_replicationbytesinpersec
        expr: barnabas_replication_received_bytes_total
      - record: kafka_server_brokertopicmetrics_replicationbytesin_total
        expr: kafka_server_brokertopicmetrics_replicationbytesinpersec
      - record: kafka_server_brokertopicmetrics_replicationbytesoutpersec
        expr: barnabas_replication_sent_bytes_total
      - record: kafka_server_brokertopicmetrics_replicationbytesout_total
        expr: kafka_server_brokertopicmetrics_replicationbytesoutpersec
      - record: kafka_server_brokertopicmetrics_failedproducerequestspersec
        expr: barnabas_api_produce_errors_total
      - record: kafka_server_brokertopicmetrics_failedproducerequests_total
        expr: kafka_server_brokertopicmetrics_failedproducerequestspersec
      - record: kafka_server_brokertopicmetrics_failedfetchrequestspersec
        expr: barnabas_api_fetch_errors_total
      - record: kafka_server_brokertopicmetrics_failedfetchrequests_total
        expr: kafka_server_brokertopicmetrics_failedfetchrequestspersec
      - record: kafka_server_replicamanager_isrshrinkspersec
        expr: barnabas_replication_isr_shrinks_total
      - record: kafka_server_replicamanager_isrshrinks_total
        expr: kafka_server_replicamanager_isrshrinkspersec
      - record: kafka_server_replicamanager_isrexpandspersec
        expr: barnabas_replication_isr_expands_total
      - record: kafka_server_replicamanager_isrexpands_total
        expr: kafka_server_replicamanager_isrexpandspersec
      - record: kafka_controller_controllerstats_uncleanleaderelectionspersec
        expr: barnabas_metadata_unclean_elections_total
      - record: kafka_controller_controllerstats_uncleanleaderelections_total
        expr: kafka_controller_controllerstats_uncleanleaderelectionspersec
      - record: kafka_network_requestmetrics_requestspersec
        expr: label_replace(barnabas_api_requests_total, "request", "$1", "api", "(.*)")
      - record: kafka_network_requestmetrics_requests_total
        expr: kafka_network_requestmetrics_requestspersec
      - record: kafka_network_requestmetrics_errorspersec
        expr: label_replace(label_replace(barnabas_api_errors_total, "request", "$1", "api", "(.*)"), "error", "$1", "code", "(.*)")
      - record: kafka_network_requestmetrics_errors_total
        expr: kafka_network_requestmetrics_errorspersec
      - record: kafka_server_brokertopicmetrics_bytesrejectedpersec
        expr: barnabas_api_rejected_bytes_total
      - record: kafka_server_brokertopicmetrics_bytesrejected_total
        expr: kafka_server_brokertopicmetrics_bytesrejectedpersec
      - record: kafka_server_brokertopicmetrics_totalproducerequestspersec
        expr: barnabas_api_requests_total{api="Produce"}
      - record: kafka_server_brokertopicmetrics_totalproducerequests_total
        expr: kafka_server_brokertopicmetrics_totalproducerequestspersec
      - record: kafka_server_brokertopicmetrics_totalfetchrequestspersec
        expr: barnabas_api_requests_total{api="Fetch"}
      - record: kafka_server_brokertopicmetrics_totalfetchrequests_total
        expr: kafka_server_brokertopicmetrics_totalfetchrequestspersec
      - record: kafka_server_brokertopicmetrics_remotecopybytespersec
        expr: barnabas_remote_written_bytes_total
      - record: kafka_server_brokertopicmetrics_remotecopybytes_total
        expr: kafka_server_brokertopicmetrics_remotecopybytespersec
      - record: kafka_server_brokertopicmetrics_remotefetchbytespersec
        expr: barnabas_remote_read_bytes_total
      - record: kafka_server_brokertopicmetrics_remotefetchbytes_total
        expr: kafka_server_brokertopicmetrics_remotefetchbytespersec
      - record: kafka_server_brokertopicmetrics_remotecopyerrorspersec
        expr: barnabas_remote_request_errors_total{operation="put"}
      - record: kafka_server_brokertopicmetrics_remotecopyerrors_total
        expr: kafka_server_brokertopicmetrics_remotecopyerrorspersec
      - record: kafka_server_brokertopicmetrics_remotefetcherrorspersec
        expr: barnabas_remote_request_errors_total{operation="get"}
      - record: kafka_server_brokertopicmetrics_remotefetcherrors_total
        expr: kafka_server_brokertopicmetrics_remotefetcherrorspersec
      - record: kafka_server_replicamanager_failedisrupdatespersec
        expr: barnabas_replication_failed_isr_updates_total
      - record: kafka_server_replicamanager_failedisrupdates_total
        expr: kafka_server_replicamanager_failedisrupdatespersec

      # Percentiles, in milliseconds.
      - record: kafka_network_requestmetrics_totaltimems
        expr: label_replace(1000 * histogram_quantile(0.50, rate(barnabas_api_request_seconds_bucket[5m])), "request", "$1", "api", "(.*)")
        labels: {quantile: "0.50"}
      - record: kafka_network_requestmetrics_totaltimems
        expr: label_replace(1000 * histogram_quantile(0.99, rate(barnabas_api_request_seconds_bucket[5m])), "request", "$1", "api", "(.*)")
        labels: {quantile: "0.99"}
      - record: kafka_log_logflushstats_logflushrateandtimems
        expr: 1000 * histogram_quantile(0.99, rate(barnabas_replicas_flush_seconds_bucket[5m]))
        labels: {quantile: "0.99"}
      - record: kafka_network_requestmetrics_localtimems
        expr: >-
          label_replace(1000 * histogram_quantile(0.99, rate(barnabas_api_request_work_seconds_bucket[5m])), "request", "$1", "api", "(.*)")
        labels: {quantile: "0.99"}
      - record: kafka_network_requestmetrics_remotetimems
        expr: >-
          label_replace(1000 * histogram_quantile(0.99, rate(barnabas_api_request_wait_seconds_bucket[5m])), "request", "$1", "api", "(.*)")
        labels: {quantile: "0.99"}
