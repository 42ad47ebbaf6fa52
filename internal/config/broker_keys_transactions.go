package config

// transactionRows declares the broker settings for transactions and idempotent producers.
func transactionRows() []row {
	return []row{
		{
			"add.partitions.to.txn.retry.backoff.max.ms", Int, "100", atLeast(0), readOnly, works,
			"How long the broker retries adding a partition to a transaction while the previous transaction completes.",
		},
		{
			"add.partitions.to.txn.retry.backoff.ms", Int, "20", atLeast(1), readOnly, works,
			"Maximum backoff between the broker's attempts to add a partition to a transaction.",
		},
		{
			"producer.id.expiration.check.interval.ms", Int, "600000", atLeast(1), readOnly | internal, works,
			"Interval between checks for expired producer ids.",
		},
		{
			"producer.id.expiration.ms", Int, "86400000", atLeast(1), 0, works,
			"Idle time after which the state of an idempotent producer expires.",
		},
		{
			"producer.state.memory.max.bytes", Long, "-1", atLeast(-1), readOnly | ours, works,
			"Approximate memory limit for the producer ids of all partitions; -1 means a sixteenth of the memory. Above it, idle ones expire early.",
		},
		{
			"transaction.abort.timed.out.transaction.cleanup.interval.ms", Int, "10000", atLeast(1), readOnly, works,
			"Interval between checks for transactions past their timeout.",
		},
		{
			"transaction.max.timeout.ms", Int, "900000", atLeast(1), readOnly, works,
			"Maximum timeout a transaction may request.",
		},
		{
			"transaction.partition.verification.enable", Boolean, "true", nil, 0, works,
			"Verifies that a partition was added to a transaction before the transaction's first write to it.",
		},
		{
			"transaction.remove.expired.transaction.cleanup.interval.ms", Int, "3600000", atLeast(1), readOnly, works,
			"Interval between checks for expired transactional ids.",
		},
		{
			"transaction.state.log.load.buffer.size", Int, "5242880", atLeast(1), readOnly, notApplicable,
			"Bytes read at a time when transactions are loaded: see offsets.load.buffer.size.",
		},
		{
			"transaction.state.log.min.isr", Int, "2", atLeast(1), readOnly, works,
			"Minimum ISR size of the transaction state topic.",
		},
		{
			"transaction.state.log.num.partitions", Int, "50", atLeast(1), readOnly, works,
			"Number of partitions of the transaction state topic.",
		},
		{
			"transaction.state.log.replication.factor", Short, "3", atLeast(1), readOnly, works,
			"Replication factor of the transaction state topic.",
		},
		{
			"transaction.state.log.segment.bytes", Int, "104857600", atLeast(1), readOnly, works,
			"Segment size of the transaction state topic.",
		},
		{
			"transaction.two.phase.commit.enable", Boolean, "false", nil, readOnly, later,
			"Allows prepared transactions without a timeout. No stable version of InitProducerId can request them.",
		},
		{
			"transactional.id.expiration.ms", Int, "604800000", atLeast(1), readOnly, works,
			"Idle time after which a transactional id expires.",
		},
	}
}
