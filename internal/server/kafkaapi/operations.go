package kafkaapi

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// operation is one API that the broker serves.
type operation struct {
	key      wire.Key
	min, max int16
	serve    func(*session, *call)
	// onController means that the active controller handles the API.
	onController bool
	audience
	// needs is the operation required on the cluster resource. If it is zero, the handler does any authorization
	// itself.
	needs acl.Operation
}

func (o *operation) isForNodesOnly() bool { return o.anyone == 0 }

// kafkaRoles returns the roles of the listeners on which Kafka serves an API.
func kafkaRoles(api wire.API) config.Roles {
	return rolesIf(api.Listeners&wire.OnBroker != 0, config.ClientRole) | rolesIf(api.Listeners&wire.OnController != 0, config.ControllerRole)
}

// operations returns all APIs that the broker serves and advertises, each with its handler in h. An API is served
// on the listeners of Kafka's message definition, unless its row changes them.
func operations(h *handlers) []operation {
	op := func(k wire.Key, serve func(*session, *call)) operation {
		api, _ := wire.LookupAPI(k)
		return operation{key: k, min: api.MinVersion, max: api.MaxVersion, serve: serve, audience: audience{anyone: kafkaRoles(api)}}
	}
	controller := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serve)
		o.onController = true
		return o
	}
	nodes := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serve)
		o.audience = audience{nodes: o.anyone}
		return o
	}
	alsoFor := func(a audience, o operation) operation {
		o.anyone, o.nodes = o.anyone|a.anyone, o.nodes|a.nodes
		return o
	}
	// Kafka's definitions of these APIs name the controller, which does not implement them.
	brokerOnly := func(o operation) operation {
		o.anyone = config.ClientRole
		return o
	}
	interBroker := func(o operation) operation { return alsoFor(audience{nodes: config.InterBrokerRole}, o) }
	to := func(needs acl.Operation, o operation) operation {
		o.needs = needs
		return o
	}
	return []operation{
		interBroker(op(wire.ProduceKey, func(s *session, c *call) { h.produce.serveProduce(c, &s.produce) })),
		interBroker(op(wire.FetchKey, func(s *session, c *call) { h.fetch.serveFetch(c, &s.fetch) })),
		interBroker(op(wire.ListOffsetsKey, undecoded(h.partitions.serveListOffsets))),
		// The command cluster status needs Metadata from a controller when no broker is up.
		alsoFor(audience{anyone: config.ControllerRole}, op(wire.MetadataKey, syncHandler(h.metadata.metadata))),
		// Nodes have the controller create an internal topic with FindCoordinator.
		alsoFor(audience{nodes: config.ControllerRole}, op(wire.FindCoordinatorKey, syncHandler(h.metadata.findCoordinator))),
		op(wire.OffsetCommitKey, withOwnedRequest(h.groups.offsetCommit)),
		op(wire.OffsetFetchKey, withOwnedRequest(h.groups.offsetFetch)),
		op(wire.JoinGroupKey, withOwnedRequest(h.groups.joinGroup)),
		op(wire.HeartbeatKey, withOwnedRequest(h.groups.heartbeat)),
		op(wire.LeaveGroupKey, withOwnedRequest(h.groups.leaveGroup)),
		op(wire.SyncGroupKey, withOwnedRequest(h.groups.syncGroup)),
		op(wire.DescribeGroupsKey, withOwnedRequest(h.groups.describeGroups)),
		op(wire.ListGroupsKey, withOwnedRequest(h.groups.listGroups)),
		op(wire.DeleteGroupsKey, withOwnedRequest(h.groups.deleteGroups)),
		op(wire.OffsetDeleteKey, withOwnedRequest(h.groups.offsetDelete)),
		op(wire.ConsumerGroupHeartbeatKey, withOwnedRequest(h.groups.consumerGroupHeartbeat)),
		op(wire.ConsumerGroupDescribeKey, withOwnedRequest(h.groups.consumerGroupDescribe)),
		op(wire.ShareGroupHeartbeatKey, withOwnedRequest(h.shareGroups.shareGroupHeartbeat)),
		op(wire.ShareGroupDescribeKey, withOwnedRequest(h.shareGroups.shareGroupDescribe)),
		op(wire.DescribeShareGroupOffsetsKey, withOwnedRequest(h.shareGroups.describeShareGroupOffsets)),
		op(wire.AlterShareGroupOffsetsKey, withOwnedRequest(h.shareGroups.alterShareGroupOffsets)),
		op(wire.DeleteShareGroupOffsetsKey, withOwnedRequest(h.shareGroups.deleteShareGroupOffsets)),
		op(wire.StreamsGroupHeartbeatKey, withOwnedRequest(h.streamsGroups.streamsGroupHeartbeat)),
		op(wire.StreamsGroupDescribeKey, withOwnedRequest(h.streamsGroups.streamsGroupDescribe)),
		op(wire.StreamsGroupTopologyDescriptionUpdateKey, syncHandler(h.streamsGroups.updateTopologyDescription)),
		interBroker(op(wire.AddPartitionsToTxnKey, withOwnedRequest(h.transactions.addPartitionsToTxn))),
		op(wire.AddOffsetsToTxnKey, withOwnedRequest(h.transactions.addOffsetsToTxn)),
		op(wire.EndTxnKey, withOwnedRequest(h.transactions.endTxn)),
		op(wire.TxnOffsetCommitKey, withOwnedRequest(h.transactions.txnOffsetCommit)),
		interBroker(op(wire.WriteTxnMarkersKey, withOwnedRequest(h.transactions.writeTxnMarkers))),
		op(wire.ListTransactionsKey, withOwnedRequest(h.transactions.listTransactions)),
		op(wire.DescribeTransactionsKey, withOwnedRequest(h.transactions.describeTransactions)),
		op(wire.ShareFetchKey, func(s *session, c *call) { h.shareFetch.serveShareFetch(c, &s.shareFetch) }),
		op(wire.ShareAcknowledgeKey, func(s *session, c *call) { h.shareFetch.serveShareAcknowledge(c, &s.shareFetch) }),
		interBroker(op(wire.InitializeShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.ReadShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.WriteShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.DeleteShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.ReadShareGroupStateSummaryKey, withOwnedRequest(h.shareStates.serveShareState))),
		op(wire.ApiVersionsKey, undecoded(h.versions.serveApiVersions)),
		controller(wire.CreateTopicsKey, onController(h.topics.createTopics)),
		controller(wire.DeleteTopicsKey, onController(h.topics.deleteTopics)),
		op(wire.DeleteRecordsKey, syncHandler(h.partitions.deleteRecords)),
		op(wire.InitProducerIDKey, withOwnedRequest(h.transactions.initProducerID)),
		interBroker(op(wire.OffsetForLeaderEpochKey, syncHandler(h.partitions.offsetForLeaderEpoch))),
		op(wire.DescribeConfigsKey, syncHandler(h.configs.describeConfigs)),
		interBroker(to(acl.Alter, op(wire.AlterReplicaLogDirsKey, syncHandler(h.logDirs.alterReplicaLogDirs)))),
		interBroker(to(acl.Describe, op(wire.DescribeLogDirsKey, syncHandler(h.logDirs.describeLogDirs)))),
		to(acl.DescribeConfigs, op(wire.DescribeClientQuotasKey, syncHandler(h.quotas.describeClientQuotas))),
		to(acl.AlterConfigs, controller(wire.AlterClientQuotasKey, onController(h.quotas.alterClientQuotas))),
		op(wire.DescribeClusterKey, syncHandler(h.metadata.describeCluster)),
		op(wire.GetTelemetrySubscriptionsKey, syncHandler(h.telemetry.getTelemetrySubscriptions)),
		op(wire.PushTelemetryKey, syncHandler(h.telemetry.pushTelemetry)),
		op(wire.DescribeTopicPartitionsKey, syncHandler(h.metadata.describeTopicPartitions)),
		controller(wire.AlterConfigsKey, syncHandler(h.configs.alterConfigs)),
		controller(wire.IncrementalAlterConfigsKey, syncHandler(h.configs.incrementalAlterConfigs)),
		to(acl.DescribeConfigs, op(wire.ListConfigResourcesKey, syncHandler(h.configs.listConfigResources))),
		controller(wire.CreatePartitionsKey, onController(h.topics.createPartitions)),
		to(acl.Alter, controller(wire.ElectLeadersKey, onController(h.topics.electLeaders))),
		to(acl.Alter, controller(wire.AlterPartitionReassignmentsKey, onController(h.topics.alterPartitionReassignments))),
		to(acl.Describe, controller(wire.ListPartitionReassignmentsKey, onController(h.topics.listPartitionReassignments))),
		op(wire.DescribeProducersKey, syncHandler(h.partitions.describeProducers)),
		to(acl.Describe, controller(wire.DescribeQuorumKey, onController(h.quorum.describeQuorum))),
		to(acl.Alter, controller(wire.UpdateFeaturesKey, onControllerUnless(h.quorum.checkFeatureUpdates, h.quorum.updateFeatures))),
		to(acl.Alter, controller(wire.UnregisterBrokerKey, onController(h.quorum.unregisterBroker))),
		to(acl.Alter, controller(wire.AddRaftVoterKey, nodeOrClient(undecoded(h.nodes.serveNodes), onController(h.quorum.addRaftVoter)))),
		to(acl.Alter, controller(wire.RemoveRaftVoterKey, onController(h.quorum.removeRaftVoter))),
		to(acl.Alter, controller(wire.UnregisterControllerKey, onController(h.quorum.unregisterController))),
		to(acl.Describe, op(wire.DescribeAclsKey, syncHandler(h.security.describeACLs))),
		to(acl.Alter, controller(wire.CreateAclsKey, onController(h.security.createACLs))),
		to(acl.Alter, controller(wire.DeleteAclsKey, onController(h.security.deleteACLs))),
		to(acl.Describe, brokerOnly(op(wire.DescribeUserScramCredentialsKey, syncHandler(h.security.describeScram)))),
		to(acl.Alter, controller(wire.AlterUserScramCredentialsKey, onControllerUnless(h.security.checkNodeUsers, h.security.alterScram))),
		controller(wire.CreateDelegationTokenKey, onController(h.security.createToken)),
		controller(wire.RenewDelegationTokenKey, onController(h.security.renewToken)),
		controller(wire.ExpireDelegationTokenKey, onController(h.security.expireToken)),
		brokerOnly(op(wire.DescribeDelegationTokenKey, syncHandler(h.security.describeTokens))),
		op(wire.SaslHandshakeKey, syncHandler(h.authn.saslHandshake)),
		op(wire.SaslAuthenticateKey, syncHandler(h.authn.saslAuthenticate)),

		interBroker(nodes(wire.EnvelopeKey, (*session).serveEnvelope)),
		nodes(wire.VoteKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.BeginQuorumEpochKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.EndQuorumEpochKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.FetchSnapshotKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.UpdateRaftVoterKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.BrokerRegistrationKey, undecoded(h.nodes.serveNodes)),
		interBroker(nodes(wire.BrokerHeartbeatKey, undecoded(h.nodes.serveNodes))),
		nodes(wire.ControllerRegistrationKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.AlterPartitionKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.AllocateProducerIDsKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.AssignReplicasToDirsKey, undecoded(h.nodes.serveNodes)),
	}
}

// supportedAPIs describes the operations, in the order of their keys. The results have no serve function.
func supportedAPIs() []operation {
	all := operations(new(handlers))
	for i := range all {
		all[i].serve = nil
	}
	slices.SortFunc(all, func(a, b operation) int { return cmp.Compare(a.key, b.key) })
	return all
}

// table has the operations by key, for dispatch.
type table [128]*operation

func newTable(h *handlers) *table {
	var t table
	for _, op := range operations(h) {
		t[op.key] = &op
	}
	return &t
}

// find returns the operation for a request, or nil. ApiVersions also handles unsupported versions.
func (t *table) find(h wire.RequestHeader) *operation {
	if h.Key < 0 || int(h.Key) >= len(t) || t[h.Key] == nil {
		return nil
	}
	if op := t[h.Key]; h.Key == wire.ApiVersionsKey || h.Version >= op.min && h.Version <= op.max {
		return op
	}
	return nil
}

// undecoded wraps a handler that decodes its request itself.
func undecoded(serve func(*call)) func(*session, *call) {
	return func(_ *session, c *call) { serve(c) }
}

// syncHandler wraps a handler that returns its response directly, possibly after waiting for the metadata log.
func syncHandler[Q wire.Request](serve func(*call, Q) wire.Response) func(*session, *call) {
	return func(s *session, c *call) {
		api, _ := wire.LookupAPI(c.Key)
		q := api.NewRequest().(Q)
		if err := q.ReadFrom(&s.conn.reader, c.Version); err != nil {
			s.api.responder.malformed(c.response, c.RequestHeader, err)
			return
		}
		s.api.responder.reply(c, serve(c, q))
	}
}
