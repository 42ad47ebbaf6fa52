package config

import (
	"fmt"
	"strings"
	"testing"
)

// The settings that locate other nodes, select the bootstrap peers, and set this node's role.
func TestPeerSettings(t *testing.T) {
	f := func(want string, options ...string) {
		t.Helper()
		b, _, err := Load(Sources{Options: options, MemoryBytes: 1 << 30})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%s %d %t", strings.Join(b.Cluster.Join, ","), b.Cluster.BootstrapExpect, b.Cluster.Observer)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", options, got, want)
		}
	}
	at := func(address string) []string {
		return []string{"listeners=PLAINTEXT://:9092,CONTROLLER://:9093", "controller.listener.names=CONTROLLER", "advertised.listeners=PLAINTEXT://" + address}
	}
	with := func(some []string, more ...string) []string { return append(some, more...) }
	three := "k1:9093,k2:9093,k3:9093"

	f(" 0 false")
	f("a:1,srv:b 0 false", "cluster.join=a:1", "cluster.discover=srv:b")
	f("must be srv:NAME", "cluster.discover=b")
	f("must be srv:NAME", "cluster.discover=srv:b:9092")

	f(" 0 false", with(at("k1:9092"), "controller.quorum.bootstrap.servers=localhost:9093")...)
	f("localhost:9094 0 false", with(at("k1:9092"), "controller.quorum.bootstrap.servers=localhost:9094")...)
	f("k2:9093,k3:9093 3 false", with(at("k1:9092"), "controller.quorum.bootstrap.servers="+three)...)
	f("k1:9093,k2:9093,k3:9093 0 false", with(at("k4:9092"), "controller.quorum.bootstrap.servers="+three)...)
	f("a:1,k2:9093,k3:9093 0 false", with(at("k1:9092"), "cluster.join=a:1", "controller.quorum.bootstrap.servers="+three)...)
	f("k2:9093,k3:9093 3 false", with(at("k1:9092"), "advertised.listeners=CONTROLLER://gateway:1", "controller.quorum.bootstrap.servers=gateway:1,k2:9093,k3:9093")...)
	f("must be HOST:PORT", "controller.quorum.bootstrap.servers=k1")

	f("k1:9093,k3:9093 3 false", "node.id=2", "controller.quorum.voters=1@k1:9093,2@k2:9093,3@k3:9093")
	f("k1:9093 0 false", "node.id=2", "controller.quorum.voters=1@k1:9093")
	f("must be ID@HOST:PORT", "controller.quorum.voters=k1:9093")

	key := "cluster.gossip.key=" + strings.Repeat("A", 43) + "="
	f(" 3 false", "cluster.gossip.listen=:7946", key, "cluster.bootstrap.expect=3")
	f(" 0 false", "cluster.gossip.listen=127.0.0.1:7946")
	f("non-loopback address requires a key", "cluster.gossip.listen=:7946")
	f("non-loopback address requires a key", "cluster.gossip.listen=10.0.0.1:7946")
	f("must be HOST:PORT", "cluster.gossip.listen=127.0.0.1:0")
	f("16, 24 or 32 bytes", "cluster.gossip.listen=:7946", "cluster.gossip.key=secret")
	f("also set cluster.gossip.listen", "cluster.gossip.join=a:1")
	f("must be 1 to 5", "cluster.join=a:1", "cluster.bootstrap.expect=6")
	f("a:1 2 false", "cluster.join=a:1", "cluster.bootstrap.expect=2")
	f(" 0 false", "cluster.gossip.listen=:7946", key+", "+strings.Repeat("B", 43)+"=")
	f("16, 24 or 32 bytes", "cluster.gossip.listen=:7946", key+",")
	f("also set cluster.gossip.listen", "cluster.gossip.advertise=k1:7946")
	f("at which other nodes reach", "cluster.gossip.listen=:7946", key, "cluster.gossip.advertise=0.0.0.0:7946")
	f("cannot also join one", "cluster.join=a:1", "cluster.bootstrap.expect=1")
	f("bootstraps a cluster must be a voter", "process.roles=broker", "cluster.join=a:1", "cluster.bootstrap.expect=3")

	f("k1:9093 0 true", "process.roles=broker", "controller.quorum.bootstrap.servers=k1:9093")
	f("a broker needs controllers", "process.roles=broker")
	f("include this node", "process.roles=broker", "node.id=2", "controller.quorum.voters=2@k1:9093")
}

// Kafka's controller.properties is accepted, and determines the listeners on which brokers are contacted.
func TestControllerOnly(t *testing.T) {
	f := func(want string, options ...string) {
		t.Helper()
		b, _, err := Load(Sources{Options: append(options, "process.roles=controller"), MemoryBytes: 1 << 30})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("%t %s %s %d", b.Cluster.ControllerOnly, b.QuorumListener().Name, b.Cluster.NodeListenerNames(), b.Cluster.BootstrapExpect)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", options, got, want)
		}
	}
	kafka := func(more ...string) []string {
		return append([]string{"node.id=2", "listeners=CONTROLLER://:9093", "controller.listener.names=CONTROLLER"}, more...)
	}
	f("true CONTROLLER [CONTROLLER PLAINTEXT] 0", kafka("controller.quorum.bootstrap.servers=localhost:9093")...)
	f("true CONTROLLER [CONTROLLER PLAINTEXT] 3", kafka("controller.quorum.voters=1@k1:9093,2@k2:9093,3@k3:9093")...)
	f("[CONTROLLER NODES]", kafka("inter.broker.listener.name=NODES", "listener.security.protocol.map=CONTROLLER:PLAINTEXT,NODES:PLAINTEXT")...)
	f("[CONTROLLER CONTROLLER]", kafka("inter.broker.listener.name=NODES", "listener.security.protocol.map=CONTROLLER:PLAINTEXT,NODES:SSL")...)
	f("true PLAINTEXT [PLAINTEXT] 0", "node.id=2", "cluster.join=a:1")
	f("remove PLAINTEXT", kafka("listeners=PLAINTEXT://:9092,CONTROLLER://:9093")...)
	f("set ssl.keystore.location", kafka("listener.security.protocol.map=CONTROLLER:SSL")...)
	f("stores no records", kafka("dafka.enable=true")...)
	f("set a unique node.id")
}

// A node with a dedicated inter-broker listener gets no warning.
func TestReachabilityWarning(t *testing.T) {
	f := func(warned bool, options ...string) {
		t.Helper()
		_, warnings := load(t, Sources{Options: append(options, "cluster.join=a:1")})
		if got := strings.Contains(strings.Join(warnings, " "), "only nodes on this machine"); got != warned {
			t.Errorf("%q: warned %t", options, got)
		}
	}
	f(false)
	f(true, "listeners=PLAINTEXT://:9092")
	f(false, "listeners=A://:9092,B://:9093", "listener.security.protocol.map=A:PLAINTEXT,B:PLAINTEXT", "inter.broker.listener.name=B")
	f(false, "listeners=PLAINTEXT://:9092,CONTROLLER://:9093", "controller.listener.names=CONTROLLER")
}
