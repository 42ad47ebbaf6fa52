//go:build integration

package goclient

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/tests/kafka"
	"github.com/barnabas-log/barnabas/tests/node"
	"github.com/barnabas-log/barnabas/wire"
)

// testCluster is a cluster that the client is tested against.
type site struct {
	addr   string
	nodes  map[model.NodeID]process
	newest map[wire.Key]int16 // The highest supported version of each API.
}

// process is a broker that can be killed, as kill -9 does, and started again.
type process interface {
	Kill()
	Again()
}

// quick returns settings that shorten waits, followed by further ones.
func quick(further ...string) []string {
	return append([]string{
		"auto.create.topics.enable=true", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		"group.initial.rebalance.delay.ms=0", "group.consumer.assignment.interval.ms=0",
		"group.consumer.heartbeat.interval.ms=200", "group.consumer.min.heartbeat.interval.ms=200", "group.consumer.min.session.timeout.ms=6000",
	}, further...)
}

// unverified disables partition verification, as before Kafka 3.6. With transaction version 1, correctness then
// depends on the client.
const unverified = "transaction.partition.verification.enable=false"

// tools are shared by all test clusters.
type tools struct {
	java         *java
	consumeTests string
}

func TestBehaviour(t *testing.T) {
	t.Parallel()
	with := tools{startJava(t), buildConsumeTests(t)}
	f := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
	f("one node", func(t *testing.T) {
		n := node.Start(t, quick(unverified, "listeners=PLAINTEXT://"+freeAddress(t))...)
		must(t, admin.New(dial(t, n.Addr)).Downgrade(enough(t), map[string]int16{"transaction.version": 1}))
		behave(t, newSite(t, n.Addr, n), with)
	})
	f("three nodes", func(t *testing.T) { behave(t, threeNodes(t), with) })
	f("versions of Redpanda", func(t *testing.T) { behave(t, likeRedpanda(t), with) })
	f("Kafka", func(t *testing.T) {
		key, roots := certificate(t)
		s, secure := secureKafka(t, key)
		t.Run("authentication", func(t *testing.T) { authentication(t, secure, s.addr, key, roots) })
		behave(t, s, with)
	})
	if os.Getenv("BARNABAS_SLOW") != "" {
		for _, old := range []kafka.ClassPath{kafka.Server21, kafka.Server28, kafka.Server39} {
			t.Run(string(old), func(t *testing.T) { behave(t, oldKafka(t, old), with) })
		}
	}
}

// runSuite runs the tests that must pass against every cluster.
func behave(t *testing.T, s *site, with tools) {
	var all sync.WaitGroup
	f := func(name string, test func(*testing.T, *site)) {
		all.Go(func() { t.Run(name, func(t *testing.T) { test(t, s) }) })
	}
	f("admin", administer)
	f("produce", produceAll)
	f("loop", consumeLoop)
	f("package consume", func(t *testing.T, s *site) { consumeAll(t, s, with.consumeTests) })
	f("member killed", memberKilled)
	f("group of all", func(t *testing.T, s *site) { groupOfAll(t, s, with.java) })
	f("interop", func(t *testing.T, s *site) { interop(t, s, with.java) })
	all.Wait()
	t.Run("brokers killed", func(t *testing.T) { brokersKilled(t, s) })
}

func buildConsumeTests(t *testing.T) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "consume.test")
	cmd := exec.Command("go", "test", "-c", "-tags", "ranked", "-vet", "off", "-ldflags", "-w", "-o", program, "./internal/test/client/consume")
	cmd.Dir = "../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// consumeAll runs the consumer's own tests, except those that start their own brokers.
func consumeAll(t *testing.T, s *site, program string) {
	skip := []string{"^Example", "^TestManyPartitions", "^TestConsumerSurvivesBrokerFailure$", "^TestCommitFailsAfterPartitionsAreLost$"}
	if !s.speaks(wire.ConsumerGroupHeartbeatKey, 1) {
		skip = append(skip, "./^consumer$")
	}
	if !s.speaks(wire.JoinGroupKey, 5) {
		skip = append(skip, "^TestStaticMember$")
	}
	cmd := exec.CommandContext(t.Context(), program, "-test.parallel", "4", "-test.timeout", "10m", "-test.skip", strings.Join(skip, "|"))
	cmd.Env = append(os.Environ(), "BARNABAS_TEST_CLUSTER="+s.addr)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// newSite has nodes with the ids 1, 2 and so on.
func newSite(t *testing.T, addr string, nodes ...process) *site {
	t.Helper()
	s := &site{addr, map[model.NodeID]process{}, map[wire.Key]int16{}}
	for i, n := range nodes {
		s.nodes[model.NodeID(i+1)] = n
	}
	m := dial(t, addr)
	soon(t, func() error {
		known, err := m.Nodes(enough(t))
		return unless(len(known) == len(nodes), "nodes: %v, %v", known, err)
	})
	r, err := cluster.Ask[*wire.ApiVersionsResponse](enough(t), m, wire.UpTo{Request: wire.NewApiVersionsRequest()})
	must(t, err)
	for _, api := range r.ApiKeys {
		s.newest[wire.Key(api.ApiKey)] = api.MaxVersion
	}
	return s
}

func (s *site) speaks(key wire.Key, version int16) bool {
	newest, ok := s.newest[key]
	return ok && version <= newest
}

// has is like supports, for a call that needs the version. If it is not supported, the call's error must say so.
func (s *site) has(t *testing.T, key wire.Key, version int16, err error) bool {
	t.Helper()
	if s.speaks(key, version) {
		return true
	}
	if !errors.Is(err, conn.ErrUnsupported) && !errors.Is(err, wire.UnsupportedVersion) && !errors.As(err, new(*wire.EncodeError)) {
		t.Errorf("without version %d of %s: %v", version, key, err)
	}
	return false
}

// create makes a topic, and waits until all nodes know of it.
func (s *site) create(t *testing.T, topic admin.NewTopic) {
	t.Helper()
	m := dial(t, s.addr)
	defer m.Close()
	must(t, admin.New(m).CreateTopics(enough(t), topic))
	q := wire.NewMetadataRequest()
	q.AllowAutoTopicCreation, q.Topics = false, []wire.MetadataRequestTopic{{Name: &topic.Name}}
	for id := range s.nodes {
		soon(t, func() error {
			b, err := m.Node(enough(t), id)
			if err != nil {
				return err
			}
			r, err := cluster.Ask[*wire.MetadataResponse](enough(t), b, q)
			if err != nil {
				return err
			}
			return cluster.Refusal(r.Topics[0].ErrorCode, nil)
		})
	}
}

func threeNodes(t *testing.T) *site {
	t.Helper()
	var nodes []process
	var join []string
	first := freeAddress(t)
	for i, addr := range []string{first, freeAddress(t), freeAddress(t)} {
		nodes = append(nodes, node.Start(t, slices.Concat(quick(fmt.Sprint("node.id=", i+1), "listeners=PLAINTEXT://"+addr), join)...))
		join = []string{"cluster.join=" + first}
	}
	s := newSite(t, first, nodes...)
	a := admin.New(dial(t, s.addr))
	soon(t, func() error {
		q, err := a.Quorum(enough(t))
		return unless(len(q.Voters) == 3, "quorum: %+v, %v", q, err)
	})
	return s
}

// peer is a process of Apache Kafka.
type peer struct {
	t      *testing.T
	start  func() (*kafka.Broker, error)
	broker *kafka.Broker // Nil while it does not run.
}

func startPeer(t *testing.T, start func() (*kafka.Broker, error)) *peer {
	t.Helper()
	p := &peer{t: t, start: start}
	t.Cleanup(p.Kill)
	p.Again()
	return p
}

func (p *peer) Again() {
	b, err := p.start()
	must(p.t, err)
	p.broker = b
}

func (p *peer) Kill() {
	if b := p.broker; b != nil {
		p.broker = nil
		must(p.t, b.Kill())
	}
}

func oldKafka(t *testing.T, release kafka.ClassPath) *site {
	t.Helper()
	dir, port := t.TempDir(), freePort(t)
	keeper := startPeer(t, func() (*kafka.Broker, error) { return kafka.StartZooKeeper(t.TempDir(), freePort(t)) })
	p := startPeer(t, func() (*kafka.Broker, error) {
		return kafka.StartOld(release, dir, port, keeper.broker.Addr, quick()...)
	})
	return newSite(t, p.broker.Addr, p)
}
