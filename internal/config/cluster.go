package config

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// Cluster is what the configuration says about the other nodes.
type Cluster struct {
	// Join says where other nodes are of the cluster that this one belongs to, as host:port or srv:name (cluster.join, cluster.discover,
	// controller.quorum.bootstrap.servers, controller.quorum.voters); none for a node that is its own cluster.
	Join []string
	// Founders is how many nodes found a cluster together, this one among them (cluster.bootstrap.expect, or Kafka's keys); 0 if it joins
	// one, or is one of its own.
	Founders int
	Gossip   Gossip
	// Key is that of the cluster's own TLS (cluster.key), or nil.
	Key []byte
	// Observer says that this node never votes on the metadata (process.roles=broker).
	Observer bool
	// ControllerOnly says that this node keeps the metadata, and no partitions (process.roles=controller).
	ControllerOnly bool
	// Listener is the name of the listener by which nodes reach each other (inter.broker.listener.name), or the first.
	Listener string
	// OwnListener says that clients have other listeners: then who comes by that one is a node.
	OwnListener bool
	// Controllers are listeners that only nodes use, too, in Kafka's way (controller.listener.names).
	Controllers []string
	// Remote is such a listener that others have and this node has not, as a broker of Kafka's; nil if it calls none. Of a node that
	// only keeps the metadata it is the listener of brokers.
	Remote *Listener

	SessionTimeout    time.Duration // broker.session.timeout.ms
	HeartbeatInterval time.Duration // broker.heartbeat.interval.ms

	// Rebalance is how often partitions go back to their first replicas, 0 for never (auto.leader.rebalance.enable, leader.imbalance.check.interval.seconds).
	Rebalance time.Duration
	// UncleanInterval is how often offline partitions are checked for an unclean election (unclean.leader.election.interval.ms).
	UncleanInterval time.Duration

	// Replacement is how long a node may be away until others get its copies (replica.replacement.delay.ms); below 0 is for ever.
	Replacement time.Duration

	// Drained are nodes that get no copies (cluster.drained).
	Drained []int32
	// Chains have the topics of ranges of names (cluster.chains).
	Chains []Chain
	// Maintenance are nodes whose copies are not made anew until a time (cluster.maintenance).
	Maintenance map[int32]time.Time

	ElectionTimeout time.Duration // controller.quorum.election.timeout.ms
	QuorumFetch     time.Duration // controller.quorum.fetch.timeout.ms

	Fetch    ReplicaFetch
	Throttle Throttle // leader.replication.throttled.rate, follower.replication.throttled.rate
	// Lag is how long a follower may lack records and stay in sync (replica.lag.time.max.ms).
	Lag time.Duration
	// Nearest sends consumers to a follower in their rack (replica.selector.class is Kafka's RackAwareReplicaSelector).
	Nearest bool
}

// Gossip is how nodes hear of each other. Without an address they do not.
type Gossip struct {
	Listen string   // cluster.gossip.listen
	Join   []string // cluster.gossip.join
	Key    []byte   // cluster.gossip.key
}

// Joins reports whether a node with a new directory waits for others, instead of founding a cluster of its own.
func (c *Cluster) Joins() bool {
	return c.Founders > 1 || c.Founders == 0 && (len(c.Join) > 0 || c.Gossip.Listen != "")
}

// ReplicaFetch is how followers copy.
type ReplicaFetch struct {
	Wait          time.Duration // replica.fetch.wait.max.ms
	MinBytes      int           // replica.fetch.min.bytes
	MaxBytes      int           // replica.fetch.max.bytes, of one partition
	ResponseBytes int           // replica.fetch.response.max.bytes
	Backoff       time.Duration // replica.fetch.backoff.ms
	Timeout       time.Duration // replica.socket.timeout.ms
}

// IsForNodes reports whether clients have no business at a listener.
func (c *Cluster) IsForNodes(listener string) bool {
	return slices.Contains(c.Controllers, listener) || c.OwnListener && listener == c.Listener
}

// Ways are the listeners by which nodes reach each other, the best first: a node may lack one.
func (c *Cluster) Ways() []string { return append(slices.Clone(c.Controllers), c.Listener) }

func (b *Broker) fillCluster() {
	b.Cluster = Cluster{
		SessionTimeout: b.millis("broker.session.timeout.ms"), HeartbeatInterval: b.millis("broker.heartbeat.interval.ms"),
		ElectionTimeout: b.millis("controller.quorum.election.timeout.ms"),
		QuorumFetch:     b.millis("controller.quorum.fetch.timeout.ms"),
		Fetch: ReplicaFetch{
			Wait: b.millis("replica.fetch.wait.max.ms"), MinBytes: int(b.int("replica.fetch.min.bytes")), MaxBytes: int(b.int("replica.fetch.max.bytes")),
			ResponseBytes: int(b.int("replica.fetch.response.max.bytes")), Backoff: b.millis("replica.fetch.backoff.ms"),
			Timeout: b.millis("replica.socket.timeout.ms"),
		},
		Throttle: Throttle{Leader: b.int("leader.replication.throttled.rate"), Follower: b.int("follower.replication.throttled.rate")},
		Lag:      b.millis("replica.lag.time.max.ms"), Replacement: b.millis("replica.replacement.delay.ms"),
	}
	drained, _ := b.value("cluster.drained")
	for _, n := range drained.list {
		id, _ := strconv.ParseInt(n, 10, 32) // It was checked.
		b.Cluster.Drained = append(b.Cluster.Drained, int32(id))
	}
	chains, _ := b.value(ChainsKey)
	b.Cluster.Chains, _ = ParseChains(chains.list) // They were checked.
	maintenance, _ := b.value("cluster.maintenance")
	if len(maintenance.list) > 0 {
		b.Cluster.Maintenance = map[int32]time.Time{}
	}
	for _, n := range maintenance.list {
		text, until, _ := strings.Cut(n, ":")
		id, _ := strconv.ParseInt(text, 10, 32)
		ms, _ := strconv.ParseInt(until, 10, 64)
		b.Cluster.Maintenance[int32(id)] = time.UnixMilli(ms)
	}
	selector, _ := b.value("replica.selector.class")
	b.Cluster.Nearest = selector.text == "org.apache.kafka.common.replica.RackAwareReplicaSelector"
	b.Cluster.UncleanInterval = b.millis("unclean.leader.election.interval.ms")
	if b.bool("auto.leader.rebalance.enable") {
		b.Cluster.Rebalance = time.Duration(b.int("leader.imbalance.check.interval.seconds")) * time.Second
	}
}

// fillNodeListener finds the listener that nodes use, and refuses what a node of several cannot be. A node that is alone needs none.
func (b *Broker) fillNodeListener() error {
	if err := b.fillOthers(); err != nil {
		return err
	}
	if b.Dafka.Enable && b.Cluster.Joins() {
		return invalid("dafka.enable", "true", "a node of a multi-node cluster cannot be a Dafka store yet")
	}
	if b.Dafka.Enable && b.Cluster.ControllerOnly {
		return invalid("dafka.enable", "true", "a node with process.roles=controller stores no records")
	}
	if b.Cluster.ControllerOnly && len(b.NodeDoors) > 0 {
		return b.fillControllerListener()
	}
	name, given := b.value("inter.broker.listener.name")
	known := slices.ContainsFunc(b.Listeners, func(l Listener) bool { return l.Name == name.text })
	switch {
	case given && known:
		b.Cluster.Listener, b.Cluster.OwnListener = name.text, len(b.Listeners) > 1
	case given && b.Cluster.Joins():
		return invalid("inter.broker.listener.name", name.text, "listeners has no listener with that name")
	case len(b.Listeners) > 0:
		b.Cluster.Listener = b.nodeListener()
	}
	for _, l := range b.Listeners {
		if l.Name == b.Cluster.Listener && b.Cluster.NeedsNodeDoors() && len(b.NodeDoors) == 0 {
			return b.checkNodeDoor(l)
		}
	}
	return nil
}
