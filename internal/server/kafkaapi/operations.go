package kafkaapi

import (
	"cmp"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// operation is one API that the broker serves.
type operation struct {
	key      wire.Key
	min, max int16
	serve    func(*session, *call)
	// kind determines the answer of a node that may have been replaced as a leader.
	kind serving.Kind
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
	op := func(k wire.Key, kind serving.Kind, serve func(*session, *call)) operation {
		api, _ := wire.LookupAPI(k)
		return operation{key: k, kind: kind, min: api.MinVersion, max: api.MaxVersion, serve: serve, audience: audience{anyone: kafkaRoles(api)}}
	}
	controller := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serving.Metadata, serve)
		o.onController = true
		return o
	}
	nodes := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serving.Local, serve)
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
		interBroker(op(wire.ProduceKey, serving.Write, func(s *session, c *call) { h.produce.serveProduce(c, &s.produce) })),
		interBroker(op(wire.FetchKey, serving.CommittedRead, func(s *session, c *call) { h.fetch.serveFetch(c, &s.fetch) })),
		interBroker(op(wire.ListOffsetsKey, serving.CommittedRead, undecoded(h.partitions.serveListOffsets))),
		// The command cluster status needs Metadata from a controller when no broker is up.
		alsoFor(audience{anyone: config.ControllerRole}, op(wire.MetadataKey, serving.Metadata, syncHandler(h.metadata.metadata))),
		// Nodes have the controller create an internal topic with FindCoordinator.
		alsoFor(audience{nodes: config.ControllerRole}, op(wire.FindCoordinatorKey, serving.Metadata, syncHandler(h.metadata.findCoordinator))),
		op(wire.OffsetCommitKey, serving.Write, withOwnedRequest(h.groups.offsetCommit)),
		op(wire.OffsetFetchKey, serving.LatestRead, withOwnedRequest(h.groups.offsetFetch)),
		op(wire.JoinGroupKey, serving.Write, withOwnedRequest(h.groups.joinGroup)),
		op(wire.HeartbeatKey, serving.Write, withOwnedRequest(h.groups.heartbeat)),
		op(wire.LeaveGroupKey, serving.Write, withOwnedRequest(h.groups.leaveGroup)),
		op(wire.SyncGroupKey, serving.Write, withOwnedRequest(h.groups.syncGroup)),
		op(wire.DescribeGroupsKey, serving.LatestRead, withOwnedRequest(h.groups.describeGroups)),
		op(wire.ListGroupsKey, serving.LatestRead, withOwnedRequest(h.groups.listGroups)),
		op(wire.DeleteGroupsKey, serving.Write, withOwnedRequest(h.groups.deleteGroups)),
		op(wire.OffsetDeleteKey, serving.Write, withOwnedRequest(h.groups.offsetDelete)),
		op(wire.ConsumerGroupHeartbeatKey, serving.Write, withOwnedRequest(h.groups.consumerGroupHeartbeat)),
		op(wire.ConsumerGroupDescribeKey, serving.LatestRead, withOwnedRequest(h.groups.consumerGroupDescribe)),
		op(wire.ShareGroupHeartbeatKey, serving.Write, withOwnedRequest(h.shareGroups.shareGroupHeartbeat)),
		op(wire.ShareGroupDescribeKey, serving.LatestRead, withOwnedRequest(h.shareGroups.shareGroupDescribe)),
		op(wire.DescribeShareGroupOffsetsKey, serving.LatestRead, withOwnedRequest(h.shareGroups.describeShareGroupOffsets)),
		op(wire.AlterShareGroupOffsetsKey, serving.Write, withOwnedRequest(h.shareGroups.alterShareGroupOffsets)),
		op(wire.DeleteShareGroupOffsetsKey, serving.Write, withOwnedRequest(h.shareGroups.deleteShareGroupOffsets)),
		op(wire.StreamsGroupHeartbeatKey, serving.Write, withOwnedRequest(h.streamsGroups.streamsGroupHeartbeat)),
		op(wire.StreamsGroupDescribeKey, serving.LatestRead, withOwnedRequest(h.streamsGroups.streamsGroupDescribe)),
		op(wire.StreamsGroupTopologyDescriptionUpdateKey, serving.Write, syncHandler(h.streamsGroups.updateTopologyDescription)),
		interBroker(op(wire.AddPartitionsToTxnKey, serving.Write, withOwnedRequest(h.transactions.addPartitionsToTxn))),
		op(wire.AddOffsetsToTxnKey, serving.Write, withOwnedRequest(h.transactions.addOffsetsToTxn)),
		op(wire.EndTxnKey, serving.Write, withOwnedRequest(h.transactions.endTxn)),
		op(wire.TxnOffsetCommitKey, serving.Write, withOwnedRequest(h.transactions.txnOffsetCommit)),
		interBroker(op(wire.WriteTxnMarkersKey, serving.Write, withOwnedRequest(h.transactions.writeTxnMarkers))),
		op(wire.ListTransactionsKey, serving.LatestRead, withOwnedRequest(h.transactions.listTransactions)),
		op(wire.DescribeTransactionsKey, serving.LatestRead, withOwnedRequest(h.transactions.describeTransactions)),
		op(wire.ShareFetchKey, serving.LatestRead, func(s *session, c *call) { h.shareFetch.serveShareFetch(c, &s.shareFetch) }),
		op(wire.ShareAcknowledgeKey, serving.Write, func(s *session, c *call) { h.shareFetch.serveShareAcknowledge(c, &s.shareFetch) }),
		interBroker(op(wire.InitializeShareGroupStateKey, serving.Write, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.ReadShareGroupStateKey, serving.LatestRead, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.WriteShareGroupStateKey, serving.Write, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.DeleteShareGroupStateKey, serving.Write, withOwnedRequest(h.shareStates.serveShareState))),
		interBroker(op(wire.ReadShareGroupStateSummaryKey, serving.LatestRead, withOwnedRequest(h.shareStates.serveShareState))),
		op(wire.ApiVersionsKey, serving.Local, undecoded(h.versions.serveApiVersions)),
		controller(wire.CreateTopicsKey, onController(h.topics.createTopics)),
		controller(wire.DeleteTopicsKey, onController(h.topics.deleteTopics)),
		op(wire.DeleteRecordsKey, serving.Write, syncHandler(h.partitions.deleteRecords)),
		op(wire.InitProducerIDKey, serving.Write, withOwnedRequest(h.transactions.initProducerID)),
		interBroker(op(wire.OffsetForLeaderEpochKey, serving.CommittedRead, syncHandler(h.partitions.offsetForLeaderEpoch))),
		op(wire.DescribeConfigsKey, serving.Local, syncHandler(h.configs.describeConfigs)),
		interBroker(to(acl.Alter, op(wire.AlterReplicaLogDirsKey, serving.LogDirs, syncHandler(h.logDirs.alterReplicaLogDirs)))),
		interBroker(to(acl.Describe, op(wire.DescribeLogDirsKey, serving.LogDirs, syncHandler(h.logDirs.describeLogDirs)))),
		to(acl.DescribeConfigs, op(wire.DescribeClientQuotasKey, serving.Local, syncHandler(h.quotas.describeClientQuotas))),
		to(acl.AlterConfigs, controller(wire.AlterClientQuotasKey, onController(h.quotas.alterClientQuotas))),
		op(wire.DescribeClusterKey, serving.Metadata, syncHandler(h.metadata.describeCluster)),
		op(wire.GetTelemetrySubscriptionsKey, serving.Local, syncHandler(h.telemetry.getTelemetrySubscriptions)),
		op(wire.PushTelemetryKey, serving.Local, syncHandler(h.telemetry.pushTelemetry)),
		op(wire.DescribeTopicPartitionsKey, serving.Metadata, syncHandler(h.metadata.describeTopicPartitions)),
		controller(wire.AlterConfigsKey, syncHandler(h.configs.alterConfigs)),
		controller(wire.IncrementalAlterConfigsKey, syncHandler(h.configs.incrementalAlterConfigs)),
		to(acl.DescribeConfigs, op(wire.ListConfigResourcesKey, serving.Local, syncHandler(h.configs.listConfigResources))),
		controller(wire.CreatePartitionsKey, onController(h.topics.createPartitions)),
		to(acl.Alter, controller(wire.ElectLeadersKey, onController(h.topics.electLeaders))),
		to(acl.Alter, controller(wire.AlterPartitionReassignmentsKey, onController(h.topics.alterPartitionReassignments))),
		to(acl.Describe, controller(wire.ListPartitionReassignmentsKey, onController(h.topics.listPartitionReassignments))),
		op(wire.DescribeProducersKey, serving.CommittedRead, syncHandler(h.partitions.describeProducers)),
		to(acl.Describe, controller(wire.DescribeQuorumKey, onController(h.quorum.describeQuorum))),
		to(acl.Alter, controller(wire.UpdateFeaturesKey, onControllerUnless(h.quorum.checkFeatureUpdates, h.quorum.updateFeatures))),
		to(acl.Alter, controller(wire.UnregisterBrokerKey, onController(h.quorum.unregisterBroker))),
		to(acl.Alter, controller(wire.AddRaftVoterKey, nodeOrClient(undecoded(h.nodes.serveNodes), onController(h.quorum.addRaftVoter)))),
		to(acl.Alter, controller(wire.RemoveRaftVoterKey, onController(h.quorum.removeRaftVoter))),
		to(acl.Alter, controller(wire.UnregisterControllerKey, onController(h.quorum.unregisterController))),
		to(acl.Describe, op(wire.DescribeAclsKey, serving.Local, syncHandler(h.security.describeACLs))),
		to(acl.Alter, controller(wire.CreateAclsKey, onController(h.security.createACLs))),
		to(acl.Alter, controller(wire.DeleteAclsKey, onController(h.security.deleteACLs))),
		to(acl.Describe, brokerOnly(op(wire.DescribeUserScramCredentialsKey, serving.Local, syncHandler(h.security.describeScram)))),
		to(acl.Alter, controller(wire.AlterUserScramCredentialsKey, onControllerUnless(h.security.checkNodeUsers, h.security.alterScram))),
		controller(wire.CreateDelegationTokenKey, onController(h.security.createToken)),
		controller(wire.RenewDelegationTokenKey, onController(h.security.renewToken)),
		controller(wire.ExpireDelegationTokenKey, onController(h.security.expireToken)),
		brokerOnly(op(wire.DescribeDelegationTokenKey, serving.Local, syncHandler(h.security.describeTokens))),
		op(wire.SaslHandshakeKey, serving.Local, syncHandler(h.authn.saslHandshake)),
		op(wire.SaslAuthenticateKey, serving.Local, syncHandler(h.authn.saslAuthenticate)),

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
