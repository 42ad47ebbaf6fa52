package incident_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/kafkatools"
)

// The expected output, exit codes and waits are those of Kafka 4.4.0's tools, on a cluster of Kafka 4.4.0 in the same states.

// runTool runs one of Kafka's scripts.
func (s *site) runTool(command string) outcome {
	args := strings.Fields(command)
	if !strings.Contains(command, "--bootstrap-server") {
		args = append(args, "--bootstrap-server", s.Brokers()[0])
	}
	var stdout, stderr syncedText
	began := time.Now()
	code, _ := kafkatools.Execute(connect.WithDialer(s.t.Context(), s.Dial), args, strings.NewReader(""), &stdout, &stderr)
	return outcome{t: s.t, command: command, code: code, took: time.Since(began), stdout: stdout.String(), stderr: stderr.String()}
}

// wantWait checks how long a command has taken in virtual time, to within two seconds.
func (o outcome) wantWait(want time.Duration) outcome {
	o.t.Helper()
	if (o.took - want).Abs() > 2*time.Second {
		o.t.Errorf("%s took %s, want %s", o.command, o.took, want)
	}
	return o
}

const groupCommandFailed = "Error: Executing consumer group command failed due to "

func TestKafkasToolsWithAnOfflinePartition(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.kill()
		const header = "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID"
		billing := []string{
			"", header, "billing audit 0 10 100 90 - - -", "billing audit 1 10 100 90 - - -", "billing audit 2 10 - - - - -",
			"billing orders 0 10 100 90 - - -", "billing orders 1 10 100 90 - - -", "billing orders 2 10 100 90 - - -",
		}
		shipping := []string{"", header, "shipping orders 0 40 100 60 - - -", "shipping orders 1 40 100 60 - - -", "shipping orders 2 40 100 60 - - -"}
		s.runTool("kafka-consumer-groups --describe --group billing").wantCode(0).wantWait(0).wantLines(billing...)
		s.runTool("kafka-consumer-groups --describe --all-groups").wantCode(0).wantWait(0).wantLines(slices.Concat(billing, shipping)...)

		const reset = "kafka-consumer-groups --reset-offsets --group billing --to-latest --execute "
		for _, selection := range []string{"--all-topics", "--topic audit", "--topic audit:1,2"} {
			s.runTool(reset+selection).wantCode(0).wantWait(0).wantLines("", groupCommandFailed+`The partitions "audit-2" have no leader`)
		}
		s.runTool(reset+"--topic audit:1").wantCode(0).wantLines("", "GROUP TOPIC PARTITION NEW-OFFSET", "billing audit 1 100")

		const skipped = "Skip getting offsets for topic-partition audit-2 due to error: org.apache.kafka.common.errors.TimeoutException: " + auditIsOffline
		s.runTool("kafka-get-offsets --topic audit").wantCode(0).wantWait(time.Minute).wantLines("audit:0:100", "audit:1:100").wantErrors(skipped)
		s.runTool("kafka-get-offsets --topic audit --partitions 2").wantCode(0).wantLines().wantErrors(skipped)

		s.runTool("kafka-topics --describe --unavailable-partitions").wantCode(0).wantInOutput("Topic: audit Partition: 2 Leader: none Replicas: 3 ")
		s.runTool("kafka-log-dirs --describe").wantCode(0).wantInOutput("Received log directory information from brokers 1,2\n")
		s.runTool("kafka-log-dirs --describe --broker-list 1,3").wantCode(1).wantLines()
		s.runTool("kafka-configs --describe --broker 3").wantCode(0).wantLines("The broker '3' doesn't exist and doesn't have dynamic config.")
	})
}

func TestKafkasToolsWithASilentNode(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		healthy, hidden := s.groupAt(1), s.groupAt(faultyNode)
		s.silence()

		const failure = groupCommandFailed + "org.apache.kafka.common.errors.TimeoutException: node 3 does not respond (timed out)"
		for _, action := range []string{"--list", "--describe --all-groups", "--describe --group " + healthy, "--describe --state --group " + healthy + " --group " + hidden} {
			s.runTool("kafka-consumer-groups "+action).wantCode(0).wantWait(30*time.Second).wantLines("", failure)
		}
		s.runTool("kafka-get-offsets --topic audit").wantCode(0).wantLines("audit:0:100", "audit:1:100").wantOnlyFaultyNodesNamed()
		s.runTool("kafka-log-dirs --describe").wantCode(1).wantWait(time.Minute).wantLines("Querying brokers for log directories information")
		s.runTool("kafka-broker-api-versions").wantCode(0).wantInOutput("(id: 2 rack: null isFenced: false) -> (", "(id: 3 rack: null isFenced: false) -> ERROR")
	})
}

func TestKafkasToolsWithAnOfflineCoordinator(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		healthy, hidden := s.groupAt(1), s.groupAt(faultyNode)
		s.kill()

		s.runTool("kafka-consumer-groups --list").wantCode(0).wantWait(0).wantErrors().wantInOutput(healthy)
		described := s.runTool("kafka-consumer-groups --describe --group " + healthy + " --group " + hidden).wantCode(0).wantWait(30 * time.Second).
			wantInOutput(groupCommandFailed + "org.apache.kafka.common.errors.TimeoutException: ")
		if strings.Contains(described.stdout, "LAG") {
			t.Errorf("want only the error, got:\n%s", described.stdout)
		}
	}, unreplicatedCoordinators()...)
}

func TestKafkasToolsWithoutAQuorum(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.loseQuorum()
		s.runTool("kafka-topics --list").wantCode(0).wantWait(0).wantLines("__consumer_offsets", "audit", "orders")
		s.runTool("kafka-topics --describe --topic audit").wantCode(1).wantWait(time.Minute).wantInOutput("Error while executing topic command : ")
		s.runTool("kafka-metadata-quorum describe --status").wantCode(1).wantLines()
		s.runTool("kafka-consumer-groups --list").wantCode(0).wantWait(30 * time.Second).wantInOutput(groupCommandFailed)
	})
}

func TestKafkasToolsPassOverAFrozenBootstrapAddress(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.freeze()
		frozenFirst := strings.Replace(s.frozenFirst(), "-b", "--bootstrap-server", 1)
		for _, command := range []string{"kafka-topics --describe", "kafka-consumer-groups --describe --all-groups", "kafka-cluster list-endpoints"} {
			s.runTool(command + frozenFirst).wantCode(0).wantWait(3 * time.Second).wantLines(linesOf(s.runTool(command).stdout)...)
		}
	})
}
