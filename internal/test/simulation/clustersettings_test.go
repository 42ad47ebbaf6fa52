package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/wire"
)

// withBrokerSettings runs f twice: against three combined nodes, and against three brokers with a separate
// controller. That controller does not get the brokers' settings, as with Kafka's broker.properties. settings
// returns the settings of the broker at index i.
func withBrokerSettings(t *testing.T, settings func(i int) []string, f func(t *testing.T, c *Cluster)) {
	t.Helper()
	t.Run("combined", func(t *testing.T) {
		withNetwork(t, func(t *testing.T, c *Cluster) {
			must(t, c.add(t, "", settings(0)), c.add(t, "10.0.0.1:9092", settings(1)), c.add(t, "10.0.0.1:9092", settings(2)))
			f(t, c)
		})
	})
	t.Run("separate controller", func(t *testing.T) {
		withNetwork(t, func(t *testing.T, c *Cluster) {
			const voters = "controller.quorum.voters=1@10.0.0.4:9093"
			for i := range 3 {
				c.prepare(t, append([]string{"process.roles=broker", "controller.listener.names=CONTROLLER", voters, fmt.Sprint("node.id=", i+2)}, settings(i)...))
			}
			c.prepareController(t, 1, voters)
			c.voters = 1
			must(t, c.startTogether())
			f(t, c)
		})
	})
}

func onEveryBroker(settings ...string) func(int) []string {
	return func(int) []string { return slices.Clone(settings) }
}

// request sends a request to the broker at index i.
func request[R wire.Response](t *testing.T, c *Cluster, i int, q wire.Request) R {
	t.Helper()
	r, err := peers.As[R](c.requestOnce(c.seeds[i], conn.Options{}, q))
	must(t, err)
	return r
}

// partitionsOf describes a topic, and creates it if the broker does that automatically.
func (c *Cluster) partitionsOf(t *testing.T, topic string) []wire.MetadataResponsePartition {
	t.Helper()
	return request[*wire.MetadataResponse](t, c, 1, metadataRequest(topic)).Topics[0].Partitions
}

func (c *Cluster) idOf(i int) int32 { return int32(c.nodes[i].current.broker.NodeID()) }

// As in Kafka, the broker that needs a topic decides its partition count and replication factor.
func TestAutomaticTopicSettingsOnBrokers(t *testing.T) {
	withBrokerSettings(t, onEveryBroker(
		"num.partitions=4", "default.replication.factor=2", "offsets.topic.num.partitions=3", "offsets.topic.replication.factor=2",
		"transaction.state.log.num.partitions=5", "transaction.state.log.replication.factor=3", "transaction.state.log.min.isr=3",
	), func(t *testing.T, c *Cluster) {
		for _, kind := range []int8{0, 1} {
			request[*wire.FindCoordinatorResponse](t, c, 1, &wire.FindCoordinatorRequest{KeyType: kind, CoordinatorKeys: []string{"key"}})
		}
		for topic, want := range map[string][2]int{"automatic": {4, 2}, metadata.OffsetsTopic: {3, 2}, metadata.TransactionsTopic: {5, 3}} {
			p := c.partitionsOf(t, topic)
			if got := [2]int{len(p), len(p[0].ReplicaNodes)}; got != want {
				t.Errorf("%s has %d partitions and replicas, want %d", topic, got, want)
			}
		}
		must(t, c.nodes[2].stop())
		time.Sleep(time.Second)
		found := request[*wire.FindCoordinatorResponse](t, c, 1, &wire.FindCoordinatorRequest{KeyType: 1, CoordinatorKeys: []string{"key"}})
		q := wire.NewInitProducerIDRequest()
		q.TransactionalID, q.TransactionTimeoutMs = new("key"), 10_000
		coordinator := slices.Index(c.seeds, found.Coordinators[0].Host+":9092")
		if request[*wire.InitProducerIDResponse](t, c, coordinator, q).ErrorCode == 0 {
			t.Error("the transaction log is written with two of transaction.state.log.min.isr=3 replicas")
		}
	})
}

func TestTopicProtectionSettings(t *testing.T) {
	inBothLayouts(t, []string{"auto.create.topics.enable=false", "delete.topic.enable=false"}, func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 1, nil)
		for i := range c.seeds {
			if e := request[*wire.MetadataResponse](t, c, i, metadataRequest("absent")).Topics[0].ErrorCode; wire.ErrorCode(e) != wire.UnknownTopicOrPartition {
				t.Errorf("Metadata for an absent topic at %s: %v", c.seeds[i], wire.ErrorCode(e))
			}
			q := wire.NewDeleteTopicsRequest()
			q.TimeoutMs, wire.Extend(&q.Topics).Name = 10_000, &w.topic
			if e := request[*wire.DeleteTopicsResponse](t, c, i, q).Responses[0].ErrorCode; wire.ErrorCode(e) != wire.TopicDeletionDisabled {
				t.Errorf("DeleteTopics at %s: %v", c.seeds[i], wire.ErrorCode(e))
			}
		}
	})
}

func (c *Cluster) createTopic(t *testing.T, topic string, partitions int32, replicas int16) []wire.MetadataResponsePartition {
	t.Helper()
	q := createTopicRequest(topic, partitions).(*wire.CreateTopicsRequest)
	q.Topics[0].ReplicationFactor = replicas
	must(t, errorOf(request[*wire.CreateTopicsResponse](t, c, 1, q).Topics[0].ErrorCode))
	return c.partitionsOf(t, topic)
}

func countReplicasOn(partitions []wire.MetadataResponsePartition, id int32) (n int) {
	for _, p := range partitions {
		if slices.Contains(p.ReplicaNodes, id) {
			n++
		}
	}
	return n
}

func TestRackSettingSpreadsReplicas(t *testing.T) {
	withBrokerSettings(t, func(i int) []string { return []string{"broker.rack=" + "aab"[i:i+1]} }, func(t *testing.T, c *Cluster) {
		if n := countReplicasOn(c.createTopic(t, "spread", 6, 2), c.idOf(2)); n != 6 {
			t.Errorf("%d of 6 partitions have a replica in the second rack", n)
		}
	})
}

// A broker whose log directories are all cordoned gets no new replicas, also if it is not the controller.
func TestCordonedBrokerGetsNoReplicas(t *testing.T) {
	const key = "cordoned.log.dirs"
	withBrokerSettings(t, func(i int) []string { return [][]string{nil, nil, {key + "=/data"}}[i] }, func(t *testing.T, c *Cluster) {
		expect := func(topic string, cordoned bool) {
			t.Helper()
			if n := countReplicasOn(c.createTopic(t, topic, 3, 2), c.idOf(2)); (n == 0) != cordoned {
				t.Errorf("topic %s has %d replicas on the broker", topic, n)
			}
		}
		expect("static", true)
		for _, value := range []string{"", "*"} {
			must(t, c.alterBroker(c.seeds[2], fmt.Sprint(c.idOf(2)), key, value))
			expect(fmt.Sprint("dynamic-", len(value)), value != "")
		}
	})
}

// A controller does not know a broker's log directories, so it lets clients uncordon them but not cordon them.
func TestControllerOnlyUncordons(t *testing.T) {
	withDedicatedControllers(t, 1, 1, func(t *testing.T, c *Cluster) {
		broker, controller := c.seeds[0], c.nodes[1].name+":9093"
		for i, step := range []struct {
			at, value string
			want      error
		}{
			{controller, "/data", wire.InvalidConfig},
			{broker, "/data,/more", nil},
			{controller, "/data,/more", nil},
			{controller, " /more", nil},
			{controller, "/more,/data", wire.InvalidConfig},
			{controller, "*", wire.InvalidConfig},
			{controller, "", nil},
		} {
			if err := c.alterBroker(step.at, fmt.Sprint(c.idOf(0)), "cordoned.log.dirs", step.value); err != step.want {
				t.Errorf("step %d: setting %q at %s: %v, want %v", i, step.value, step.at, err, step.want)
			}
		}
	}, "log.dirs=/data,/more")
}

func (c *Cluster) alterBroker(address, broker, key, value string) error {
	q := wire.NewIncrementalAlterConfigsRequest()
	x := wire.Extend(&q.Resources)
	k := wire.Extend(&x.Configs)
	x.ResourceType, x.ResourceName, k.Name, k.Value = int8(metadata.ResourceBroker), broker, key, &value
	r, err := peers.As[*wire.IncrementalAlterConfigsResponse](c.requestOnce(address, conn.Options{}, q))
	if err != nil {
		return err
	}
	return errorOf(r.Responses[0].ErrorCode)
}

// A follower that cannot reach its leader leaves the ISR after replica.lag.time.max.ms, and acks=all continues.
func TestReplicaLagSettingOnBrokers(t *testing.T) {
	withBrokerSettings(t, onEveryBroker("replica.lag.time.max.ms=4000"), func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 3, nil)
		led := slices.IndexFunc(c.partitionsOf(t, w.topic), func(p wire.MetadataResponsePartition) bool { return p.LeaderID == c.idOf(1) })
		c.net.cut(link{c.nodes[2].name, c.nodes[1].name})
		defer c.net.heal(link{c.nodes[2].name, c.nodes[1].name})
		began := time.Now() // Virtual time.
		must(t, w.produce(led))
		if took := time.Since(began); took < 2*time.Second || took > 10*time.Second {
			t.Errorf("acks=all was blocked for %v, want about 4 s", took)
		}
	})
}

// The controller enforces the session timeout, and replaces the replicas of a broker that stays down.
func TestFailureDetectionSettings(t *testing.T) {
	settings := []string{"broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500", "replica.replacement.delay.ms=5000"}
	inBothLayouts(t, settings, func(t *testing.T, c *Cluster) {
		w, failed := c.addPlainWriter(t, 1, nil), c.idOf(2)
		c.createTopic(t, "pairs", 3, 2)
		c.nodes[2].crash(powerCut, 0)
		if after := timeUntil(c, w, time.Minute, func(m *wire.MetadataResponse) bool { return len(m.Brokers) < 3 }); after > 4*time.Second {
			t.Errorf("the broker was fenced after %v, want 3 s", after)
		}
		time.Sleep(30 * time.Second)
		if n := countReplicasOn(c.partitionsOf(t, "pairs"), failed); n > 0 {
			t.Errorf("%d replicas are still on the failed broker", n)
		}
	})
}

func TestLeaderRebalanceSettingInBothLayouts(t *testing.T) {
	inBothLayouts(t, []string{"leader.imbalance.check.interval.seconds=10"}, func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 3, nil)
		must(t, c.nodes[2].stop())
		c.nodes[2].start(1)
		must(t, c.nodes[2].await(), c.Settle())
		time.Sleep(15 * time.Second)
		for _, p := range c.partitionsOf(t, w.topic) {
			if p.LeaderID != p.ReplicaNodes[0] {
				t.Errorf("partition %d is led by %d, not by its preferred replica", p.PartitionIndex, p.LeaderID)
			}
		}
	})
}

// Without controlled shutdown, a stopping broker does not wait for the controller to move leadership away.
func TestControlledShutdownSetting(t *testing.T) {
	for _, enabled := range []bool{true, false} {
		withBrokerSettings(t, onEveryBroker(fmt.Sprint("controlled.shutdown.enable=", enabled)), func(t *testing.T, c *Cluster) {
			c.addPlainWriter(t, 3, nil)
			logs := c.restartWith(t)
			n := c.nodes[2]
			c.net.cut(link{n.name, ""})
			defer c.net.heal(link{n.name, ""})
			time.Sleep(5 * time.Second)
			if must(t, n.stop()); (logs.count("controlled shutdown did not complete") > 0) != enabled {
				t.Errorf("controlled.shutdown.enable=%t has no effect", enabled)
			}
		})
	}
}

// Acknowledged records survive a power failure of all nodes with the default durability, and with Kafka's flush
// settings.
func TestFlushSettingsSurvivePowerFailure(t *testing.T) {
	for _, settings := range [][]string{{"durability=fsync"}, {"durability=os", "log.flush.interval.messages=1"}} {
		withBrokerSettings(t, onEveryBroker(settings...), func(t *testing.T, c *Cluster) {
			writers := []*writer{c.addPlainWriter(t, 1, nil), c.addPlainWriter(t, 1, map[string]string{"replication.mode": "chain"})}
			for range 5 {
				must(t, writers[0].produce(0), writers[1].produce(0))
			}
			for _, n := range c.nodes {
				n.crash(powerCut, 0)
			}
			must(t, c.startTogether(), c.Settle(), writers[0].readAll(0), writers[1].readAll(0))
		})
	}
}

// Size limits from the configuration file apply on every leader, and a cluster-wide default overrides them
// everywhere. A batch that is larger than replica.fetch.max.bytes is still replicated.
func TestMessageSizeSettingsOnBrokers(t *testing.T) {
	withBrokerSettings(t, onEveryBroker("message.max.bytes=70", "replica.fetch.max.bytes=10"), func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 3, nil)
		if got := w.produceOnce(t); got != wire.MessageTooLarge {
			t.Errorf("a batch above message.max.bytes: %v", got)
		}
		c.setClusterDefault(t, "message.max.bytes", "100000")
		time.Sleep(time.Second)
		must(t, w.produce(0), w.produce(1), w.produce(2), c.Settle())
	})
}

// Retention settings from the brokers' files delete old segments on every replica, and never too early.
func TestRetentionSettingsOnBrokers(t *testing.T) {
	withBrokerSettings(t, onEveryBroker("log.retention.ms=40000", "log.retention.check.interval.ms=1000", "log.segment.delete.delay.ms=0"), func(t *testing.T, c *Cluster) {
		w := c.addPlainWriter(t, 1, nil)
		must(t, w.produce(0))
		for _, want := range []bool{true, false} {
			time.Sleep(35 * time.Second)
			for _, n := range c.nodes[:3] {
				logs, err := n.logs()
				if must(t, err); strings.Contains(logs[w.topic+"-0"], w.parts[0].sent[0]) != want {
					t.Errorf("%s has the record: %t", n.name, !want)
				}
			}
		}
	})
}

// Every broker enforces SASL and ACLs, and so does the controller for forwarded requests.
func TestSecuritySettingsInBothLayouts(t *testing.T) {
	authorizer := []string{"authorizer.class.name=" + config.StandardAuthorizer, "super.users=User:ANONYMOUS;User:admin"}
	inBothLayouts(t, authorizer, func(t *testing.T, c *Cluster) {
		c.addPlainWriter(t, 1, nil)
		for _, n := range c.nodes[:3] {
			both := fmt.Sprintf("PLAINTEXT://%s,SASL_PLAINTEXT://%s:9094", n.address(), n.name)
			n.options = append(slices.Clone(n.options), "listeners="+both, "advertised.listeners="+both, "sasl.enabled.mechanisms=PLAIN",
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT",
				"listener.name.sasl_plaintext.plain.sasl.jaas.config=x required user_admin=inn user_olga=inn;")
		}
		c.restartWith(t)
		for _, n := range c.nodes[:3] {
			create := func(user string) error {
				r, err := peers.As[*wire.CreateTopicsResponse](c.requestOnce(n.name+":9094", conn.Options{SASL: plainAuth(user)}, createTopicRequest("by-"+n.name, 1)))
				if err != nil {
					return err
				}
				return errorOf(r.Topics[0].ErrorCode)
			}
			for _, x := range []struct {
				user string
				want error
			}{{"unknown", conn.ErrAuthentication}, {"olga", wire.TopicAuthorizationFailed}, {"admin", nil}} {
				if err := create(x.user); !errors.Is(err, x.want) {
					t.Errorf("%s creates a topic at %s: %v, want %v", x.user, n.name, err, x.want)
				}
			}
		}
	})
}
