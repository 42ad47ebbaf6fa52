//go:build integration

package packages

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// startAsImage runs the broker of the compatible image. An empty id leaves it to ZooKeeper.
func startAsImage(t *testing.T, dir, zooKeeper, id string, variables ...string) *process.Process {
	return start(t, &exec.Cmd{Path: node.Binary(t), Args: []string{"kafka-server-start", os.DevNull, "--override", "http.listen="}, Env: append([]string{
		"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:1",
		"KAFKA_LOG_DIRS=" + dir, "KAFKA_ZOOKEEPER_CONNECT=" + zooKeeper, "KAFKA_BROKER_ID=" + id,
	}, variables...)})
}

// awaitLog waits until one of the brokers has logged a text.
func awaitLog(t *testing.T, text string, brokers ...*process.Process) *process.Process {
	t.Helper()
	for end := time.Now().Add(3 * time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, b := range brokers {
			if strings.Contains(b.Log.String(), text) {
				return b
			}
		}
	}
	t.Fatalf("no %q in:\n%s", text, &brokers[0].Log)
	return nil
}

func expectRejected(t *testing.T, reason string, broker *process.Process) {
	t.Helper()
	if awaitLog(t, reason, broker).Wait() == nil || strings.Contains(broker.Log.String(), "is ready") {
		t.Errorf("the broker has started:\n%s", &broker.Log)
	}
}

func TestCompatibleImageWithZooKeeper(t *testing.T) {
	t.Parallel()
	server, err := kafka.StartZooKeeper(t.TempDir(), node.FreePort(t))
	must(t, err)
	t.Cleanup(func() { must(t, server.Kill()) })
	const ready = "is ready"
	for name, test := range map[string]func(t *testing.T, dir, zk string){
		"same-settings": func(t *testing.T, dir, zk string) {
			first := awaitLog(t, ready, startAsImage(t, dir, zk, ""))
			// On a busy machine the first may lose its session, and then it is the one that exits.
			awaitLog(t, "KAFKA_CONTROLLER_QUORUM_VOTERS", awaitLog(t, "another running broker", first, startAsImage(t, t.TempDir(), zk, "-1")))
		},
		"without-ids": func(t *testing.T, dir, zk string) {
			must(t, awaitLog(t, ready, startAsImage(t, dir, zk, "")).Stop(time.Minute))
			const elsewhere = "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:2"
			expectRejected(t, "the broker PLAINTEXT://localhost:1", startAsImage(t, t.TempDir(), zk, "", elsewhere))
			awaitLog(t, ready, startAsImage(t, dir, zk, "", elsewhere)) // The first may change its address.
		},
		"with-ids": func(t *testing.T, dir, zk string) {
			first := awaitLog(t, ready, startAsImage(t, dir, zk, "7"))
			expectRejected(t, "broker 7", startAsImage(t, t.TempDir(), zk, "8"))
			_ = first.Stop(time.Minute) // On a busy machine it may have lost its session, and exited.
			expectRejected(t, "broker 7", startAsImage(t, t.TempDir(), zk, "8"))
		},
		"old-data": func(t *testing.T, dir, zk string) {
			must(t, os.WriteFile(dir+"/meta.properties", []byte("version=0\nbroker.id=1\n"), 0o600))
			expectRejected(t, "written by Kafka in ZooKeeper mode", startAsImage(t, dir, zk, ""))
		},
		"killed": func(t *testing.T, dir, zk string) {
			must(t, awaitLog(t, ready, startAsImage(t, dir, zk, "1")).Kill())
			awaitLog(t, ready, startAsImage(t, dir, zk, "1"))
		},
		"beside-kafka": func(t *testing.T, dir, zk string) {
			running := awaitLog(t, ready, startAsImage(t, dir, zk, "2"))
			other, err := kafka.StartOld(kafka.Server39, t.TempDir(), node.FreePort(t), zk, "zookeeper.connection.timeout.ms=120000")
			must(t, err)
			defer func() { must(t, other.Kill()) }()
			if awaitLog(t, "Apache Kafka broker 1", running).Wait() == nil {
				t.Error("exit code 0")
			}
			expectRejected(t, "Apache Kafka broker 1", startAsImage(t, dir, zk, "2"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, t.TempDir(), server.Addr+"/chroot/"+name)
		})
	}
}
