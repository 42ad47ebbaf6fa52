package config

// shareGroupRows declares the broker settings for share groups and their coordinator.
func shareGroupRows() []row {
	return []row{
		{
			"errors.deadletterqueue.auto.create.topics.enable", Boolean, "false", nil, 0, works,
			"Creates missing dead-letter topics of share groups.",
		},
		{
			"errors.deadletterqueue.topic.name.prefix", String, "dlq.", nil, 0, works,
			"Required name prefix of the dead-letter topics of share groups.",
		},
		{
			"group.share.assignment.interval.ms", Int, "1000", atLeast(0), 0, works,
			"Minimum time between two assignments of a share group.",
		},
		{
			"group.share.assignor.offload.enable", Boolean, "true", nil, internal, notApplicable,
			"Computes assignments of share groups on other threads.",
		},
		{
			"group.share.assignors", List, "simple", distinct(), readOnly, works,
			"Assignor of share groups; only simple is supported.",
		},
		{
			"group.share.delivery.count.limit", Int, "5", between(2, 10), readOnly, works,
			"Maximum delivery attempts of a record in a share group.",
		},
		{
			"group.share.dlq.manager.class.name", String, "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager", nil, readOnly | internal, notApplicable,
			"Java class that writes the dead-letter records of share groups.",
		},
		{
			"group.share.heartbeat.interval.ms", Int, "5000", atLeast(1), readOnly, works,
			"Heartbeat interval for members of share groups.",
		},
		{
			"group.share.initialize.retry.interval.ms", Int, "30000", atLeast(1), readOnly | internal, works,
			"Longest wait before a failed initialization or deletion of share group state is retried.",
		},
		{
			"group.share.max.assignment.interval.ms", Int, "15000", atLeast(0), readOnly, works,
			"Upper bound of a share group's own assignment interval.",
		},
		{
			"group.share.max.delivery.count.limit", Int, "10", between(5, 25), readOnly, works,
			"Upper bound of a share group's own delivery limit.",
		},
		{
			"group.share.max.heartbeat.interval.ms", Int, "15000", atLeast(1), readOnly, works,
			"Upper bound of a share group's own heartbeat interval.",
		},
		{
			"group.share.max.partition.max.record.locks", Int, "4000", between(2000, 10000), readOnly, works,
			"Upper bound of a share group's own limit of locked records.",
		},
		{
			"group.share.max.record.lock.duration.ms", Int, "60000", between(30000, 3600000), readOnly, works,
			"Upper bound of a share group's own lock duration.",
		},
		{
			"group.share.max.session.timeout.ms", Int, "60000", atLeast(1), readOnly, works,
			"Upper bound of a share group's own session timeout.",
		},
		{
			"group.share.max.share.sessions", Int, "2000", atLeast(1), readOnly, works,
			"Maximum share sessions of a broker.",
		},
		{
			"group.share.max.size", Int, "200", between(1, 1000), readOnly, works,
			"Maximum number of members of a share group.",
		},
		{
			"group.share.min.assignment.interval.ms", Int, "0", atLeast(0), readOnly, works,
			"Lower bound of a share group's own assignment interval.",
		},
		{
			"group.share.min.delivery.count.limit", Int, "2", between(2, 5), readOnly, works,
			"Lower bound of a share group's own delivery limit.",
		},
		{
			"group.share.min.heartbeat.interval.ms", Int, "5000", atLeast(1), readOnly, works,
			"Lower bound of a share group's own heartbeat interval.",
		},
		{
			"group.share.min.partition.max.record.locks", Int, "100", between(100, 2000), readOnly, works,
			"Lower bound of a share group's own limit of locked records.",
		},
		{
			"group.share.min.record.lock.duration.ms", Int, "15000", between(1000, 30000), readOnly, works,
			"Lower bound of a share group's own lock duration.",
		},
		{
			"group.share.min.session.timeout.ms", Int, "45000", atLeast(1), readOnly, works,
			"Lower bound of a share group's own session timeout.",
		},
		{
			"group.share.partition.max.record.locks", Int, "2000", between(100, 10000), readOnly, works,
			"Maximum records of a share partition that are locked at a time.",
		},
		{
			"group.share.persister.class.name", String, "org.apache.kafka.server.share.persister.DefaultStatePersister", nil, readOnly | internal, notApplicable,
			"Java class that keeps the state of share groups.",
		},
		{
			"group.share.record.lock.duration.ms", Int, "30000", between(1000, 3600000), readOnly, works,
			"Duration of a record's acquisition lock in a share group.",
		},
		{
			"group.share.session.timeout.ms", Int, "45000", atLeast(1), readOnly, works,
			"Session timeout for members of a share group.",
		},
		{
			"share.coordinator.append.linger.ms", Int, "-1", atLeast(-1), readOnly, notApplicable,
			"Time that the share coordinator accumulates writes: see group.coordinator.append.linger.ms.",
		},
		{
			"share.coordinator.cached.buffer.max.bytes", Int, "1048588", atLeast(524288), 0, notApplicable,
			"Largest write buffer that Kafka's share coordinator keeps for reuse.",
		},
		{
			"share.coordinator.cold.partition.snapshot.interval.ms", Int, "300000", atLeast(1), readOnly | internal, works,
			"Time after which an idle share partition is snapshotted.",
		},
		{
			"share.coordinator.load.buffer.size", Int, "5242880", atLeast(1), readOnly, notApplicable,
			"Bytes read at a time when share state is loaded: see offsets.load.buffer.size.",
		},
		{
			"share.coordinator.snapshot.update.records.per.snapshot", Int, "500", between(0, 500), readOnly, works,
			"Updates of share state between two snapshots.",
		},
		{
			"share.coordinator.state.topic.compression.codec", Int, "0", nil, readOnly, works,
			"Codec of the share state topic, by number.",
		},
		{
			"share.coordinator.state.topic.min.isr", Short, "2", atLeast(1), readOnly, works,
			"Minimum ISR size of the share state topic.",
		},
		{
			"share.coordinator.state.topic.num.partitions", Int, "50", atLeast(1), readOnly, works,
			"Number of partitions of the share state topic.",
		},
		{
			"share.coordinator.state.topic.prune.interval.ms", Int, "300000", atLeast(1), readOnly | internal, works,
			"Interval between trims of the share state topic.",
		},
		{
			"share.coordinator.state.topic.replication.factor", Short, "3", atLeast(1), readOnly, works,
			"Replication factor of the share state topic.",
		},
		{
			"share.coordinator.state.topic.segment.bytes", Int, "104857600", atLeast(1), readOnly, works,
			"Segment size of the share state topic.",
		},
		{
			"share.coordinator.threads", Int, "1", atLeast(1), readOnly, notApplicable,
			"Number of threads of the share coordinator.",
		},
		{
			"share.coordinator.write.timeout.ms", Int, "5000", atLeast(1), readOnly, works,
			"Maximum wait for the replicas of share state.",
		},
		{
			"share.fetch.purgatory.purge.interval.requests", Int, "1000", nil, readOnly, notApplicable,
			"Purge interval of the purgatory for share fetches, in requests.",
		},
	}
}

// streamsGroupRows declares the broker settings for streams groups.
func streamsGroupRows() []row {
	return []row{
		{
			"group.streams.acceptable.recovery.lag", Long, "10000", atLeast(0), readOnly | internal, works,
			"Lag up to which a streams task counts as caught up.",
		},
		{
			"group.streams.assignment.interval.ms", Int, "1000", atLeast(0), 0, works,
			"Minimum time between two assignments of a streams group.",
		},
		{
			"group.streams.assignor.offload.enable", Boolean, "true", nil, internal, notApplicable,
			"Computes assignments of streams groups on other threads.",
		},
		{
			"group.streams.assignors", List, "sticky", distinct(), readOnly, works,
			"Assignors that streams groups may use; only sticky is supported.",
		},
		{
			"group.streams.heartbeat.interval.ms", Int, "5000", atLeast(1), readOnly, works,
			"Heartbeat interval for members of streams groups.",
		},
		{
			"group.streams.initial.rebalance.delay.ms", Int, "3000", atLeast(0), readOnly, works,
			"Time an empty streams group waits for more members before its first assignment.",
		},
		{
			"group.streams.max.assignment.interval.ms", Int, "15000", atLeast(0), readOnly, works,
			"Upper bound of a streams group's own assignment interval.",
		},
		{
			"group.streams.max.heartbeat.interval.ms", Int, "15000", atLeast(1), readOnly, works,
			"Upper bound of a streams group's own heartbeat interval.",
		},
		{
			"group.streams.max.session.timeout.ms", Int, "60000", atLeast(1), readOnly, works,
			"Upper bound of a streams group's own session timeout.",
		},
		{
			"group.streams.max.size", Int, "2147483647", atLeast(1), readOnly, works,
			"Maximum number of members of a streams group.",
		},
		{
			"group.streams.max.standby.replicas", Int, "2", atLeast(0), readOnly, works,
			"Upper bound of a streams group's own standby replicas.",
		},
		{
			"group.streams.max.warmup.replicas", Int, "20", atLeast(0), readOnly | internal, notApplicable,
			"Upper bound of a streams group's own warm-up replicas.",
		},
		{
			"group.streams.min.assignment.interval.ms", Int, "0", atLeast(0), readOnly, works,
			"Lower bound of a streams group's own assignment interval.",
		},
		{
			"group.streams.min.heartbeat.interval.ms", Int, "5000", atLeast(1), readOnly, works,
			"Lower bound of a streams group's own heartbeat interval.",
		},
		{
			"group.streams.min.session.timeout.ms", Int, "45000", atLeast(1), readOnly, works,
			"Lower bound of a streams group's own session timeout.",
		},
		{
			"group.streams.min.task.offset.interval.ms", Int, "15000", atLeast(1), readOnly | internal, works,
			"Lower bound of a streams group's own interval of task offsets.",
		},
		{
			"group.streams.num.standby.replicas", Int, "0", atLeast(0), readOnly, works,
			"Standby replicas of each streams task.",
		},
		{
			"group.streams.num.warmup.replicas", Int, "2", atLeast(0), readOnly | internal, notApplicable,
			"Streams tasks that may warm up at a time.",
		},
		{
			"group.streams.rack.aware.assignment.tags", List, "", distinct(), readOnly, works,
			"Client tags that members of streams groups should send. As in Kafka 4.4, missing tags are reported to the member, and tags do not affect the assignment.",
		},
		{
			"group.streams.session.timeout.ms", Int, "45000", atLeast(1), readOnly, works,
			"Session timeout for members of a streams group.",
		},
		{
			"group.streams.task.offset.interval.ms", Int, "60000", atLeast(1), readOnly | internal, works,
			"Interval between reports of task offsets.",
		},
		{
			"group.streams.topology.description.plugin.class", Class, null, nil, readOnly, notApplicable,
			"Java class that stores descriptions of streams topologies.",
		},
	}
}

// consumerGroupRows declares the broker settings for consumer groups, offsets and the group coordinator.
func consumerGroupRows() []row {
	return []row{
		{
			"coordinator.memory.max.bytes", Long, "-1", nil, readOnly | ours, works,
			"Approximate memory limit for groups, committed offsets and transactional ids together; -1 means an eighth of the memory. At 80 percent new ones are rejected. The rest lets existing ones grow, and they keep working at the limit.",
		},
		{
			"group.consumer.assignment.interval.ms", Int, "1000", atLeast(0), 0, works,
			"Minimum time between two assignments of a consumer group.",
		},
		{
			"group.consumer.assignor.offload.enable", Boolean, "true", nil, internal, notApplicable,
			"Computes assignments of consumer groups on other threads.",
		},
		{
			"group.consumer.assignors", List, "uniform,range", distinct(), readOnly, works,
			"Assignors that consumer groups may use, the default first.",
		},
		{
			"group.consumer.heartbeat.interval.ms", Int, "5000", atLeast(1), readOnly, works,
			"Heartbeat interval for members of consumer groups.",
		},
		{
			"group.consumer.max.assignment.interval.ms", Int, "15000", atLeast(0), readOnly, works,
			"Upper bound of a group's own assignment interval.",
		},
		{
			"group.consumer.max.heartbeat.interval.ms", Int, "15000", atLeast(1), readOnly, works,
			"Upper bound of a consumer group's own heartbeat interval.",
		},
		{
			"group.consumer.max.session.timeout.ms", Int, "60000", atLeast(1), readOnly, works,
			"Upper bound of a consumer group's own session timeout.",
		},
		{
			"group.consumer.max.size", Int, "2147483647", atLeast(1), readOnly, works,
			"Maximum number of members of a consumer group.",
		},
		{
			"group.consumer.migration.policy", String, "bidirectional", oneOfFold("DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"), readOnly, works,
			"Directions in which groups may change between the classic and the consumer protocol.",
		},
		{
			"group.consumer.min.assignment.interval.ms", Int, "0", atLeast(0), readOnly, works,
			"Lower bound of a group's own assignment interval.",
		},
		{
			"group.consumer.min.heartbeat.interval.ms", Int, "5000", atLeast(1), readOnly, works,
			"Lower bound of a consumer group's own heartbeat interval.",
		},
		{
			"group.consumer.min.session.timeout.ms", Int, "45000", atLeast(1), readOnly, works,
			"Lower bound of a consumer group's own session timeout.",
		},
		{
			"group.consumer.regex.refresh.interval.ms", Int, "600000", atLeast(10000), readOnly | internal, works,
			"Time after which subscriptions by pattern are resolved again.",
		},
		{
			"group.consumer.session.timeout.ms", Int, "45000", atLeast(1), readOnly, works,
			"Session timeout for members of a consumer group.",
		},
		{
			"group.coordinator.append.linger.ms", Int, "-1", atLeast(-1), readOnly, notApplicable,
			"Time that the group coordinator accumulates writes. Barnabas batches the writes that arrive while the previous batch is made durable.",
		},
		{
			"group.coordinator.background.threads", Int, "2", atLeast(1), readOnly, notApplicable,
			"Number of threads for the slow work of the group coordinator.",
		},
		{
			"group.coordinator.cached.buffer.max.bytes", Int, "1048588", atLeast(524288), 0, notApplicable,
			"Largest write buffer that Kafka's group coordinator keeps for reuse.",
		},
		{
			"group.coordinator.rebalance.protocols", List, "classic,consumer,streams", distinct("consumer", "classic", "share", "streams"), readOnly, works,
			"Enabled group rebalance protocols.",
		},
		{
			"group.coordinator.threads", Int, "4", atLeast(1), readOnly, notApplicable,
			"Number of threads of the group coordinator.",
		},
		{
			"group.initial.rebalance.delay.ms", Int, "3000", nil, readOnly, works,
			"Time an empty classic group waits for more members before its first rebalance.",
		},
		{
			"group.max.session.timeout.ms", Int, "1800000", nil, readOnly, works,
			"Maximum session timeout a classic member may request.",
		},
		{
			"group.max.size", Int, "2147483647", atLeast(1), readOnly, works,
			"Maximum number of members of a classic group.",
		},
		{
			"group.min.session.timeout.ms", Int, "6000", nil, readOnly, works,
			"Minimum session timeout a classic member may request.",
		},
		{
			"offset.metadata.max.bytes", Int, "4096", nil, readOnly, works,
			"Maximum size of the metadata stored with a committed offset.",
		},
		{
			"offsets.commit.timeout.ms", Int, "5000", atLeast(1), readOnly, works,
			"Maximum wait until an offset commit or group change is replicated. After that the client retries.",
		},
		{
			"offsets.load.buffer.size", Int, "5242880", atLeast(1), readOnly, notApplicable,
			"Read size for loading committed offsets. Barnabas loads one batch at a time, of any size.",
		},
		{
			"offsets.retention.check.interval.ms", Long, "600000", atLeast(1), readOnly, works,
			"Interval between checks for expired offsets.",
		},
		{
			"offsets.retention.minutes", Int, "10080", atLeast(1), readOnly | deletes, works,
			"Retention time of an empty group's committed offsets, in minutes.",
		},
		{
			"offsets.topic.compression.codec", Int, "0", nil, readOnly, works,
			"Codec of the offsets topic, by number.",
		},
		{
			"offsets.topic.num.partitions", Int, "50", atLeast(1), readOnly, works,
			"Number of partitions of the offsets topic.",
		},
		{
			"offsets.topic.replication.factor", Short, "3", atLeast(1), readOnly, works,
			"Replication factor of the offsets topic.",
		},
		{
			"offsets.topic.segment.bytes", Int, "104857600", atLeast(1), readOnly, works,
			"Segment size of the offsets topic.",
		},
	}
}
