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
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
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
	opts                Options
	operations          *table
	privateMessages     []privateMessage
	configs             *Configs
	interBrokerListener config.Listener // The listener for inter-broker connections.
	topicCreations      topicCreations
	fetchSessions       *fetchSessionCache
	shareState          *stateclient.Client
	shareLeader         *shareleader.Manager
	producers           producerIDs
	throttle            throttle
	replicationThrottle replicationThrottle
	followers           followerActivity
	metrics             clientMetrics
	logLimit            *logLimit
	stats               Stats
	secret              []byte                         // The random secret that is passed to [authn.Users].
	cachedAuthorizer    atomic.Pointer[acl.Authorizer] // The authorizer for the current ACLs.
	denials, changes    loglimit.PerKey
	clientEvents        loglimit.PerKey
	passwords           authn.PasswordVerifier
	httpAuthCache       atomic.Pointer[httpAuth]
	tokens              sync.Map // Maps a listener name to its *issuer.
}

// New returns the API of a node.
func New(o Options) *API {
	a := &API{opts: o, operations: newTable(), logLimit: newLogLimit(o.Now), secret: newSecret(), configs: cmp.Or(o.Configs, NewConfigs(o.Config, o.Self))}
	a.privateMessages = privateMessages(o.Private)
	a.interBrokerListener = o.Config.InterBrokerListener()
	a.opts.Rules.Effective = a.configs.In
	a.opts.Replicas = stallGuard{o.Replicas, a}
	a.opts.Groups = leaseGuard{o.Groups, a, controller.OffsetsTopic}
	a.opts.Transactions = leaseGuard{o.Transactions, a, controller.TransactionsTopic}
	a.opts.Shares = leaseGuard{o.Shares, a, controller.ShareStateTopic}
	a.shareState = a.newShareStateClient()
	a.shareLeader = a.newShareLeader()
	a.fetchSessions = newFetchSessionCache(o.Config.FetchSessions, o.Now)
	a.throttle.init(o.Config, o.Now())
	a.metrics.init(o.Config.TelemetryMaxBytes)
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
		a.subscribe(image)
	}
	if d != nil && d.Removed {
		a.stats.topics.forgetDeleted(image)
	}
	a.shareLeader.Publish(d, image)
}

// Close ends the work that outlives requests. Call it after the connections have closed.
func (a *API) Close() {
	a.shareLeader.Close()
	a.topicCreations.close()
	a.shareState.Close()
}

// Stats returns the counters.
func (a *API) Stats() *Stats { return &a.stats }

// FetchSessions is the number of fetch sessions that are cached.
func (a *API) FetchSessions() int { return a.fetchSessions.len() }

// SessionFactory returns a function that creates the session for each connection on a listener. at is the advertised
// address; an empty host stands for the connection's local address. ctx ends when the node stops.
func (a *API) SessionFactory(ctx context.Context, by config.Listener, at Address) func(*listener.Conn) listener.Session {
	names := a.principalMappingOf(by)
	var own *authn.InterBrokerUser
	if by.Authenticated() {
		own = a.opts.InterBrokerUsers[by.Name]
	}
	return func(c *listener.Conn) listener.Session {
		ctx, cancel := context.WithCancelCause(ctx)
		s := &session{
			API: a, conn: c, listener: by.Name, advertised: at, ctx: ctx, cancel: cancel, software: software{unknownSoftware, unknownSoftware}, user: anonymous, host: addressOf(c.RemoteAddr()),
			interBrokerUser: own, tlsUndecided: by.Plain(),
		}
		if s.names = names(); by.Authenticated() {
			s.sasl = a.newSASLState(c, by.Name)
		}
		if own != nil {
			own.AddTo(&s.sasl.users)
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
			s.user = strings.TrimPrefix(x.Super[0], "User:")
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

// session is the state of one connection. Handle and the Polls of its responses may run concurrently; shared fields
// have their own synchronization.
type session struct {
	*API
	conn            *listener.Conn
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

	lastSessionlessResponse atomic.Int64 // See fetchOp.lastResponse.

	// Used by Handle only.
	client   string     // The last client ID that quotaClientID copied.
	software software   // The client's reported software name and version.
	instance model.UUID // The client metrics instance that was created on this connection (KIP-714).

	// Used by Handle only. These fields point into the request buffer, so they are cleared between requests.
	frame   []byte
	reader  wire.Reader
	call    call
	produce produceScratch
	fetch   wire.FetchRequest
	parts   keyIndex[partKey]

	shareSessions shareleader.Connection // The share sessions that end with this connection.
	shareTimer    deadlineTimer          // The deadline of the parked ShareFetch, of which there is at most one.

	produces freeList[produceOp]
	fetches  freeList[fetchOp]

	// wasThrottled means that the log has named this connection as throttled.
	wasThrottled atomic.Bool
}

var errConnectionClosed = errors.New("api: connection closed")

// Close cancels the connection's outstanding work.
func (s *session) Close() {
	s.cancel(errConnectionClosed)
	s.forgetInstance()
	s.shareLeader.Disconnect(&s.shareSessions)
	s.serving.Wait()
}

// call is one request in progress.
type call struct {
	wire.RequestHeader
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

// operations returns all APIs that the broker serves and advertises.
func operations() []operation {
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
		op(wire.ProduceKey, (*session).serveProduce),
		op(wire.FetchKey, (*session).serveFetch),
		op(wire.ListOffsetsKey, (*session).serveListOffsets),
		op(wire.MetadataKey, syncHandler((*session).metadata)),
		op(wire.FindCoordinatorKey, syncHandler((*session).findCoordinator)),
		op(wire.OffsetCommitKey, withOwnedRequest((*session).offsetCommit)),
		op(wire.OffsetFetchKey, withOwnedRequest((*session).offsetFetch)),
		op(wire.JoinGroupKey, withOwnedRequest((*session).joinGroup)),
		op(wire.HeartbeatKey, withOwnedRequest((*session).heartbeat)),
		op(wire.LeaveGroupKey, withOwnedRequest((*session).leaveGroup)),
		op(wire.SyncGroupKey, withOwnedRequest((*session).syncGroup)),
		op(wire.DescribeGroupsKey, withOwnedRequest((*session).describeGroups)),
		op(wire.ListGroupsKey, withOwnedRequest((*session).listGroups)),
		op(wire.DeleteGroupsKey, withOwnedRequest((*session).deleteGroups)),
		op(wire.OffsetDeleteKey, withOwnedRequest((*session).offsetDelete)),
		op(wire.ConsumerGroupHeartbeatKey, withOwnedRequest((*session).consumerGroupHeartbeat)),
		op(wire.ConsumerGroupDescribeKey, withOwnedRequest((*session).consumerGroupDescribe)),
		op(wire.ShareGroupHeartbeatKey, withOwnedRequest((*session).shareGroupHeartbeat)),
		op(wire.ShareGroupDescribeKey, withOwnedRequest((*session).shareGroupDescribe)),
		op(wire.DescribeShareGroupOffsetsKey, withOwnedRequest((*session).describeShareGroupOffsets)),
		op(wire.AlterShareGroupOffsetsKey, withOwnedRequest((*session).alterShareGroupOffsets)),
		op(wire.DeleteShareGroupOffsetsKey, withOwnedRequest((*session).deleteShareGroupOffsets)),
		op(wire.StreamsGroupHeartbeatKey, withOwnedRequest((*session).streamsGroupHeartbeat)),
		op(wire.StreamsGroupDescribeKey, withOwnedRequest((*session).streamsGroupDescribe)),
		op(wire.StreamsGroupTopologyDescriptionUpdateKey, syncHandler((*session).updateTopologyDescription)),
		op(wire.AddPartitionsToTxnKey, withOwnedRequest((*session).addPartitionsToTxn)),
		op(wire.AddOffsetsToTxnKey, withOwnedRequest((*session).addOffsetsToTxn)),
		op(wire.EndTxnKey, withOwnedRequest((*session).endTxn)),
		op(wire.TxnOffsetCommitKey, withOwnedRequest((*session).txnOffsetCommit)),
		op(wire.WriteTxnMarkersKey, withOwnedRequest((*session).writeTxnMarkers)),
		op(wire.ListTransactionsKey, withOwnedRequest((*session).listTransactions)),
		op(wire.DescribeTransactionsKey, withOwnedRequest((*session).describeTransactions)),
		op(wire.ShareFetchKey, (*session).serveShareFetch),
		op(wire.ShareAcknowledgeKey, (*session).serveShareAcknowledge),
		op(wire.InitializeShareGroupStateKey, withOwnedRequest((*session).serveShareState)),
		op(wire.ReadShareGroupStateKey, withOwnedRequest((*session).serveShareState)),
		op(wire.WriteShareGroupStateKey, withOwnedRequest((*session).serveShareState)),
		op(wire.DeleteShareGroupStateKey, withOwnedRequest((*session).serveShareState)),
		op(wire.ReadShareGroupStateSummaryKey, withOwnedRequest((*session).serveShareState)),
		op(wire.ApiVersionsKey, (*session).serveApiVersions),
		controller(wire.CreateTopicsKey, onController((*session).createTopics)),
		controller(wire.DeleteTopicsKey, onController((*session).deleteTopics)),
		op(wire.DeleteRecordsKey, syncHandler((*session).deleteRecords)),
		op(wire.InitProducerIDKey, withOwnedRequest((*session).initProducerID)),
		op(wire.OffsetForLeaderEpochKey, syncHandler((*session).offsetForLeaderEpoch)),
		op(wire.DescribeConfigsKey, syncHandler((*session).describeConfigs)),
		to(acl.Alter, op(wire.AlterReplicaLogDirsKey, syncHandler((*session).alterReplicaLogDirs))),
		to(acl.Describe, op(wire.DescribeLogDirsKey, syncHandler((*session).describeLogDirs))),
		to(acl.DescribeConfigs, op(wire.DescribeClientQuotasKey, syncHandler((*session).describeClientQuotas))),
		to(acl.AlterConfigs, controller(wire.AlterClientQuotasKey, onController((*session).alterClientQuotas))),
		op(wire.DescribeClusterKey, syncHandler((*session).describeCluster)),
		op(wire.GetTelemetrySubscriptionsKey, syncHandler((*session).getTelemetrySubscriptions)),
		op(wire.PushTelemetryKey, syncHandler((*session).pushTelemetry)),
		op(wire.DescribeTopicPartitionsKey, syncHandler((*session).describeTopicPartitions)),
		controller(wire.AlterConfigsKey, syncHandler((*session).alterConfigs)),
		controller(wire.IncrementalAlterConfigsKey, syncHandler((*session).incrementalAlterConfigs)),
		to(acl.DescribeConfigs, op(wire.ListConfigResourcesKey, syncHandler((*session).listConfigResources))),
		controller(wire.CreatePartitionsKey, onController((*session).createPartitions)),
		to(acl.Alter, controller(wire.ElectLeadersKey, onController((*session).electLeaders))),
		to(acl.Alter, controller(wire.AlterPartitionReassignmentsKey, onController((*session).alterPartitionReassignments))),
		to(acl.Describe, controller(wire.ListPartitionReassignmentsKey, onController((*session).listPartitionReassignments))),
		op(wire.DescribeProducersKey, syncHandler((*session).describeProducers)),
		to(acl.Describe, controller(wire.DescribeQuorumKey, onController((*session).describeQuorum))),
		to(acl.Alter, controller(wire.UpdateFeaturesKey, onControllerUnless((*session).checkFeatureUpdates, (*session).updateFeatures))),
		to(acl.Alter, controller(wire.UnregisterBrokerKey, onController((*session).unregisterBroker))),
		to(acl.Alter, controller(wire.AddRaftVoterKey, nodeOrClient((*session).serveNodes, onController((*session).addRaftVoter)))),
		to(acl.Alter, controller(wire.RemoveRaftVoterKey, onController((*session).removeRaftVoter))),
		to(acl.Alter, controller(wire.UnregisterControllerKey, onController((*session).unregisterController))),
		to(acl.Describe, op(wire.DescribeAclsKey, syncHandler((*session).describeACLs))),
		to(acl.Alter, controller(wire.CreateAclsKey, onController((*session).createACLs))),
		to(acl.Alter, controller(wire.DeleteAclsKey, onController((*session).deleteACLs))),
		to(acl.Describe, op(wire.DescribeUserScramCredentialsKey, syncHandler((*session).describeScram))),
		to(acl.Alter, controller(wire.AlterUserScramCredentialsKey, onController((*session).alterScram))),
		controller(wire.CreateDelegationTokenKey, onController((*session).createToken)),
		controller(wire.RenewDelegationTokenKey, onController((*session).renewToken)),
		controller(wire.ExpireDelegationTokenKey, onController((*session).expireToken)),
		op(wire.DescribeDelegationTokenKey, syncHandler((*session).describeTokens)),
		op(wire.SaslHandshakeKey, syncHandler((*session).saslHandshake)),
		op(wire.SaslAuthenticateKey, syncHandler((*session).saslAuthenticate)),

		nodes(wire.EnvelopeKey, (*session).serveEnvelope),
		nodes(wire.VoteKey, (*session).serveNodes),
		nodes(wire.BeginQuorumEpochKey, (*session).serveNodes),
		nodes(wire.EndQuorumEpochKey, (*session).serveNodes),
		nodes(wire.FetchSnapshotKey, (*session).serveNodes),
		nodes(wire.UpdateRaftVoterKey, (*session).serveNodes),
		nodes(wire.BrokerRegistrationKey, (*session).serveNodes),
		nodes(wire.BrokerHeartbeatKey, (*session).serveNodes),
		nodes(wire.ControllerRegistrationKey, (*session).serveNodes),
		nodes(wire.AlterPartitionKey, (*session).serveNodes),
		nodes(wire.AllocateProducerIDsKey, (*session).serveNodes),
		nodes(wire.AssignReplicasToDirsKey, (*session).serveNodes),
	}
}

// table has the operations by key, for dispatch.
type table [128]*operation

func newTable() *table {
	var t table
	for _, op := range operations() {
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
	if s.sasl != nil && s.sasl.rawToken {
		s.authenticateRaw(frame, a)
		return
	}
	if s.names != nil && !s.identify() {
		a.Hangup()
		return
	}
	if s.tlsUndecided {
		s.tlsUndecided, s.clusterCert = false, s.conn.Certificate()
	}
	s.frame = frame
	s.reader.Reset(frame)
	defer func() {
		s.frame = nil
		s.reader.Reset(nil)
	}()
	h, err := wire.ReadRequestHeader(&s.reader)
	if err != nil && (h.Key != wire.ApiVersionsKey || h.Version >= 0 || !errors.Is(err, wire.ErrVersion)) {
		s.malformed(a, h, err)
		return
	}
	c := &s.call
	*c = call{RequestHeader: h, response: a, user: s.user, host: s.host, byToken: s.byToken, began: s.opts.Now(), bytes: len(frame)}
	if h.ClientID != nil {
		c.client = *h.ClientID
	}
	c.quotaExempt = s.sasl != nil && !s.sasl.authenticated
	s.stats.received(h.Key, len(frame))
	if s.sasl != nil && !s.sasl.admits(h.Key, c.began) {
		s.malformed(a, h, s.sasl.rejection())
	} else if h.Key != wire.ApiVersionsKey && s.lacksClusterKey() {
		s.malformed(a, h, errClusterKeyRequired)
	} else if op := s.operations.find(h); op != nil && s.isStalled() && !servedWhileStalled(op) {
		s.stats.unanswered(h.Key)
		a.Hangup()
	} else if op != nil && (!op.nodesOnly || s.isPeer()) {
		s.run(op, c)
	} else if op != nil && s.software.name == peers.SoftwareName {
		s.malformed(a, h, fmt.Errorf("%w: %s may not act as a node: see super.users", errNotServed, c.user))
	} else {
		s.malformed(a, h, errNotServed)
	}
	*c = call{}
}

var errNotServed = errors.New("api: unsupported API key or version")

// malformed closes the connection of a client that cannot be understood.
func (s *session) malformed(a *listener.Response, h wire.RequestHeader, err error) {
	s.stats.Malformed.Add(1)
	s.stats.unanswered(h.Key)
	if s.logLimit.allow() {
		s.opts.Log.Warn("invalid request, closing the connection", "peer", s.conn.RemoteAddr(), "api", h.Key, "version", h.Version, "err", err)
	}
	a.Hangup()
}

// syncHandler wraps a handler that returns its response directly, possibly after waiting for the metadata log.
func syncHandler[Q wire.Request](serve func(*session, *call, Q) wire.Response) func(*session, *call) {
	return func(s *session, c *call) {
		api, _ := wire.LookupAPI(c.Key)
		q := api.NewRequest().(Q)
		if err := q.ReadFrom(&s.reader, c.Version); err != nil {
			s.malformed(c.response, c.RequestHeader, err)
			return
		}
		s.reply(c, serve(s, c, q))
	}
}

// reply sends a response.
func (s *session) reply(c *call, r wire.Response) { s.replyIn(c, c.Version, r) }

func (s *session) replyIn(c *call, version int16, r wire.Response) {
	now := s.opts.Now()
	s.chargeTime(c, now)
	if c.amend != nil {
		c.amend(r)
	}
	c.setThrottleTime(r)
	if c.Key != wire.ProduceKey { // Produce counts its errors where they occur.
		r.EachError(func(e wire.ErrorCode) { s.stats.failed(c.Key, e) })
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
		s.opts.Log.Error("cannot encode response", "api", c.Key, "version", version, "err", err)
		s.stats.unanswered(c.Key)
		c.response.Hangup()
		return
	}
	s.stats.responded(c, now, len(out))
	c.response.Send(out)
}

// address returns the address at which this client reaches a broker.
func (s *session) address(b *metadata.Broker) (Address, bool) {
	if s.delegated {
		return DelegatedAddress(b, s.listener), true
	}
	if b.ID == s.opts.Self {
		at := s.advertised
		if at.Host == "" {
			at = localAddress(s.conn.LocalAddr(), at.Port)
		}
		return at, true
	}
	for _, e := range b.Endpoints {
		if e.Listener == s.listener {
			return Address{e.Host, int32(e.Port)}, true
		}
	}
	if len(b.Endpoints) > 0 && s.opts.Config.Cluster.IsForNodes(s.listener) {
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
	if a.logLimit.allow() {
		a.opts.Log.Info("connection dropped", "peer", remote, "err", err)
	}
}
