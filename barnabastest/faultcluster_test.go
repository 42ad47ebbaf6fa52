package barnabastest_test

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/barnabastest"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/sasl"
	"github.com/barnabas-log/barnabas/wire"
)

// steady keeps a busy machine from moving leaders.
const steady = "broker.session.timeout.ms=600000"

func must(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func dial(t testing.TB, c *barnabastest.FaultCluster, options ...barnabas.DialOption) *barnabas.Client {
	t.Helper()
	client, err := barnabas.Dial(t.Context(), strings.Join(c.Brokers(), ","), options...)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func write(t testing.TB, client *barnabas.Client, topic, value string) {
	t.Helper()
	must(t, client.Produce(t.Context(), barnabas.Record{Topic: topic, Value: []byte(value)}))
}

// expectValues compares the committed values of a topic with one partition.
func expectValues(t *testing.T, client *barnabas.Client, topic, want string) {
	t.Helper()
	write(t, client, topic, "end")
	var got []string
	for r, err := range client.Consume(t.Context(), topic, barnabas.FromOffset(0), barnabas.Committed()) {
		if must(t, err); string(r.Value) == "end" {
			break
		}
		got = append(got, string(r.Value))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("%s has %q, want %s", topic, got, want)
	}
}

// ping returns context.DeadlineExceeded for a silent node.
func ping(address string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	c := conn.New(address, conn.Options{})
	defer c.Close()
	_, err := c.Do(ctx, wire.NewMetadataRequest())
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

func TestStoppedAndKilledNodesRefuseConnectionsAndReturn(t *testing.T) {
	t.Parallel()
	c := barnabastest.StartCluster(t, 3)
	c.CreateTopic("t", 1)
	client := dial(t, c)
	for i, end := range []func(int){c.Kill, c.Stop, c.Kill} {
		node := c.MoveLeader("t", 0, i+1)
		end(node)
		if err := ping(c.Brokers()[i], time.Minute); err == nil || runtime.GOOS == "linux" && !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("node %d is down, but a request returns %v", node, err)
		}
		if c.Leader("t", 0) == node {
			t.Errorf("node %d still leads", node)
		}
		write(t, client, "t", fmt.Sprint(node))
		c.Restart(node)
		must(t, ping(c.Brokers()[i], time.Minute))
		c.Heal()
	}
	expectValues(t, client, "t", "1 2 3")
}

func TestPowerFailureOfAllNodes(t *testing.T) {
	t.Parallel()
	c := barnabastest.StartCluster(t, 3)
	c.CreateTopic("t", 1)
	client := dial(t, c)
	write(t, client, "t", "durable")
	for i, address := range c.Brokers() {
		c.PowerFail(i + 1)
		if err := ping(address, 20*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a node without power is not silent: %v", err)
		}
	}
	c.Restart(2) // It cannot finish its start alone.
	c.Heal()
	expectValues(t, client, "t", "durable")
}

func TestIsolationFromPeers(t *testing.T) {
	t.Parallel()
	c := barnabastest.StartCluster(t, 3)
	c.CreateTopic("t", 1, "min.insync.replicas=3")
	leader := c.MoveLeader("t", 0, 2)
	c.Isolate(leader, barnabastest.FromPeers)
	must(t, ping(c.Brokers()[leader-1], time.Minute))
	for codes := ""; codes != "NOT_ENOUGH_REPLICAS"; time.Sleep(10 * time.Millisecond) {
		if codes = errorsOf(send(t, connect(t, c, c.Leader("t", 0)), produceTo(t, -1, "t"))); codes == "" {
			t.Fatal("a write was acknowledged without the isolated replica")
		}
	}
	c.Heal()
	write(t, dial(t, c), "t", "healed")
}

func TestIsolationFromClients(t *testing.T) {
	t.Parallel()
	c := barnabastest.StartCluster(t, 3, steady) // If node 3 became the leader, the last write would never end.
	c.CreateTopic("t", 1, "min.insync.replicas=3")
	c.MoveLeader("t", 0, 1)
	client := dial(t, c)
	write(t, client, "t", "a")
	c.Isolate(3, barnabastest.FromClients)
	if err := ping(c.Brokers()[2], 20*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the node is not silent: %v", err)
	}
	write(t, client, "t", "b") // This needs the replica on node 3.
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	c := barnabastest.StartCluster(t, 1)
	c.CreateTopic("t", 1)
	client := dial(t, c)
	write(t, client, "t", "before")
	c.FillDisk(1)
	expectErrors(t, connect(t, c, 1), produceTo(t, -1, "t"), "KAFKA_STORAGE_ERROR")
	c.Heal()
	expectErrors(t, connect(t, c, 1), produceTo(t, -1, "t"), "")
	expectValues(t, client, "t", "before raw")
}

func TestMovesAndFencing(t *testing.T) {
	t.Parallel()
	c := barnabastest.StartCluster(t, 4, steady, "offsets.topic.num.partitions=3")
	c.CreateTopic("t", 1)
	for node := 1; node <= 4; node++ { // One of them has no replica yet.
		c.MoveLeader("t", 0, node)
		expectErrors(t, connect(t, c, node), produceTo(t, -1, "t"), "")
	}
	if c.MoveLeadersOff(4); c.Leader("t", 0) == 4 {
		t.Error("node 4 still leads")
	}
	client := dial(t, c)
	before, after := c.Coordinator("g"), c.MoveCoordinator("g", 0)
	if found, err := client.Admin().GroupCoordinator(t.Context(), "g"); err != nil || int(found.ID) != after || before == after {
		t.Errorf("the coordinator moved from %d to %d, and the client finds %v, %v", before, after, found, err)
	}
	zombie := client.Producer(produce.Options{TransactionalID: "x"})
	must(t, zombie.Begin(t.Context()))
	must(t, zombie.Produce(t.Context(), barnabas.Record{Topic: "t", Value: []byte("aborted")}))
	if c.TransactionCoordinator("x") == c.MoveTransactionCoordinator("x", 0) {
		t.Error("the transaction coordinator has not moved")
	}
	c.Fence("x")
	if err := zombie.Commit(t.Context()); !errors.Is(err, wire.ProducerFenced) {
		t.Errorf("the fenced producer's commit returns %v", err)
	}
	expectValues(t, client, "t", "raw raw raw raw")
}

func TestFaultsWithTLSAndSASL(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil) // It has a certificate for 127.0.0.1.
	server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	must(t, err)
	keystore := filepath.Join(t.TempDir(), "keystore.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	must(t, os.WriteFile(keystore, append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}), certificate...), 0o600))
	failures := failuresOf(t, func(t testing.TB) {
		c := barnabastest.StartCluster(t, 3, "listeners=SASL_SSL://127.0.0.1:0", "ssl.keystore.type=PEM", "ssl.keystore.location="+keystore,
			"sasl.enabled.mechanisms=PLAIN", "listener.name.sasl_ssl.plain.sasl.jaas.config="+
				`org.apache.kafka.common.security.plain.PlainLoginModule required user_olga="castle";`,
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:olga")
		c.CreateTopic("t", 1)
		trust := server.Client().Transport.(*http.Transport).TLSClientConfig
		client := dial(t, c, barnabas.TLS(trust), barnabas.SASL(sasl.Plain("olga", "castle")))
		c.Kill(c.MoveLeader("t", 0, 2))
		write(t, client, "t", "a")
		c.LoseResponse(barnabastest.Match{API: "Produce"})
	})
	if !strings.Contains(failures, "TLS hides the requests") {
		t.Errorf("a rule on a TLS listener: %q", failures)
	}
}

func TestPortsAreHeldUntilTheEnd(t *testing.T) {
	var address string
	other := barnabastest.Start(t).Address()
	isFree := func() bool {
		// A dialer binds without SO_REUSEADDR, so it conflicts with any socket on the port.
		local, _ := net.ResolveTCPAddr("tcp", address)
		c, err := (&net.Dialer{LocalAddr: local}).Dial("tcp", other)
		if err == nil {
			c.Close()
		}
		return err == nil
	}
	for range 3 { // Another process may take a port as soon as it is released.
		t.Run("cluster", func(t *testing.T) {
			c := barnabastest.StartCluster(t, 1, "http.listen=127.0.0.1:0")
			address = c.Brokers()[0]
			if c.Kill(1); isFree() {
				t.Error("the port of a killed node is free")
			}
			c.Restart(1)
			r, err := http.Get("http://" + c.HTTPAddresses()[0] + "/subjects")
			must(t, err)
			if r.Body.Close(); r.StatusCode != http.StatusOK {
				t.Errorf("the schema registry responds with %s", r.Status)
			}
		})
		if isFree() {
			return
		}
	}
	t.Error("the port is still in use")
}

// BenchmarkStartKillRecover starts three nodes, kills a leader, writes to the next one, and waits for full ISRs.
func BenchmarkStartKillRecover(b *testing.B) {
	for i, name := range []string{"controller", "other"} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				failures := failuresOf(b, func(t testing.TB) {
					c := barnabastest.StartCluster(t, 3, "log.level=error")
					c.CreateTopic("t", 1)
					c.MoveLeader("t", 0, i+1)
					client := dial(t, c)
					write(t, client, "t", "a")
					c.Kill(i + 1)
					write(t, client, "t", "b")
					c.Heal()
				})
				if failures != "" {
					b.Fatal(failures)
				}
			}
		})
	}
}
