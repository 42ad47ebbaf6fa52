// Package kafkaapi implements the broker's request handlers. Files are named after their APIs. A handler validates,
// translates and delegates. The package holds the only mapping from errors to Kafka error codes, and the fetch
// session cache. It does not deal with files, sockets or Raft.
//
// Each connection has a session, which reads a request's header and passes a call to the handler that operations
// names. A handler serves one API family for all connections. It may use only its own fields, the call and the call's
// connection, and holds neither the session nor the [API].
//
//   - produceHandler: Produce.
//   - fetchHandler: Fetch.
//   - partitionHandler: offset lookups, DeleteRecords and DescribeProducers.
//   - metadataHandler: Metadata, DescribeCluster, DescribeTopicPartitions and FindCoordinator.
//   - topicHandler: topics, partitions, reassignments and leader elections.
//   - configHandler: configurations and log levels.
//   - tunnelHandler: mirror commands and schema registry requests inside DescribeConfigs.
//   - quotaHandler: client quotas.
//   - logDirHandler: log directories.
//   - groupHandler: classic and consumer groups, and committed offsets.
//   - shareGroupHandler: share groups and their offsets.
//   - shareFetchHandler: ShareFetch and ShareAcknowledge.
//   - shareStateHandler: requests to the share coordinator.
//   - streamsGroupHandler: streams groups.
//   - txnHandler: transactions and producer IDs.
//   - securityHandler: ACLs, SCRAM credentials and delegation tokens.
//   - authnHandler: SASL and client certificates.
//   - versionsHandler: ApiVersions.
//   - telemetryHandler: client metrics.
//   - quorumHandler: the metadata quorum, feature levels and unregistering nodes.
//   - nodeHandler: requests and private messages that only nodes send.
//
// Handlers share these services:
//
//   - nodeView has the node's identity, configuration, metadata image, clock and logger.
//   - responder sends and parks responses.
//   - accessControl authorizes the caller, peerPolicy recognizes other nodes, and auditor records what clients do.
//   - controllerLink proposes metadata changes or forwards them to the controller.
//   - stateTopics creates internal topics.
//   - localReplicas and localShards reach the replicas and coordinators, if package serving allows it.
//   - groupRouter reaches the group coordinator, and txnVerifier the transaction coordinator.
//
// handlers.go gives each handler and service its dependencies.
package kafkaapi
