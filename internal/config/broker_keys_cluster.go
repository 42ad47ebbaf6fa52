package config

// quorumRows declares the broker settings for the controller quorum and its metadata log.
func quorumRows() []row {
	return []row{
		{
			"controller.performance.always.log.threshold.ms", Long, "2000", atLeast(0), readOnly | internal, notApplicable,
			"Controller events slower than this are always logged.",
		},
		{
			"controller.performance.sample.period.ms", Long, "60000", atLeast(100), readOnly | internal, notApplicable,
			"Period over which slow controller events are sampled.",
		},
		{
			"controller.quorum.append.linger.ms", Int, "25", atLeast(0), readOnly, notApplicable,
			"Time the quorum's leader accumulates records before writing them.",
		},
		{
			"controller.quorum.auto.join.enable", Boolean, "false", nil, readOnly, notApplicable,
			"Lets a controller add itself to the quorum.",
		},
		{
			"controller.quorum.bootstrap.servers", List, "", addresses, readOnly, works,
			"Controller addresses, host:port. A node with an empty data directory joins their cluster or, if it is one of them, bootstraps it with the others.",
		},
		{
			"controller.quorum.election.backoff.max.ms", Int, "1000", atLeast(0), readOnly, notApplicable,
			"Maximum wait before a new election after a tie.",
		},
		{
			"controller.quorum.election.timeout.ms", Int, "1000", atLeast(0), readOnly, works,
			"Time a candidate waits for votes.",
		},
		{
			"controller.quorum.fetch.max.bytes", Int, "1048576", atLeast(1), readOnly, notApplicable,
			"Maximum size of one fetch of the metadata log.",
		},
		{
			"controller.quorum.fetch.snapshot.max.bytes", Int, "1048576", atLeast(1), readOnly, notApplicable,
			"Maximum size of one fetch of a metadata snapshot.",
		},
		{
			"controller.quorum.fetch.timeout.ms", Int, "2000", atLeast(0), readOnly, works,
			"Time without a successful fetch after which a voter starts an election.",
		},
		{
			"controller.quorum.request.timeout.ms", Int, "2000", atLeast(0), readOnly, notApplicable,
			"Timeout of requests between controllers.",
		},
		{
			"controller.quorum.retry.backoff.ms", Int, "20", atLeast(0), readOnly, notApplicable,
			"Backoff before a request between controllers is retried.",
		},
		{
			"controller.quorum.voters", List, "", voters, readOnly, works,
			"Controller addresses as id@host:port. All must be up for the first start; the nodes choose later voters automatically.",
		},
		{
			"controller.socket.timeout.ms", Int, "30000", nil, readOnly, notApplicable,
			"Socket timeout of controller connections.",
		},
		{
			"internal.metadata.delete.delay.millis", Long, "60000", nil, readOnly | internal, notApplicable,
			"Delay before old metadata snapshots are deleted; for Kafka's own tests.",
		},
		{
			"internal.metadata.log.segment.bytes", Int, null, nil, readOnly | internal, notApplicable,
			"Metadata segment size below the public minimum; for Kafka's own tests.",
		},
		{
			"internal.metadata.max.batch.size.in.bytes", Int, "8388608", nil, readOnly | internal, notApplicable,
			"Largest batch of the metadata log; for Kafka's own tests.",
		},
		{
			"metadata.log.dir", String, null, nil, readOnly, works,
			"Directory of the metadata log. If unset, the first log directory. If it fails, the broker stops.",
		},
		{
			"history.retention.bytes", Long, "8388608", between(0, 268435456), readOnly | ours, works,
			"Size of the history of changes, which every node holds in memory; 0 turns it off and erases it. The active controller applies its value if another broker's is as low.",
		},
		{
			"history.retention.ms", Long, "7776000000", atLeast(60000), readOnly | ours, works,
			"How long the history of changes keeps an entry. The active controller applies its value if another broker's is as low.",
		},
		{
			"metadata.log.max.record.bytes.between.snapshots", Long, "20971520", atLeast(1), readOnly, works,
			"Bytes of metadata records between two snapshots.",
		},
		{
			"metadata.log.max.snapshot.interval.ms", Long, "3600000", atLeast(0), readOnly, works,
			"Age of the oldest record not in a snapshot after which the next metadata change triggers a snapshot; 0 turns it off.",
		},
		{
			"metadata.log.segment.bytes", Int, "1073741824", atLeast(8388608), readOnly, works,
			"Size of a segment of the metadata log.",
		},
		{
			"metadata.log.segment.ms", Long, "604800000", nil, readOnly, works,
			"Age at which a segment of the metadata log is rolled.",
		},
		{
			"metadata.max.idle.interval.ms", Int, "500", atLeast(0), readOnly, notApplicable,
			"Pause after which an idle quorum writes a no-op record.",
		},
		{
			"metadata.max.retention.bytes", Long, "104857600", nil, readOnly, notApplicable,
			"Size of metadata log and snapshots to retain. Barnabas always keeps the newest snapshot and the log after it.",
		},
		{
			"metadata.max.retention.ms", Long, "604800000", nil, readOnly, notApplicable,
			"Time that metadata log and snapshots are kept: see metadata.max.retention.bytes.",
		},
	}
}

// topicLifecycleRows declares the broker settings for topic creation and deletion.
func topicLifecycleRows() []row {
	return []row{
		{
			"auto.create.topics.enable", Boolean, "true", nil, readOnly, works,
			"Creates a topic when a client requests its metadata and allows auto-creation.",
		},
		{
			"state.topic.protection", Boolean, "true", nil, ours | weakens, works,
			"Makes the controller reject changes that would corrupt the topics with group offsets, transactions, share state and the built-in registry's schemas.",
		},
		{
			"delete.topic.enable", Boolean, "true", nil, readOnly, works,
			"Allows topics to be deleted.",
		},
		{
			"deleted.topic.retention.ms", Long, "0", atLeast(0), ours | weakens, works,
			"How long a deleted topic is kept, so that 'barnabas topic undelete' can bring it back. 0 erases it at once, as Kafka does. A change applies to later deletions.",
		},
		{
			"num.partitions", Int, "1", atLeast(1), readOnly, works,
			"Default number of partitions of new topics.",
		},
	}
}

// nodeRows declares the broker settings for a node's identity and its membership in the cluster.
func nodeRows() []row {
	return []row{
		{
			"background.threads", Int, "10", atLeast(1), 0, notApplicable,
			"Number of threads of Kafka's background scheduler.",
		},
		{
			"broker.heartbeat.interval.ms", Int, "2000", nil, readOnly, works,
			"Interval between heartbeats from broker to controller.",
		},
		{
			"broker.id", Int, "-1", nil, readOnly, works,
			"Older name of node.id.",
		},
		{
			"broker.rack", String, null, nil, readOnly, works,
			"Rack of this node, as reported to clients. Replicas and voters are spread over racks, so set it on dedicated controllers too.",
		},
		{
			"broker.session.timeout.ms", Int, "9000", nil, readOnly, works,
			"Time without heartbeat after which the controller fences a broker.",
		},
		{
			"cluster.balancer", String, "auto", oneOf("auto", "off", "repair", "balance"), ours, works,
			"What the controller moves by itself: nothing (off); replicas and votes, to restore redundancy, free disk space and spread over racks (repair); or also to even out load (balance). auto means balance, except that a cluster created before this setting only rebuilds the replicas of failed nodes.",
		},
		{
			"cluster.balancer.delay.ms", Long, "60000", atLeast(0), ours, works,
			"How long no node must have joined, left or been drained, and no tool have moved replicas, before the balancer starts moves that are not urgent.",
		},
		{
			"cluster.balancer.paused", Boolean, "false", nil, ours, works,
			"Keeps the balancer from starting moves, including repairs; barnabas cluster rebalance --pause sets it.",
		},
		{
			"cluster.bootstrap.expect", Int, null, bootstrapExpect, readOnly | ours, works,
			"Number of nodes with empty data directories that bootstrap a cluster together: at most 5, preferably 3 or 5. They wait until all are up. A node that already belongs to a cluster ignores it.",
		},
		{
			"cluster.chains", List, "", chains, ours, works,
			"Chains of nodes and the range of topics that each has, as name:nodes:from:to, such as letters:1-2-3:a:m; barnabas chain sets them.",
		},
		{
			"cluster.discover", List, "", services, readOnly | ours, works,
			"DNS SRV records that list addresses for cluster.join, such as srv:_barnabas._tcp.example.com.",
		},
		{
			"node.health.enable", Boolean, "true", nil, ours, works,
			"Lets the controller demote a broker that is much slower than the others or partly unreachable, and fence a silent one before its session expires.",
		},
		{
			"cluster.demoted", List, "", nodes, ours, works,
			"Ids of nodes that give up their leaderships and leave the ISRs, but keep their replicas; barnabas cluster demote adds them.",
		},
		{
			"cluster.drained", List, "", nodes, ours, works,
			"Ids of nodes that get no replicas; barnabas cluster drain adds them.",
		},
		{
			"cluster.gossip.advertise", String, null, gossipAddress, readOnly | ours, works,
			"Address, host:port, at which other nodes reach the gossip listener. The default is its own address, or for 0.0.0.0 an address of the machine.",
		},
		{
			"cluster.gossip.join", List, "", addresses, readOnly | ours, works,
			"Gossip addresses of other nodes. One reachable node is enough.",
		},
		{
			"cluster.gossip.key", Password, null, gossipKey, readOnly | ours, works,
			"Key that encrypts gossip, the same for all nodes: 16, 24 or 32 bytes in base64, as from openssl rand -base64 32. Only on loopback can it be left out. To rotate it, list several keys: the first encrypts, and all decrypt.",
		},
		{
			"cluster.gossip.listen", String, null, gossipAddress, readOnly | ours, works,
			"Address (host:port, UDP and TCP) for discovery by gossip. If unset, gossip is off. A node with an empty data directory joins the cluster that it discovers.",
		},
		{
			"cluster.join", List, "", addresses, readOnly | ours, works,
			"Addresses (host:port) of existing nodes of the cluster. One reachable node is enough, and a host may have several addresses. A node with an empty data directory joins that cluster; without this setting it bootstraps its own.",
		},
		{
			"cluster.key", Password, null, clusterKey, readOnly | ours, works,
			"Key with which nodes authenticate each other over mutual TLS: the output of barnabas cluster key to join a secured cluster, or the same output of openssl rand -base64 32 on all nodes of a new one.",
		},
		{
			"cluster.maintenance", List, "", nodesUntil, ours, works,
			"Nodes in maintenance, whose replicas are not rebuilt until the given time, as id:Unix milliseconds; barnabas cluster maintenance sets them.",
		},
		{
			"cluster.throttle.undo", List, "", nil, ours, works,
			"Throttle settings that commands with --throttle have changed and have yet to restore; those commands set it.",
		},
		{
			"config.providers", List, "", nil, 0, works,
			"Names of the config providers that resolve ${NAME:PATH:KEY}. config.providers.NAME.class selects Kafka's FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider.",
		},
		{
			"controlled.shutdown.enable", Boolean, "true", nil, readOnly, works,
			"Moves leadership away before a broker stops.",
		},
		{
			"initial.broker.registration.timeout.ms", Int, "60000", nil, readOnly, notApplicable,
			"Time a broker tries to register before it gives up.",
		},
		{
			"mirror.credentials.secret", Password, null, nil, readOnly | ours, works,
			"Encrypts this node's keys for the credentials of mirrors, so that a copy of its data directory does not reveal them. Use the output of openssl rand -base64 32.",
		},
		{
			"node.id", Int, null, atLeast(0), readOnly, works,
			"Id of this node in its cluster.",
		},
		{
			"process.roles", List, null, distinct("broker", "controller"), readOnly, works,
			"broker,controller; broker for a node that is never a voter; controller for a node without partitions.",
		},
		{
			"server.max.startup.time.ms", Long, "9223372036854775807", atLeast(0), readOnly | internal, notApplicable,
			"Time a start may take before the process gives up.",
		},
		{
			"unstable.api.versions.enable", Boolean, "false", nil, readOnly | internal, notApplicable,
			"Offers versions of requests that may still change.",
		},
		{
			"unstable.feature.versions.enable", Boolean, "false", nil, readOnly | internal, notApplicable,
			"Allows feature levels that may still change.",
		},
	}
}
