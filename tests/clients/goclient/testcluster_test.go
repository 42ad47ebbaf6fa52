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
	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/wire"
)

// testCluster is a cluster that the client is tested against.
type testCluster struct {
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

func TestClientSuitePasses(t *testing.T) {
	t.Parallel()
	with := tools{startJava(t), buildConsumeTests(t)}
	f := func(name string, test func(*testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
	f("one node", func(t *testing.T) {
		n := node.Start(t, quick(unverified, "listeners=PLAINTEXT://"+node.FreeAddr(t))...)
		must(t, admin.New(dial(t, n.Addr)).Downgrade(testContext(t), map[string]int16{"transaction.version": 1}))
		runSuite(t, newTestCluster(t, n.Addr, n), with)
	})
	f("three nodes", func(t *testing.T) { runSuite(t, threeNodes(t), with) })
	f("versions of Redpanda", func(t *testing.T) { runSuite(t, likeRedpanda(t), with) })
	f("Kafka", func(t *testing.T) {
		key, roots := certificate(t)
		s, secure := secureKafka(t, key)
		t.Run("authentication", func(t *testing.T) { authentication(t, secure, s.addr, key, roots) })
		t.Run("rejected records", func(t *testing.T) { rejectedRecords(t, s, with.java) })
		runSuite(t, s, with)
	})
	if os.Getenv("BARNABAS_SLOW") != "" {
		t.Run("examples", func(t *testing.T) { examplesBesideOthers(t, threeKafkaNodes(t), with.java) })
		for _, old := range []kafka.ClassPath{kafka.Server21, kafka.Server28, kafka.Server39} {
			t.Run(string(old), func(t *testing.T) { runSuite(t, oldKafka(t, old), with) })
		}
	}
}

// runSuite runs the tests that must pass against every cluster.
func runSuite(t *testing.T, s *testCluster, with tools) {
	var all sync.WaitGroup
	f := func(name string, test func(*testing.T, *testCluster)) {
		all.Go(func() { t.Run(name, func(t *testing.T) { test(t, s) }) })
	}
	f("admin", administer)
	f("produce", produceAll)
	f("loop", consumeLoop)
	f("package consume", func(t *testing.T, s *testCluster) { consumeAll(t, s, with.consumeTests) })
	f("member killed", memberKilled)
	f("group of all", func(t *testing.T, s *testCluster) { mixedGroup(t, s, with.java) })
	f("interop", func(t *testing.T, s *testCluster) { interop(t, s, with.java) })
	all.Wait()
	t.Run("brokers killed", func(t *testing.T) { brokersKilled(t, s) })
}

func buildConsumeTests(t *testing.T) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "consume.test")
	cmd := exec.Command("go", "test", "-c", node.RankedTags(), "-vet", "off", "-ldflags", "-w", "-o", program, "./internal/test/client/consume")
	cmd.Dir = "../../.."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// consumeAll runs the consumer's own tests, except those that start their own brokers.
func consumeAll(t *testing.T, s *testCluster, program string) {
	skip := []string{"^Example", "^TestManyPartitions", "^TestShare", "^TestConsumerSurvivesBrokerFailure$", "^TestCommitFailsAfterPartitionsAreLost$"}
	if !s.supports(wire.ConsumerGroupHeartbeatKey, 1) {
		skip = append(skip, "./^consumer$")
	}
	if !s.supports(wire.JoinGroupKey, 5) {
		skip = append(skip, "^TestStaticMember$")
	}
	cmd := exec.CommandContext(t.Context(), program, "-test.parallel", "4", "-test.timeout", "10m", "-test.skip", strings.Join(skip, "|"))
	cmd.Env = append(os.Environ(), "BARNABAS_TEST_CLUSTER="+s.addr)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// newTestCluster has nodes with the ids 1, 2 and so on.
func newTestCluster(t *testing.T, addr string, nodes ...process) *testCluster {
	t.Helper()
	s := &testCluster{addr, map[model.NodeID]process{}, map[wire.Key]int16{}}
	for i, n := range nodes {
		s.nodes[model.NodeID(i+1)] = n
	}
	m := dial(t, addr)
	eventually.NoError(t, testTimeout, func() error {
		known, err := m.Nodes(testContext(t))
		return errorUnless(len(known) == len(nodes), "nodes: %v, %v", known, err)
	})
	r, err := cluster.Request[*wire.ApiVersionsResponse](testContext(t), m, wire.UpTo{Request: wire.NewApiVersionsRequest()})
	must(t, err)
	for _, api := range r.ApiKeys {
		s.newest[wire.Key(api.ApiKey)] = api.MaxVersion
	}
	return s
}

func (s *testCluster) supports(key wire.Key, version int16) bool {
	newest, ok := s.newest[key]
	return ok && version <= newest
}

// has is like supports, for a call that needs the version. If it is not supported, the call's error must say so.
func (s *testCluster) has(t *testing.T, key wire.Key, version int16, err error) bool {
	t.Helper()
	if s.supports(key, version) {
		return true
	}
	if !errors.Is(err, conn.ErrUnsupported) && !errors.Is(err, wire.UnsupportedVersion) && !errors.As(err, new(*wire.EncodeError)) {
		t.Errorf("without version %d of %s: %v", version, key, err)
	}
	return false
}

// create makes a topic, and waits until all nodes know of it.
func (s *testCluster) create(t *testing.T, topic admin.NewTopic) {
	t.Helper()
	m := dial(t, s.addr)
	defer m.Close()
	must(t, admin.New(m).CreateTopics(testContext(t), topic))
	q := wire.NewMetadataRequest()
	q.AllowAutoTopicCreation, q.Topics = false, []wire.MetadataRequestTopic{{Name: &topic.Name}}
	for id := range s.nodes {
		eventually.NoError(t, testTimeout, func() error {
			b, err := m.Node(testContext(t), id)
			if err != nil {
				return err
			}
			r, err := cluster.Request[*wire.MetadataResponse](testContext(t), b, q)
			if err != nil {
				return err
			}
			return cluster.ResponseError(r.Topics[0].ErrorCode, nil)
		})
	}
}

func threeNodes(t *testing.T) *testCluster {
	t.Helper()
	nodes := node.Cluster{Size: 3, OptionsOf: func(id int) []string {
		return quick(fmt.Sprint("node.id=", id), "listeners=PLAINTEXT://"+node.FreeAddr(t))
	}}.Start(t)
	s := newTestCluster(t, nodes[0].Addr, nodes[0], nodes[1], nodes[2])
	a := admin.New(dial(t, s.addr))
	eventually.NoError(t, testTimeout, func() error {
		q, err := a.Quorum(testContext(t))
		lags := func(v admin.QuorumNode) bool { return v.End != q.HighWatermark }
		return errorUnless(len(q.Voters) == 3 && !slices.ContainsFunc(q.Voters, lags), "quorum: %+v, %v", q, err)
	})
	return s
}

// kafkaProcess is a process of Apache Kafka.
type kafkaProcess struct {
	t      *testing.T
	start  func() (*kafka.Broker, error)
	broker *kafka.Broker // Nil while it does not run.
}

func startKafkaProcess(t *testing.T, start func() (*kafka.Broker, error)) *kafkaProcess {
	t.Helper()
	p := &kafkaProcess{t: t, start: start}
	t.Cleanup(p.Kill)
	p.Again()
	return p
}

func (p *kafkaProcess) Again() {
	b, err := p.start()
	must(p.t, err)
	p.broker = b
}

func (p *kafkaProcess) Kill() {
	if b := p.broker; b != nil {
		p.broker = nil
		must(p.t, b.Kill())
	}
}

func oldKafka(t *testing.T, release kafka.ClassPath) *testCluster {
	t.Helper()
	dir, port := t.TempDir(), node.FreePort(t)
	zooKeeper := startKafkaProcess(t, func() (*kafka.Broker, error) { return kafka.StartZooKeeper(t.TempDir(), node.FreePort(t)) })
	p := startKafkaProcess(t, func() (*kafka.Broker, error) {
		return kafka.StartOld(release, dir, port, zooKeeper.broker.Addr, quick()...)
	})
	return newTestCluster(t, p.broker.Addr, p)
}
