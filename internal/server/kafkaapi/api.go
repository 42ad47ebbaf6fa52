package kafkaapi

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/coordinator/share/stateclient"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/tiering"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/security/authn"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/server/listener"
	"github.com/barnabas-log/barnabas/internal/share/shareleader"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// Replicas is how requests reach the partitions of this node.
type Replicas interface {
	// Partition returns this node's replica. The error is ErrNoReplica if the node has none, or else the reason why the
	// replica is offline.
	Partition(p model.Partition) (*partition.Partition, error)
	// CleanedEnd returns the offset up to which this node has compacted a partition, or 0.
	CleanedEnd(p model.Partition) model.Offset
}

// ErrNoReplica says that this node has no replica of a partition.
var ErrNoReplica = errors.New("api: this broker has no replica of the partition")

// Metadata is how requests see and change the cluster.
type Metadata interface {
	// Image returns the latest metadata image that this node has applied.
	Image() *metadata.Image
	// Epoch is the leader epoch of the metadata log.
	Epoch() model.Epoch
	// Propose calls decide with the latest image, and returns once the resulting records are committed and applied
	// on this node. If decide fails, Propose returns its error and changes nothing.
	Propose(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error
}

// Options are what the API needs of its node.
type Options struct {
	Self      model.NodeID
	ClusterID string
	Config    *config.Broker // The static configuration.
	Configs   *Configs       // If nil, the API creates its own cache.
	Metadata  Metadata
	Replicas  Replicas
	// YieldTime returns how much longer this node prioritizes producers; nil means never. Followers that are catching up
	// receive the value.
	YieldTime func() time.Duration
	Disks     Disks
	Tiering   *tiering.Manager // Nil without remote storage.
	Rules     controller.Rules
	// Groups, Transactions and Shares are this node's coordinators.
	Groups, Transactions, Shares Coordinator
	Now                          func() time.Time
	Log                          *slog.Logger
	Loggers                      Loggers // Nil if there are no loggers to describe or alter.
	// Cluster reaches the other nodes; nil if there will never be any.
	Cluster Cluster
	// ClusterTLS authenticates nodes by the cluster key. It is nil if there is no key.
	ClusterTLS *clustertls.Manager
	// InterBrokerUsers holds this node's SASL identity for each listener on which nodes authenticate.
	InterBrokerUsers map[string]*authn.InterBrokerUser
	// Isolated reports whether this node is isolated: no controller has acknowledged its heartbeats for a session
	// timeout. Nil means never.
	Isolated func() bool
	// Starting is set for the API that serves a node before it has loaded its metadata and opened its partitions.
	Starting bool
	// Stalled reports whether a hung disk may be keeping this node's metadata out of date; nil is never.
	Stalled func() bool
	// LogDirReport returns what the active controller knows of a broker's log directories, or nil.
	LogDirReport func(model.NodeID) []byte
	// LeaderDecisions, if not nil, returns this controller's recent elections, and what some or all partitions wait for.
	LeaderDecisions func(image *metadata.Image, all bool) []controller.LeaderDecision
	// BalancerReport, if not nil, returns the state of this controller's balancer as JSON.
	BalancerReport func(isVisible func(topic string) bool) []byte
	// Private serves the messages that only Barnabas nodes exchange.
	Private PrivateHandlers
	// ServeRegistry serves a Kafka client's serialized HTTP request to the schema registry. It is nil during startup.
	ServeRegistry func(ctx context.Context, client acl.Client, request []byte) []byte
	// ExecuteMirrorCommand is nil while the node starts.
	ExecuteMirrorCommand func(context.Context, *mirror.Command) *mirror.Result
	// ValidateSchemas checks a batch against the schema registry. It is called only for topics that enable schema
	// validation.
	ValidateSchemas func(ctx context.Context, topic string, rules config.SchemaValidation, batch record.Batch) error
	// IsHost reports whether a name resolves to a host. If it is nil, only IP addresses are accepted.
	IsHost func(ctx context.Context, name string) bool
}

// Address is a host and a port.
type Address struct {
	Host string
	Port int32
}

// API handles Kafka requests. One instance serves all connections of a node.
type API struct {
	opts            Options
	operations      *table
	privateMessages []privateMessage
	shareState      *stateclient.Client
	shareLeader     *shareleader.Manager
	throttle        throttle
	stats           Stats
	services
	handlers
}

// New returns the API of a node.
func New(o Options) *API {
	a := &API{opts: o}
	a.view = nodeView{
		self: o.Self, clusterID: o.ClusterID, config: o.Config, configs: cmp.Or(o.Configs, NewConfigs(o.Config, o.Self)),
		image: o.Metadata.Image, now: o.Now, log: o.Log, logLimit: newLogLimit(o.Now),
	}
	a.opts.Rules.Effective = a.view.configs.In
	a.opts.Replicas = stallGuard{o.Replicas, &a.leadership}
	a.opts.Groups = leaseGuard{o.Groups, &a.leadership, controller.OffsetsTopic}
	a.opts.Transactions = leaseGuard{o.Transactions, &a.leadership, controller.TransactionsTopic}
	a.opts.Shares = leaseGuard{o.Shares, &a.leadership, controller.ShareStateTopic}
	a.shareState = a.newShareStateClient()
	a.shareLeader = a.newShareLeader()
	a.throttle.init(o.Config, o.Now())
	a.initServices()
	a.initHandlers()
	a.operations = newTable(&a.handlers)
	a.privateMessages = privateMessages(o.Private, &a.handlers)
	a.Publish(nil, o.Metadata.Image())
	return a
}

// Publish updates quotas, client metrics subscriptions and share partitions from a new image. A nil delta means that
// anything may have changed.
func (a *API) Publish(d *metadata.Delta, image *metadata.Image) {
	if d == nil || d.Quotas {
		a.throttle.set(image)
	}
	isMetrics := func(r metadata.Resource) bool { return r.Type == metadata.ResourceClientMetrics }
	if d == nil || slices.ContainsFunc(d.Configs, isMetrics) {
		a.telemetry.subscribe(image)
	}
	if d != nil && d.Removed {
		a.stats.topics.forgetDeleted(image)
	}
	a.shareLeader.Publish(d, image)
}

// Close ends the work that outlives requests. Call it after the connections have closed.
func (a *API) Close() {
	a.shareLeader.Close()
	a.streamsGroups.topicCreations.close()
	a.shareState.Close()
}

// Stats returns the counters.
func (a *API) Stats() *Stats { return &a.stats }

// FetchSessions is the number of fetch sessions that are cached.
func (a *API) FetchSessions() int { return a.fetch.fetchSessions.len() }

// SessionFactory returns a function that creates the session for each connection on a listener. at is the advertised
// address; an empty host stands for the connection's local address. ctx ends when the node stops.
func (a *API) SessionFactory(ctx context.Context, by config.Listener, at Address) func(*listener.Conn) listener.Session {
	names := a.authn.principalMappingOf(by)
	var own *authn.InterBrokerUser
	if by.Authenticated() {
		own = a.opts.InterBrokerUsers[by.Name]
	}
	return func(c *listener.Conn) listener.Session {
		ctx, cancel := context.WithCancelCause(ctx)
		s := &session{api: a, conn: connection{
			socket: c, listener: by.Name, advertised: at, ctx: ctx, cancel: cancel, software: software{unknownSoftware, unknownSoftware},
			user: anonymous, host: addressOf(c.RemoteAddr()), interBrokerUser: own, tlsUndecided: by.Plain(),
		}}
		if s.conn.names = names(); by.Authenticated() {
			s.conn.sasl = a.authn.newSASLState(c, by.Name)
		}
		if own != nil {
			own.AddTo(&s.conn.sasl.users)
		}
		return s
	}
}

// InternalSessionFactory is SessionFactory for the node's own in-process requests. They skip authentication and run
// as a super user. They get the same responses as clients of the listener named by.
func (a *API) InternalSessionFactory(ctx context.Context, by string, at Address) func(*listener.Conn) listener.Session {
	open := a.SessionFactory(ctx, config.Listener{Name: by}, at)
	return func(c *listener.Conn) listener.Session {
		s := open(c).(*session)
		if x := a.opts.Config.Authorizer; x != nil && len(x.Super) > 0 {
			s.conn.user = strings.TrimPrefix(x.Super[0], "User:")
		}
		return s
	}
}

// Lanes for requests that may be handled while earlier responses of the same API are pending. That is safe because
// these responses report only the request's outcome, so a client cannot see any state go backwards.
const (
	produceLane listener.Lane = 1 + iota
	commitLane
	shareStateLane
)

// Lane classifies a request by its first bytes. Only Produce, OffsetCommit and WriteShareGroupState requests are
// pipelined, because their senders keep many of them waiting for the disk.
func Lane(head []byte) listener.Lane {
	if len(head) < 2 {
		return listener.NoPipelining
	}
	switch wire.Key(binary.BigEndian.Uint16(head)) {
	case wire.ProduceKey:
		return produceLane
	case wire.OffsetCommitKey:
		return commitLane
	case wire.WriteShareGroupStateKey:
		return shareStateLane
	}
	return listener.NoPipelining
}

// session dispatches the requests of one connection to the handlers, and holds the state that they keep for it.
type session struct {
	api  *API
	conn connection
	call call // The request that Handle is handling.

	produce    produceState
	fetch      fetchState
	shareFetch shareFetchState
}

// connection is what handlers know of a client's connection. Handle and the Polls of its responses may run
// concurrently; shared fields have their own synchronization.
type connection struct {
	socket          *listener.Conn
	listener        string
	sasl            *saslState               // Nil on listeners without SASL.
	interBrokerUser *authn.InterBrokerUser   // The SASL identity of nodes; nil if nodes do not authenticate here.
	tlsUndecided    bool                     // The client may be using cluster TLS and has sent no request yet.
	clusterCert     *x509.Certificate        // The client's certificate, if it uses cluster TLS.
	names           keystore.PrincipalMapper // Maps the client certificate to a principal. Nil once the principal is known.
	user            string                   // The client's principal. Written before any response is parked.
	byToken         bool                     // The client authenticated with a delegation token.
	delegated       bool                     // Another node uses this connection on behalf of an HTTP client, so it has only that client's permissions.
	host            netip.Addr               // The client's address.
	advertised      Address                  // This node's address as advertised to the client.
	ctx             context.Context          // Ends with the connection.
	cancel          context.CancelCauseFunc
	serving         sync.WaitGroup // Tracks background work such as serveNode's.

	// Used by Handle only.
	client   string     // The last client ID that quotaClientID copied.
	software software   // The client's reported software name and version.
	instance model.UUID // The client metrics instance that was created on this connection (KIP-714).

	// Used by Handle only. These fields point into the request buffer, so they are cleared between requests.
	frame  []byte
	reader wire.Reader

	// wasThrottled means that the log has named this connection as throttled.
	wasThrottled atomic.Bool
}

var errConnectionClosed = errors.New("api: connection closed")

// Close cancels the connection's outstanding work.
func (s *session) Close() {
	s.conn.cancel(errConnectionClosed)
	s.api.telemetry.forgetInstance(&s.conn)
	s.api.shareLeader.Disconnect(&s.shareFetch.sessions)
	s.conn.serving.Wait()
}

// call is one request in progress. The session reuses it for the next request, so code that runs after Handle has
// returned must use a copy.
type call struct {
	wire.RequestHeader
	// conn is the connection on which the request arrived. For a forwarded request it is that of the forwarding node, so
	// the caller is identified by user and host below.
	conn   *connection
	client string // Client id.
	user   string
	host   netip.Addr
	// byToken means that the client authenticated with a delegation token.
	byToken bool
	// quotaExempt exempts the request from the request time quota, because the client is not authenticated yet or the
	// request is internal to the cluster.
	quotaExempt    bool
	response       *listener.Response
	began          time.Time
	bytes          int           // The size of the request.
	processingTime time.Duration // Processing time until the request was parked.
	idle           time.Duration // The time spent waiting since c.began, for example for the metadata log.
	throttleTime   time.Duration // The throttle time.
	parked         bool
	// amend modifies the response just before it is sent, for example to add authorization errors.
	amend func(wire.Response)
	// envelope is the header of the Envelope request that forwarded this one, or nil.
	envelope *wire.RequestHeader
}

// internalCall returns the call for work that the node does on its own behalf, such as creating an internal topic. It has
// no client and no response.
func internalCall(ctx context.Context) *call { return &call{conn: &connection{ctx: ctx}} }

// park records that the response is delayed. Later time does not count as processing time.
func (c *call) park(now time.Time) {
	c.processingTime = c.processing(now)
	c.parked = true
}

// processing is how long the node was busy with the request.
func (c *call) processing(now time.Time) time.Duration {
	if c.parked {
		return c.processingTime
	}
	return now.Sub(c.began) - c.idle
}

// operation is one API that the broker serves.
type operation struct {
	key      wire.Key
	min, max int16
	serve    func(*session, *call)
	// onController means that the active controller handles the API. nodesOnly means that only nodes may send it.
	onController, nodesOnly bool
	// needs is the operation required on the cluster resource. If it is zero, the handler does any authorization
	// itself.
	needs acl.Operation
}

// operations returns all APIs that the broker serves and advertises, each with its handler in h.
func operations(h *handlers) []operation {
	op := func(k wire.Key, serve func(*session, *call)) operation {
		api, _ := wire.LookupAPI(k)
		return operation{key: k, min: api.MinVersion, max: api.MaxVersion, serve: serve}
	}
	controller := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serve)
		o.onController = true
		return o
	}
	nodes := func(k wire.Key, serve func(*session, *call)) operation {
		o := op(k, serve)
		o.nodesOnly = true
		return o
	}
	to := func(needs acl.Operation, o operation) operation {
		o.needs = needs
		return o
	}
	return []operation{
		op(wire.ProduceKey, func(s *session, c *call) { h.produce.serveProduce(c, &s.produce) }),
		op(wire.FetchKey, func(s *session, c *call) { h.fetch.serveFetch(c, &s.fetch) }),
		op(wire.ListOffsetsKey, undecoded(h.partitions.serveListOffsets)),
		op(wire.MetadataKey, syncHandler(h.metadata.metadata)),
		op(wire.FindCoordinatorKey, syncHandler(h.metadata.findCoordinator)),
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
		op(wire.AddPartitionsToTxnKey, withOwnedRequest(h.transactions.addPartitionsToTxn)),
		op(wire.AddOffsetsToTxnKey, withOwnedRequest(h.transactions.addOffsetsToTxn)),
		op(wire.EndTxnKey, withOwnedRequest(h.transactions.endTxn)),
		op(wire.TxnOffsetCommitKey, withOwnedRequest(h.transactions.txnOffsetCommit)),
		op(wire.WriteTxnMarkersKey, withOwnedRequest(h.transactions.writeTxnMarkers)),
		op(wire.ListTransactionsKey, withOwnedRequest(h.transactions.listTransactions)),
		op(wire.DescribeTransactionsKey, withOwnedRequest(h.transactions.describeTransactions)),
		op(wire.ShareFetchKey, func(s *session, c *call) { h.shareFetch.serveShareFetch(c, &s.shareFetch) }),
		op(wire.ShareAcknowledgeKey, func(s *session, c *call) { h.shareFetch.serveShareAcknowledge(c, &s.shareFetch) }),
		op(wire.InitializeShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState)),
		op(wire.ReadShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState)),
		op(wire.WriteShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState)),
		op(wire.DeleteShareGroupStateKey, withOwnedRequest(h.shareStates.serveShareState)),
		op(wire.ReadShareGroupStateSummaryKey, withOwnedRequest(h.shareStates.serveShareState)),
		op(wire.ApiVersionsKey, undecoded(h.versions.serveApiVersions)),
		controller(wire.CreateTopicsKey, onController(h.topics.createTopics)),
		controller(wire.DeleteTopicsKey, onController(h.topics.deleteTopics)),
		op(wire.DeleteRecordsKey, syncHandler(h.partitions.deleteRecords)),
		op(wire.InitProducerIDKey, withOwnedRequest(h.transactions.initProducerID)),
		op(wire.OffsetForLeaderEpochKey, syncHandler(h.partitions.offsetForLeaderEpoch)),
		op(wire.DescribeConfigsKey, syncHandler(h.configs.describeConfigs)),
		to(acl.Alter, op(wire.AlterReplicaLogDirsKey, syncHandler(h.logDirs.alterReplicaLogDirs))),
		to(acl.Describe, op(wire.DescribeLogDirsKey, syncHandler(h.logDirs.describeLogDirs))),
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
		to(acl.Describe, op(wire.DescribeUserScramCredentialsKey, syncHandler(h.security.describeScram))),
		to(acl.Alter, controller(wire.AlterUserScramCredentialsKey, onController(h.security.alterScram))),
		controller(wire.CreateDelegationTokenKey, onController(h.security.createToken)),
		controller(wire.RenewDelegationTokenKey, onController(h.security.renewToken)),
		controller(wire.ExpireDelegationTokenKey, onController(h.security.expireToken)),
		op(wire.DescribeDelegationTokenKey, syncHandler(h.security.describeTokens)),
		op(wire.SaslHandshakeKey, syncHandler(h.authn.saslHandshake)),
		op(wire.SaslAuthenticateKey, syncHandler(h.authn.saslAuthenticate)),

		nodes(wire.EnvelopeKey, (*session).serveEnvelope),
		nodes(wire.VoteKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.BeginQuorumEpochKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.EndQuorumEpochKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.FetchSnapshotKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.UpdateRaftVoterKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.BrokerRegistrationKey, undecoded(h.nodes.serveNodes)),
		nodes(wire.BrokerHeartbeatKey, undecoded(h.nodes.serveNodes)),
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

// Handle handles one request. Like Kafka, it closes the connection if it cannot parse the request, and ignores
// trailing bytes, which some old clients send.
func (s *session) Handle(frame []byte, a *listener.Response) {
	if s.conn.sasl != nil && s.conn.sasl.rawToken {
		s.api.authn.authenticateRaw(&s.conn, frame, a)
		return
	}
	if s.conn.names != nil && !s.api.authn.identify(&s.conn) {
		a.Hangup()
		return
	}
	if s.conn.tlsUndecided {
		s.conn.tlsUndecided, s.conn.clusterCert = false, s.conn.socket.Certificate()
	}
	s.conn.frame = frame
	s.conn.reader.Reset(frame)
	defer func() {
		s.conn.frame = nil
		s.conn.reader.Reset(nil)
	}()
	h, err := wire.ReadRequestHeader(&s.conn.reader)
	if err != nil && (h.Key != wire.ApiVersionsKey || h.Version >= 0 || !errors.Is(err, wire.ErrVersion)) {
		s.api.responder.malformed(a, h, err)
		return
	}
	c := &s.call
	*c = call{RequestHeader: h, conn: &s.conn, response: a, user: s.conn.user, host: s.conn.host, byToken: s.conn.byToken, began: s.api.opts.Now(), bytes: len(frame)}
	if h.ClientID != nil {
		c.client = *h.ClientID
	}
	c.quotaExempt = s.conn.sasl != nil && !s.conn.sasl.authenticated
	s.api.stats.received(h.Key, len(frame))
	if s.conn.sasl != nil && !s.conn.sasl.admits(h.Key, c.began) {
		s.api.responder.malformed(a, h, s.conn.sasl.rejection())
	} else if h.Key != wire.ApiVersionsKey && s.api.peers.lacksClusterKey(&s.conn) {
		s.api.responder.malformed(a, h, errClusterKeyRequired)
	} else if op := s.api.operations.find(h); op != nil && s.api.leadership.isStalled() && !servedWhileStalled(op) {
		s.api.stats.unanswered(h.Key)
		a.Hangup()
	} else if op != nil && (!op.nodesOnly || s.api.peers.isPeer(&s.conn)) {
		s.run(op, c)
	} else if op != nil && s.conn.software.name == peers.SoftwareName {
		s.api.responder.malformed(a, h, fmt.Errorf("%w: %s may not act as a node: see super.users", errNotServed, c.user))
	} else {
		s.api.responder.malformed(a, h, errNotServed)
	}
	*c = call{}
}

var errNotServed = errors.New("api: unsupported API key or version")

// malformed closes the connection of a client that cannot be understood.
func (x *responder) malformed(a *listener.Response, h wire.RequestHeader, err error) {
	x.stats.Malformed.Add(1)
	x.stats.unanswered(h.Key)
	if x.logLimit.allow() {
		x.log.Warn("invalid request, closing the connection", "peer", a.Conn().RemoteAddr(), "api", h.Key, "version", h.Version, "err", err)
	}
	a.Hangup()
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

// reply sends a response.
func (x *responder) reply(c *call, r wire.Response) { x.replyIn(c, c.Version, r) }

func (x *responder) replyIn(c *call, version int16, r wire.Response) {
	now := x.now()
	x.chargeTime(c, now)
	if c.amend != nil {
		c.amend(r)
	}
	c.setThrottleTime(r)
	if c.Key != wire.ProduceKey { // Produce counts its errors where they occur.
		r.EachError(func(e wire.ErrorCode) { x.stats.failed(c.Key, e) })
	}
	correlation, err := c.CorrelationID, error(nil)
	if c.envelope != nil {
		version, correlation = c.envelope.Version, c.envelope.CorrelationID
		r, err = c.wrapInEnvelope(r)
	}
	var out []byte
	if err == nil {
		out, err = wire.AppendResponse(c.response.Buffer(), version, correlation, r)
	}
	if err != nil { // A broker bug: the response cannot be encoded in this version.
		x.log.Error("cannot encode response", "api", c.Key, "version", version, "err", err)
		x.stats.unanswered(c.Key)
		c.response.Hangup()
		return
	}
	x.stats.responded(c, now, len(out))
	c.response.Send(out)
}

// address returns the address at which this client reaches a broker.
func (v *nodeView) address(conn *connection, b *metadata.Broker) (Address, bool) {
	if conn.delegated {
		return DelegatedAddress(b, conn.listener), true
	}
	if b.ID == v.self {
		at := conn.advertised
		if at.Host == "" {
			at = localAddress(conn.socket.LocalAddr(), at.Port)
		}
		return at, true
	}
	for _, e := range b.Endpoints {
		if e.Listener == conn.listener {
			return Address{e.Host, int32(e.Port)}, true
		}
	}
	if len(b.Endpoints) > 0 && v.config.Cluster.IsForNodes(conn.listener) {
		return Address{b.Endpoints[0].Host, int32(b.Endpoints[0].Port)}, true // A joining node must learn that this broker exists.
	}
	return Address{}, false
}

// localAddress returns the connection's local address, which the client is known to be able to reach.
func localAddress(a net.Addr, port int32) Address {
	if tcp, ok := a.(*net.TCPAddr); ok {
		ip := tcp.IP
		if v4 := ip.To4(); v4 != nil {
			ip = v4
		}
		return Address{ip.String(), int32(tcp.Port)}
	}
	return Address{a.String(), port}
}

// Dropped logs a connection that ended with an error.
func (a *API) Dropped(remote net.Addr, err error) {
	if a.view.logLimit.allow() {
		a.opts.Log.Info("connection dropped", "peer", remote, "err", err)
	}
}
