package config

// monitoringRows declares the broker settings for metrics and the node's own log.
func monitoringRows() []row {
	return []row{
		{
			"kafka.metrics.polling.interval.secs", Int, "10", atLeast(1), readOnly, notApplicable,
			"Polling interval of Kafka's metrics reporters.",
		},
		{
			"kafka.metrics.reporters", List, "", distinct(), readOnly, notApplicable,
			"Java classes of Kafka's Yammer metrics reporters.",
		},
		{
			"log.format", String, "text", oneOf("text", "json"), readOnly | ours, works,
			"Format of the broker's application log.",
		},
		{
			"log.level", List, "info", logLevels, readOnly | ours, works,
			"Log level: debug, info, warn or error, optionally followed by logger=level pairs, as in info,replicas=debug.",
		},
		{
			"metric.reporters", List, "org.apache.kafka.common.metrics.JmxReporter", distinct(), 0, notApplicable,
			"Java classes of metrics reporters.",
		},
		{
			"metrics.num.samples", Int, "2", atLeast(1), readOnly, notApplicable,
			"Number of samples kept for Kafka's metrics.",
		},
		{
			"metrics.partitions", Boolean, "false", nil, ours, works,
			"Adds per-partition metrics: size, offsets and segments.",
		},
		{
			"metrics.recording.level", String, "INFO", nil, readOnly, notApplicable,
			"Detail of Kafka's metrics.",
		},
		{
			"metrics.sample.window.ms", Long, "30000", atLeast(1), readOnly, notApplicable,
			"Duration of each sample window for Kafka's metrics.",
		},
		{
			"telemetry.max.bytes", Int, "1048576", atLeast(1), readOnly, works,
			"Maximum size of one push of client metrics.",
		},
	}
}
