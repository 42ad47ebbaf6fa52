//go:build images

package images

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

var healthCheck = []string{"/barnabas", "node", "ready"}

func forBothImages(t *testing.T, test func(*testing.T, image)) {
	t.Run("minimal", func(t *testing.T) { test(t, minimal) })
	t.Run("compatible", func(t *testing.T) { test(t, compatible) })
}

func TestHealthCheckAndSetupScripts(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	events := p.create(compatible, "events", readService(t, "events"))
	if events.succeeds("kafka-broker-api-versions", "--bootstrap-server", "localhost:9092") {
		t.Error("healthy without a broker")
	}
	setup := p.create(compatible, "setup", readService(t, "setup")).start() // It waits for the broker.
	events.start().sh(events.Healthcheck.Test)
	if setup.wait() != 0 || setup.start().wait() != 0 {
		t.Error("the setup failed")
	}
	wantText(t, events.sh(events.Healthcheck.Test), "orders\n")
	events.sh("kafka-broker-api-versions --bootstrap-server localhost:9092; cub kafka-ready -b events:19092 1 60; nc -z localhost 9092")
	if events.succeeds("cub", "kafka-ready", "-b", "events:19092", "2", "1") {
		t.Error("cub found two brokers")
	}
	roundTrip(t, "localhost:39092")
	if code := events.stop(syscall.SIGTERM); code != 0 {
		t.Error("exit code", code)
	}
}

func TestIdleConsoleConsumerCommitsItsStart(t *testing.T) {
	t.Parallel()
	s := service{Environment: map[string]string{"KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS": "0"}}
	c := newProject(t).create(compatible, "kafka", s).start().ready()
	const server = " --bootstrap-server localhost:9092"
	c.sh("echo before | kafka-console-producer --topic lines" + server)
	eventually(t, "a committed offset", func() bool {
		c.sh("kafka-console-consumer --topic lines --group idle --timeout-ms 1000" + server)
		return strings.Contains(c.sh("kafka-consumer-groups --describe --group idle"+server), "lines")
	})
	c.sh("echo between | kafka-console-producer --topic lines" + server)
	wantText(t, c.sh("kafka-console-consumer --topic lines --group idle --max-messages 1"+server), "between")
}

// Kafka's quickstart names the files in its configuration directory.
func TestConfigurationDirectory(t *testing.T) {
	t.Parallel()
	const server = " --bootstrap-server localhost:9092"
	newProject(t).create(compatible, "quickstart", service{}).sh(`
		cd /opt/kafka
		echo num.partitions=3 >>config/kraft/server.properties
		bin/kafka-storage.sh format --standalone -t "$(bin/kafka-storage.sh random-uuid)" -c config/server.properties
		bin/kafka-server-start.sh config/server.properties >/dev/null 2>&1 &
		trap "kill $!" EXIT
		bin/kafka-metadata-quorum.sh` + server + ` describe --status | grep LeaderId
		echo one | bin/kafka-console-producer.sh --topic lines --command-config config/producer.properties` + server + `
		bin/kafka-console-consumer.sh --topic lines --from-beginning --max-messages 1 --command-config config/consumer.properties` + server + `
		bin/kafka-get-offsets.sh --topic lines` + server + ` | grep lines:2:
		bin/kafka-log-dirs.sh --describe` + server + ` | grep lines-0`)
}

func TestToolsAndLicences(t *testing.T) {
	t.Parallel()
	newProject(t).create(compatible, "tools", service{}).sh(`
		for tool in {/usr,/opt/kafka,/opt/bitnami/kafka}/bin/kafka-*; do $tool --help | grep "^Barnabas's kafka-"; done
		for package in $(ls /var/lib/dpkg/status.d); do ls /usr/share/doc/$package/copyright; done
		ls /usr/share/common-licenses/GPL-3 /usr/share/doc/barnabas/LICENSE
		test "$(whoami | awk '{print $1}' | xargs)" = appuser`)
}

func TestVolumeKeepsDataWithAnyUser(t *testing.T) {
	t.Parallel()
	forBothImages(t, func(t *testing.T, i image) {
		for name, partition := range map[string]string{"no-variables": "first/kafka/data/kept-0", "settings-only": "second/kept-2"} {
			p, s := newProject(t), readService(t, name)
			s.User = "4711:4711"
			c := p.create(i, name, s).start().ready()
			c.run("/barnabas", "topic", "create", "kept")
			c.stop(syscall.SIGTERM)
			wantText(t, p.create(i, name, s).start().ready().run("/barnabas", "topic", "list"), "kept")
			_, err := os.Stat(filepath.Join(p.dir, partition))
			must(t, err)
		}
	})
}

func TestRecreatedContainerKeepsDataWithoutANamedVolume(t *testing.T) {
	t.Parallel()
	forBothImages(t, func(t *testing.T, i image) {
		p := newProject(t)
		c := p.create(i, "kafka", service{}).start().ready()
		c.run("/barnabas", "topic", "create", "kept")
		c.stop(syscall.SIGTERM)
		wantText(t, p.create(i, "kafka", service{}).start().ready().run("/barnabas", "topic", "list"), "kept")
	})
}

func TestLocalHealthCheckAndCreateTopics(t *testing.T) {
	t.Parallel()
	forBothImages(t, func(t *testing.T, i image) {
		s := readService(t, "events")
		s.User, s.Ports, s.Volumes = "1000", nil, append(s.Volumes, "other:/bitnami")
		s.Environment["KAFKA_CREATE_TOPICS"] = "wide:1:3,typo:x,state:4:1:compact"
		c := newProject(t).create(i, "events", s)
		for range 2 {
			if c.succeeds(healthCheck...) {
				t.Error("healthy without a broker")
			}
			c.start().ready().run(healthCheck...)
			wantText(t, c.run("/barnabas", "config", "describe", "topic", "state", "-b", "events:19092"), "compact")
			c.stop(syscall.SIGTERM)
			wantText(t, c.log(), "topic=wide", "entry=typo:x", "the volume /bitnami is not used")
		}
	})
}

func TestSecuredCluster(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	must(t, shell(`mkdir "$1"; cd "$1"
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=kafka -keyout kafka.keystore.key \
			-addext subjectAltName=DNS:kafka-1,DNS:kafka-2,DNS:kafka-3 -out kafka.keystore.pem
		cp kafka.keystore.pem kafka.truststore.pem; chmod a+r *`, p.dir+"/certs"))
	var nodes []*container
	for _, id := range []string{"1", "2", "3"} {
		s := readService(t, "secured")
		s.Environment["KAFKA_CFG_NODE_ID"], s.Environment["KAFKA_CREATE_TOPICS"] = id, "orders:3:3,from-"+id+":1:3"
		s.Environment["KAFKA_CFG_ADVERTISED_LISTENERS"] = "OUT://kafka-" + id + ":9095,IN://kafka-" + id + ":19092"
		nodes = append(nodes, p.create(compatible, "kafka-"+id, s))
	}
	const keystore = "/opt/bitnami/kafka/config/certs/kafka.keystore"
	healthCheck := slices.Concat(healthCheck, []string{"--cert", keystore + ".pem", "--key", keystore + ".key"})
	c := nodes[0].start()
	eventually(t, "a node without a quorum to be unhealthy", func() bool {
		out, err := c.try(healthCheck...)
		return err != nil && strings.Contains(out, "not ready")
	})
	nodes[1].start()
	nodes[2].start()
	eventually(t, "a healthy node", func() bool { return c.succeeds(healthCheck...) })
	const admin, olga = " --bootstrap-server kafka-1:19092", " --bootstrap-server SASL_SSL://kafka-1:9095 --command-config olga"
	eventually(t, "the topics", func() bool { return c.sh("kafka-topics --list"+admin) == "from-1\nfrom-2\nfrom-3\norders\n" })

	c.sh("kafka-acls --add --allow-principal User:olga --producer --consumer --topic orders --group app" + admin)
	c.sh("kafka-configs --alter --user olga --add-config 'SCRAM-SHA-512=[password=castle]'" + admin)
	must(t, os.WriteFile(c.root+"/home/appuser/olga", []byte(`security.protocol=SASL_SSL
		sasl.mechanism=SCRAM-SHA-512
		sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="olga" password="castle";
		ssl.truststore.location=/opt/bitnami/kafka/config/certs/kafka.truststore.pem`), 0o644))
	eventually(t, "the user on all nodes", func() bool {
		out, _ := c.try("sh", "-c", "kafka-broker-api-versions"+olga)
		return strings.Count(out, "-> (") == 3
	})
	c.sh("seq 100 | kafka-console-producer --topic orders" + olga)
	wantText(t, c.sh("kafka-console-consumer --topic orders --group app --from-beginning --max-messages 100"+olga), "total of 100 messages")
	wantText(t, c.sh("kafka-consumer-groups --describe --group app"+olga+` | awk '{n += $4} END {print "sum", n}'`), "sum 100\n")
	wantText(t, c.sh("! echo denied | kafka-console-producer --topic from-1"+olga), "TOPIC_AUTHORIZATION_FAILED")

	nodes[2].stop(syscall.SIGTERM)
	eventually(t, "under-replicated partitions", func() bool {
		out, _ := c.try("sh", "-c", "kafka-topics --describe --topic orders --under-replicated-partitions"+admin)
		return strings.Count(out, "Partition:") == 3
	})
	c.run(healthCheck...)
}

// BenchmarkStart measures the time from the start on an empty directory to the first acknowledged record. Kafka runs from its
// jars, and its time includes formatting, as in its images.
func BenchmarkStart(b *testing.B) {
	produce := func(address string) {
		client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation(), kgo.MetadataMinAge(10*time.Millisecond),
			kgo.UnknownTopicRetries(-1), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))
		must(b, err)
		defer client.Close()
		must(b, client.ProduceSync(b.Context(), &kgo.Record{Topic: "first"}).FirstErr())
	}
	var own, theirs time.Duration
	for b.Loop() {
		p, s := newProject(b), readService(b, "events")
		s.Ports = nil
		c := p.create(compatible, "events", s)
		c.Environment["KAFKA_ADVERTISED_LISTENERS"] = "IN://events:19092,OUT://" + c.ip + ":9092"
		began := time.Now()
		produce(c.start().ready().ip + ":9092")
		own += time.Since(began)
		c.stop(syscall.SIGKILL)

		began = time.Now()
		broker, err := kafka.Start(p.dir, 29092, kafka.Properties(p.dir, 29092, 29093))
		must(b, err)
		produce(broker.Addr)
		theirs += time.Since(began)
		must(b, broker.Kill())
	}
	b.ReportMetric(own.Seconds()/float64(b.N), "barnabas-s")
	b.ReportMetric(theirs.Seconds()/float64(b.N), "kafka-s")
	b.ReportMetric(theirs.Seconds()/own.Seconds(), "ratio")
}

func TestDefaultsOfTheOriginalImages(t *testing.T) {
	t.Parallel()
	c := newProject(t).create(compatible, "kafka", service{Environment: map[string]string{
		"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:9092",
		"KAFKA_LOG_DIRS":             "/opt/kafka/data,/var/log/kafka",
	}}).start().ready()
	c.sh("ls /opt/kafka/data/meta.properties /var/log/kafka/meta.properties")
	wantText(t, c.log(), "BARNABAS_HTTP_LISTEN")
}
