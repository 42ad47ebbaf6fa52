//go:build images

package images

import (
	"strings"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

func TestZooKeeper(t *testing.T) {
	t.Parallel()
	broker := func(t *testing.T, connect, id string) *container {
		s := readService(t, "with-zookeeper")
		s.Environment["KAFKA_ZOOKEEPER_CONNECT"], s.Environment["KAFKA_BROKER_ID"] = connect, id
		return newProject(t).create(compatible, "events", s).start()
	}
	wantRejected := func(c *container, other string) {
		c.t.Helper()
		if c.wait() == 0 || strings.Contains(c.log(), "is ready") {
			c.t.Error("a second broker started")
		}
		wantText(c.t, c.log(), other, "KAFKA_CONTROLLER_QUORUM_VOTERS")
	}
	server, err := kafka.StartZooKeeper(t.TempDir(), 2181)
	must(t, err)
	t.Cleanup(func() { must(t, server.Kill()) })
	early := broker(t, "zk:2181", "").awaitLog("waiting for ZooKeeper")
	forward(t, gateway+":2181", server.Addr)
	wantText(t, early.ready().log(), "starting as a single-node cluster")

	for name, test := range map[string]func(*testing.T){
		"one broker": func(t *testing.T) { roundTrip(t, forward(t, "127.0.0.1:9092", early.ip+":9092")) },
		"with the same settings": func(t *testing.T) {
			// On a busy machine the first may lose its session, and then it is the one that exits.
			first, second := broker(t, "zk:2181/same", "").ready(), broker(t, "zk:2181/same", "-1")
			eventually(t, "one of them to exit", func() bool { return first.hasExited() || second.hasExited() })
			wantText(t, first.log()+second.log(), "another running broker", "KAFKA_CONTROLLER_QUORUM_VOTERS")
		},
		"without ids, even while the first is down": func(t *testing.T) {
			first := broker(t, "zk:2181/without/ids", "").ready()
			first.stop(syscall.SIGTERM)
			first.Environment["KAFKA_ADVERTISED_LISTENERS"] = "PLAINTEXT://localhost:9094"
			wantRejected(newProject(t).create(compatible, "second", first.service).start(), "the broker PLAINTEXT://localhost:9092")
			first.start().ready() // It may change its address.
		},
		"with ids, even while the first is down": func(t *testing.T) {
			first := broker(t, "zk:2181/with/ids", "7").ready()
			wantRejected(broker(t, "zk:2181/with/ids", "8"), "broker 7")
			first.stop(syscall.SIGTERM)
			wantRejected(broker(t, "zk:2181/with/ids", "8"), "broker 7")
		},
		"data of ZooKeeper mode": func(t *testing.T) {
			c := newProject(t).create(compatible, "events", readService(t, "with-zookeeper"))
			c.Environment["KAFKA_ZOOKEEPER_CONNECT"] += "/old"
			c.sh(`printf 'version=0\nbroker.id=1\n' >/var/lib/kafka/data/meta.properties`)
			if c.start().awaitLog("written by Kafka in ZooKeeper mode").wait() == 0 {
				t.Error("exit code 0")
			}
		},
		"restart after a kill": func(t *testing.T) {
			c := broker(t, "zk/killed", "1").ready()
			c.stop(syscall.SIGKILL)
			c.start().ready()
		},
		"beside Apache Kafka": func(t *testing.T) {
			running := broker(t, "zk:2181/mixed", "2").ready()
			other, err := kafka.StartOld(kafka.Server39, t.TempDir(), 19092, server.Addr+"/mixed", "zookeeper.connection.timeout.ms=120000")
			must(t, err)
			defer func() { must(t, other.Kill()) }()
			if running.awaitLog("Apache Kafka broker 1").wait() == 0 {
				t.Error("exit code 0")
			}
			wantRejected(running.start(), "Apache Kafka broker 1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t)
		})
	}
}
