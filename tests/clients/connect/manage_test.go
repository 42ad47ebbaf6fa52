//go:build integration

package connect_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/tests/harness/connect"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func writeFile(t *testing.T, dir, name, text string) string {
	t.Helper()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// startSecuredWorker starts a worker with HTTPS and basic authentication, and returns a clusters file for it.
func startSecuredWorker(t *testing.T, n *node.Node, dir string) (_ *connect.Worker, clustersFile string) {
	t.Helper()
	for _, args := range []string{
		"-genkeypair -alias worker -keyalg EC -dname CN=worker -ext san=ip:127.0.0.1", "-exportcert -alias worker -rfc -file worker.pem",
	} {
		keytool := exec.Command("keytool", strings.Fields(args+" -keystore worker.p12 -storepass changeit")...)
		keytool.Dir = dir
		if out, err := keytool.CombinedOutput(); err != nil {
			t.Fatalf("keytool: %v: %s", err, out)
		}
	}
	login := fmt.Sprintf("KafkaConnect { org.apache.kafka.connect.rest.basic.auth.extension.PropertyFileLoginModule required file=%q; };",
		writeFile(t, dir, "users", "ops=castle\n"))
	w := connect.StartWorker(t, connect.Options{
		Brokers: n.Addr, Group: "pipeline", JVM: []string{"-Djava.security.auth.login.config=" + writeFile(t, dir, "jaas.conf", login)},
		Properties: []string{
			"listeners=https://" + node.FreeAddr(t), "listeners.https.ssl.keystore.type=PKCS12", "listeners.https.ssl.keystore.password=changeit",
			"listeners.https.ssl.keystore.location=" + filepath.Join(dir, "worker.p12"), "listeners.https.ssl.key.password=changeit",
			"rest.extension.classes=org.apache.kafka.connect.rest.basic.auth.extension.BasicAuthSecurityRestExtension",
			"client.id=custom", "offset.flush.interval.ms=200", // With its own client id, only the member's metadata names the worker.
		},
	})
	entry := fmt.Sprintf("{brokers: [%s], connect: {url: %q, user: ops, password-env: WORKER_PASSWORD, ca: worker.pem}}", n.Addr, w.URL)
	return w, writeFile(t, dir, "clusters.yaml", fmt.Sprintf("clusters:\n  staging: &entry %s\n  prod: {<<: *entry, read-only: true}\n", entry))
}

func TestLifeOfAConnector(t *testing.T) {
	t.Parallel()
	dir, httpAddr := t.TempDir(), node.FreeAddr(t)
	n := node.Start(t, "num.partitions=1", "http.listen="+httpAddr)
	worker, clustersFile := startSecuredWorker(t, n, dir)
	plain := n.CLI()
	named := plain.WithEnv("BARNABAS_CLUSTERS="+clustersFile, "WORKER_PASSWORD=castle")
	managing := named.WithFlags("--cluster", "staging")
	await := func(cli node.CLI, line, want string) {
		t.Helper()
		eventually.Succeeds(t, time.Minute, line, func() error {
			if got, _ := cli.Try(line); !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
				return fmt.Errorf("got %s, want %s", got, want)
			}
			return nil
		})
	}
	fails := func(cli node.CLI, line, want string) {
		t.Helper()
		if got, err := cli.Try(line); err == nil || !strings.Contains(got, want) {
			t.Fatalf("%s: got %v: %s, want %s", line, err, got, want)
		}
	}

	const envelope = `{"schema":{"type":"string"},"payload":"tea"}` + "\n"
	plain.WithInput(envelope).Run("produce orders")
	copied := filepath.Join(dir, "orders.txt")
	sink := writeFile(t, dir, "sink.json", fmt.Sprintf(`{"name": "orders-sink-1", "config": {"connector.class": "FileStreamSink",
		"topics": "orders", "file": %q, "tasks.max": 1, "database.password": "opensesame"}}`, copied))
	fails(managing.WithEnv("WORKER_PASSWORD=guess"), "connect create "+sink, "needs a valid user and password")
	fails(named.WithFlags("--cluster", "prod"), "connect create "+sink, "read-only")
	fails(managing.WithInput(`{"name": "x", "connector.class": "Missing"}`), "connect create -", "Missing")
	await(managing, "connect plugins", "FileStreamSinkConnector sink")
	managing.Run("connect create " + sink)
	await(plain, "connect list", "orders-sink-1 sink RUNNING 1/1 0 "+strings.TrimPrefix(worker.URL, "https://"))

	// A record without a schema stops the task, and Connect still calls the connector RUNNING.
	plain.WithInput(`{"plain":"JSON"}` + "\n" + envelope).Run("produce orders")
	await(plain, "connect list", "orders-sink-1 sink FAILED 0/1 2")
	await(managing, "connect list", "orders-sink-1 sink FAILED 0/1 2")
	await(plain, "connect describe orders-sink-1", `Caused by: org.apache.kafka.connect.errors.DataException: JsonConverter with schemas.enable requires`)
	await(plain, "group describe connect-orders-sink-1", "The connector orders-sink-1 has failed in 1 of 1 task")
	if metrics := scrape(t, httpAddr); !strings.Contains(metrics, `barnabas_connect_failures{connector="orders-sink-1",group="pipeline"} 1`) {
		t.Errorf("the metrics lack the failure")
	}
	managing.Run("connect restart orders-sink-1 --only-failed")
	managing.Run("connect restart orders-sink-1 --task 0")

	fails(managing, "connect edit orders-sink-1 errors.tolerance=some", "errors.tolerance: Invalid value some")
	fails(managing, "connect edit orders-sink-1 database.hostname=other", "enter database.password again")
	shown := managing.Run("connect config orders-sink-1")
	if strings.Contains(shown, "opensesame") {
		t.Errorf("the password is shown: %s", shown)
	}
	managing.WithInput(shown).Run("connect edit orders-sink-1 --file - errors.tolerance=all")
	await(plain, "connect list", "orders-sink-1 sink RUNNING 1/1 0")
	if stored := plain.Run("consume pipeline-configs --from-beginning -e"); strings.Contains(stored, "(hidden)") {
		t.Errorf("the edit has lost the password: %s", stored)
	}

	managing.Run("connect pause orders-sink-1")
	await(plain, "connect list", "PAUSED 0/1")
	await(managing, "connect offsets orders-sink-1", `{"kafka_partition":0,"kafka_topic":"orders"} {"kafka_offset":3}`)
	fails(managing, "connect reset-offsets orders-sink-1", "stop it before")
	managing.Run("connect stop orders-sink-1")
	await(plain, "connect list", "STOPPED 0/0")
	await(managing, "connect reset-offsets orders-sink-1", "reset the offsets of connector")
	managing.Run("connect resume orders-sink-1")
	eventually.True(t, time.Minute, "the sink copies both records again", func() bool {
		text, _ := os.ReadFile(copied)
		return strings.Count(string(text), "tea") >= 4
	})
	await(plain, "history connector", `{"kafka_offset":3} -> (none)`)

	managing.Run("connect create --name other " + sink)
	await(plain, "connect list", "other sink RUNNING")
	managing.Run("connect delete other")
	await(plain, "connect describe other", "no connector other was found")

	// The last reports of a killed worker say RUNNING for ever.
	await(plain, "connect list", "orders-sink-1 sink RUNNING 1/1")
	worker.Kill()
	await(managing, "connect describe orders-sink-1", "0 UNKNOWN (last RUNNING)")
	await(managing, "connect list", "is not reachable")
}

func scrape(t *testing.T, address string) string {
	t.Helper()
	response, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
