//go:build platforms

package docker

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

func TestDefaultsOfConfluentLocal(t *testing.T) {
	t.Parallel()
	newProject(t).create(compatible, "kafka", service{Ports: []string{"39093:9092"}, Environment: map[string]string{
		"KAFKA_ADVERTISED_LISTENERS":     "PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:39093",
		"KAFKA_LISTENERS":                "PLAINTEXT://kafka:29092,CONTROLLER://kafka:29093,PLAINTEXT_HOST://0.0.0.0:9092",
		"KAFKA_CONTROLLER_QUORUM_VOTERS": "1@kafka:29093",
	}}).start().ready()
	roundTrip(t, "localhost:39093")
}

func TestLogDirsInKafkasOwnDirectories(t *testing.T) {
	t.Parallel()
	forBothImages(t, func(t *testing.T, image string) {
		s := service{Environment: map[string]string{"KAFKA_LOG_DIRS": "/opt/kafka/data,/var/log/kafka"}}
		c := newProject(t).create(image, "kafka", s).start().ready()
		wantText(t, docker(t, "diff", c.id), "/opt/kafka/data/meta.properties", "/var/log/kafka/meta.properties")
	})
}

func TestStepsAndArgumentsOfTheStartScripts(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	shell(t, `echo mounted >"$1/client.properties"`, p.volume("config"))
	for _, command := range []string{
		"/etc/confluent/docker/run KAFKA_NODE_ID=7",
		"cd /etc/kafka/docker; . bash-config; . configureDefaults; . configure; KAFKA_NODE_ID=7; export KAFKA_NODE_ID; . launch",
		"/opt/bitnami/scripts/kafka/setup.sh; /run.sh --override node.id=7",
	} {
		s := service{Command: []string{"bash", "-ec", command}, Volumes: []string{"config:/mnt/shared/config:ro", "config:/bitnami/kafka/config:ro"}}
		p.create(compatible, "kafka", s).start().awaitLog("(node 7,").sh("cat /opt/{,bitnami/}kafka/config/client.properties")
	}
}

func TestInitScripts(t *testing.T) {
	t.Parallel()
	p := newProject(t)
	scripts := p.volume("scripts")
	shell(t, `cd "$1"; touch notes.txt; echo 'exit 3' >0.sh
		echo 'echo ran >>$KAFKA_VOLUME_DIR/runs' >1.sh
		echo 'kafka-topics.sh --create --topic orders --bootstrap-server localhost:9092 &' >2.sh; chmod +x 2.sh`, scripts)
	s := service{User: "1001", Volumes: []string{"scripts:/docker-entrypoint-initdb.d"}}
	wantText(t, p.create(compatible, "apache", s).start().ready().log(), "not running /docker-entrypoint-initdb.d/0.sh")

	s.Environment, s.Volumes = map[string]string{"KAFKA_CFG_NODE_ID": "0"}, append(s.Volumes, "data:/bitnami")
	c := p.create(compatible, "bitnami", s)
	if c.start().awaitLog("0.sh: exit status 3").wait() == 0 {
		t.Error("exit code 0")
	}
	shell(t, `rm "$1/0.sh"`, scripts)
	wantText(t, c.start().awaitLog("Created topic orders").log(), "not running /docker-entrypoint-initdb.d/notes.txt:")
	c.stop("TERM")
	if runs := c.start().ready().sh("cat /bitnami/kafka/runs"); strings.Count(runs, "ran") != 1 {
		t.Errorf("runs: %q", runs)
	}

	c.sh("rm /bitnami/kafka/.user_scripts_initialized") // A node that had no scripts so far has data, but not this file.
	c.stop("TERM")
	shell(t, `echo 'exit 3' >"$1/0.sh"`, scripts)
	wantText(t, c.start().ready().log(), "an initialization script failed")
}

func TestBrokerWaitsForZooKeeper(t *testing.T) {
	t.Parallel()
	c := adopt(t, docker(t, "run", "-d", "--network", "host", "--add-host", "zk:127.0.0.1", "-e", "KAFKA_ZOOKEEPER_CONNECT=zk",
		"-e", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:39095", compatible)).awaitLog("waiting for ZooKeeper")
	server, err := kafka.StartZooKeeper(t.TempDir(), 2181)
	must(t, err)
	defer func() { must(t, server.Kill()) }()
	wantText(t, c.ready().log(), "starting as a single-node cluster")
	roundTrip(t, "localhost:39095")
}
