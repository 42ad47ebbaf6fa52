package config

// quotaRows declares the broker settings for client quotas.
func quotaRows() []row {
	return []row{
		{
			"client.quota.callback.class", Class, null, nil, readOnly, notApplicable,
			"Java class that computes client quotas.",
		},
		{
			"controller.quota.window.num", Int, "11", atLeast(1), readOnly, works,
			"Number of samples kept for the controller mutation quota.",
		},
		{
			"controller.quota.window.size.seconds", Int, "1", atLeast(1), readOnly, works,
			"Duration of each sample window for the controller mutation quota.",
		},
		{
			"quota.window.num", Int, "11", atLeast(1), readOnly, works,
			"Number of samples kept for client quotas.",
		},
		{
			"quota.window.size.seconds", Int, "1", atLeast(1), readOnly, works,
			"Duration of each sample window for client quotas.",
		},
	}
}

// listenerRows declares the broker settings for listeners, connections and requests.
func listenerRows() []row {
	return []row{
		{
			"advertised.listeners", List, null, distinct(), readOnly, works,
			"Addresses advertised to clients. If unset, a client gets the address that it connected to, or the host name that TLS needs.",
		},
		{
			"connections.max.idle.ms", Long, "600000", nil, readOnly, works,
			"Idle time after which a connection is closed.",
		},
		{
			"controller.listener.names", List, null, distinct(), readOnly, works,
			"Listeners for the metadata quorum and for requests to the controllers. They serve the metadata log, but no records.",
		},
		{
			"delete.records.purgatory.purge.interval.requests", Int, "1", nil, readOnly, notApplicable,
			"Purge interval of the purgatory for DeleteRecords requests, in requests.",
		},
		{
			"early.start.listeners", List, null, distinct(), readOnly, notApplicable,
			"Listeners that open before the broker may serve.",
		},
		{
			"fetch.max.bytes", Int, "57671680", atLeast(1024), readOnly, works,
			"Maximum size of a fetch response, even if the client allows more.",
		},
		{
			"fetch.purgatory.purge.interval.requests", Int, "1000", nil, readOnly, notApplicable,
			"Purge interval of the purgatory for fetches, in requests.",
		},
		{
			"inter.broker.listener.name", String, null, nil, readOnly, works,
			"Listener for inter-broker connections.",
		},
		{
			"listener.security.protocol.map", String, "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", nil, perBroker | locksOut, works,
			"Security protocol of each listener name.",
		},
		{
			"listeners", List, "PLAINTEXT://:9092", someDistinct, perBroker | locksOut, works,
			"Addresses to listen on, as NAME://host:port. If unset, barnabas serve uses 127.0.0.1:9092, which other machines cannot reach. Listeners can be added and removed at runtime; a changed address applies at the next start.",
		},
		{
			"max.connection.creation.rate", Int, "2147483647", atLeast(0), locksOut, works,
			"Maximum new connections per second.",
		},
		{
			"max.connections", Int, "2147483647", atLeast(0), locksOut, works,
			"Maximum open connections of the broker.",
		},
		{
			"max.connections.per.ip", Int, "2147483647", atLeast(0), locksOut, works,
			"Maximum open connections from one address.",
		},
		{
			"max.connections.per.ip.overrides", String, "", nil, locksOut, works,
			"Limits of open connections for single addresses, as host:limit.",
		},
		{
			"max.incremental.fetch.session.cache.slots", Int, "1000", atLeast(0), readOnly, works,
			"Maximum number of cached fetch sessions of consumers. Followers have as many again.",
		},
		{
			"max.request.partition.size.limit", Int, "2000", atLeast(1), readOnly, works,
			"Maximum partitions of one response to DescribeTopicPartitions.",
		},
		{
			"num.io.threads", Int, "8", atLeast(1), 0, notApplicable,
			"Number of threads that handle requests in Kafka.",
		},
		{
			"num.network.threads", Int, "3", atLeast(1), 0, notApplicable,
			"Number of network threads in Kafka.",
		},
		{
			"producer.purgatory.purge.interval.requests", Int, "1000", nil, readOnly, notApplicable,
			"Purge interval of the purgatory for produce requests, in requests.",
		},
		{
			"queued.max.request.bytes", Long, "-1", nil, readOnly, works,
			"Maximum total size of the requests in flight; -1 means a quarter of the memory.",
		},
		{
			"queued.max.requests", Int, "500", atLeast(1), readOnly, notApplicable,
			"Size of Kafka's request queue.",
		},
		{
			"request.timeout.ms", Int, "30000", nil, readOnly, works,
			"How long a leader waits for a transaction coordinator on another broker, at most 30 seconds.",
		},
		{
			"security.inter.broker.protocol", String, "PLAINTEXT", oneOf("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"), readOnly, works,
			"Security protocol of the inter-broker listener, if inter.broker.listener.name is not set.",
		},
		{
			"socket.connection.setup.timeout.max.ms", Long, "30000", nil, readOnly, later,
			"Maximum time to set up a connection.",
		},
		{
			"socket.connection.setup.timeout.ms", Long, "10000", nil, readOnly, later,
			"Initial timeout for establishing a connection.",
		},
		{
			"socket.listen.backlog.size", Int, "50", atLeast(1), readOnly, works,
			"Maximum pending connections of a listener. If unset, the system's limit applies.",
		},
		{
			"socket.receive.buffer.bytes", Int, "102400", nil, readOnly, works,
			"Receive buffer of a client's socket; if -1 or unset, the system default applies.",
		},
		{
			"socket.request.max.bytes", Int, "104857600", atLeast(1), readOnly, works,
			"Maximum size of one request.",
		},
		{
			"socket.send.buffer.bytes", Int, "102400", nil, readOnly, works,
			"Send buffer of a client's socket; if -1 or unset, the system default applies.",
		},
	}
}
