//go:build integration

// Package kafkatools compares the binary, run under the names of Kafka's tools, with transcripts of Kafka 4.4's tools on a
// Kafka 4.4 broker. "make record-kafka" records the transcripts again.
//
// In a transcript, "$" starts a command. "<" is a line of the next command's input, and "%" has options for that command:
// "unordered" sorts output that Kafka prints in hash order, "only REGEXP" selects lines, "without REGEXP" removes text
// that differs between brokers, "stderr" also compares the standard error, and "member GROUP TOPIC" starts a consumer.
// "|" is standard output, "!" standard error, and "=" the exit code.
package kafkatools

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

var record = flag.Bool("record", false, "record the transcripts with Apache Kafka and its tools")

func TestMain(m *testing.M) { node.Main(m) }

type result struct {
	code           int
	stdout, stderr string
}

// runner runs the tool that args[0] names.
type runner func(stdin string, args []string) result

func TestToolsMatchKafkas(t *testing.T) {
	s := &session{t: t, dir: t.TempDir()}
	if *record {
		t.Setenv("BARNABAS_TEST_PEER", "kafka")
		s.run = javaTools(t)
	} else {
		s.run = ownTools(t)
	}
	s.address = node.Start(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
		"num.partitions=2", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0").Addr
	must(t, os.WriteFile(s.dir+"/server.properties", []byte(kafka.Properties(s.dir, 9092, 9093)), 0o600))
	must(t, os.WriteFile(s.dir+"/client.properties", []byte("group.id=from-file\nauto.offset.reset=earliest\n"), 0o600))
	for _, name := range []string{"topics", "records", "groups", "configs", "acls", "cluster", "inspect"} { // Each builds on the earlier ones.
		file := "testdata/" + name + ".txt"
		want, err := os.ReadFile(file)
		must(t, err)
		if got := s.replay(string(want)); *record {
			must(t, os.WriteFile(file, []byte(got), 0o644))
		} else if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
			t.Errorf("%s (-Kafka +Barnabas):\n%s", file, diff)
		}
	}
}

func ownTools(t *testing.T) runner {
	binary := node.Binary(t)
	return func(stdin string, args []string) result {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		var stdout, stderr strings.Builder
		cmd := exec.CommandContext(ctx, binary)
		cmd.Args, cmd.Stdin, cmd.Stdout, cmd.Stderr = args, strings.NewReader(stdin), &stdout, &stderr
		if err := cmd.Run(); cmd.ProcessState == nil {
			t.Fatal(err)
		}
		return result{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
	}
}

type session struct {
	t            *testing.T
	run          runner
	address, dir string
}

// replay runs the commands of a transcript and returns the new transcript.
func (s *session) replay(transcript string) string {
	var out strings.Builder
	stdin, options := "", map[string]string{}
	for line := range strings.Lines(transcript) {
		if strings.Contains("|!=", line[:1]) {
			continue
		}
		out.WriteString(line)
		switch line[0] {
		case '<':
			stdin += strings.TrimPrefix(line[1:], " ")
		case '%':
			name, value, _ := strings.Cut(strings.TrimSpace(line[1:]), " ")
			options[name] = value
		case '$':
			out.WriteString(s.step(line[1:], stdin, options))
			stdin, options = "", map[string]string{}
		}
	}
	return out.String()
}

func (s *session) step(command, stdin string, options map[string]string) string {
	if group, topic, ok := strings.Cut(options["member"], " "); ok {
		s.startMember(group, topic)
	}
	r := s.run(stdin, strings.Fields(strings.NewReplacer("$B", "--bootstrap-server "+s.address, "$DIR", s.dir).Replace(command)))
	if *record {
		time.Sleep(100 * time.Millisecond) // Kafka's broker learns of a change after the controller has responded.
	}
	if r.code != 0 && r.stdout+r.stderr == "" && !*record {
		s.t.Errorf("%s failed without a message", command)
	}
	lines := s.normalize("|", regexp.MustCompile(options["without"]).ReplaceAllString(r.stdout, ""))
	if _, ok := options["stderr"]; ok {
		lines = append(lines, s.normalize("!", r.stderr)...)
	}
	only := regexp.MustCompile(options["only"])
	lines = slices.DeleteFunc(lines, func(line string) bool { return !only.MatchString(line) })
	if _, ok := options["unordered"]; ok {
		for i := range lines { // kafka-acls indents the first entry of a list more.
			lines[i] = strings.Replace(lines[i], "|  \t", "| \t", 1)
		}
		slices.Sort(lines)
	}
	return fmt.Sprintf("%s= %d\n", strings.Join(lines, ""), r.code)
}

var (
	stackTrace = regexp.MustCompile(`(?m)^(\tat |\t\.\.\. |Caused by: |java\.\S+Exception).*\n+`)
	randomID   = regexp.MustCompile(`(?m)(^|Id: |ID: )[\w-]{22}(\t|$)`)
	memberID   = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}`)
	// Kafka's broker returns a user's mechanisms in hash order.
	mechanisms = regexp.MustCompile(`(SCRAM-SHA-512=\S+), (SCRAM-SHA-256=\S+)`)
	// These are the documented differences of kafka-storage.
	storageWords = regexp.MustCompile(` with metadata.version [\d.]+-IV\d|.* (\S+ is already formatted).*`)
	timestamp    = regexp.MustCompile(`Time:\d{13}`)
)

// normalize removes what differs between runs, and returns the lines with a prefix.
func (s *session) normalize(prefix, text string) (lines []string) {
	_, port, _ := strings.Cut(s.address, ":")
	text = strings.ReplaceAll(stackTrace.ReplaceAllString(text, ""), filepath.Clean(s.dir), "$DIR")
	text = timestamp.ReplaceAllString(memberID.ReplaceAllString(randomID.ReplaceAllString(text, "${1}ID$2"), "UUID"), "Time:MS")
	text = storageWords.ReplaceAllString(mechanisms.ReplaceAllString(text, "$2, $1"), "$1")
	text = regexp.MustCompile(`(127\.0\.0\.1[: ]+)`+port).ReplaceAllString(text, "${1}PORT")
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimRight(prefix+" "+line, " \n")+"\n")
	}
	return lines
}

func (s *session) startMember(group, topic string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.address), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	must(s.t, err)
	s.t.Cleanup(client.Close)
	must(s.t, client.PollRecords(s.t.Context(), 1).Err())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
