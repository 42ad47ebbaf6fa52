//go:build integration

package kafkatools

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

var classes = map[string]string{
	"kafka-acls":                "org.apache.kafka.tools.AclCommand",
	"kafka-broker-api-versions": "org.apache.kafka.tools.BrokerApiVersionsCommand",
	"kafka-cluster":             "org.apache.kafka.tools.ClusterTool",
	"kafka-configs":             "org.apache.kafka.tools.ConfigCommand",
	"kafka-console-consumer":    "org.apache.kafka.tools.consumer.ConsoleConsumer",
	"kafka-console-producer":    "org.apache.kafka.tools.ConsoleProducer",
	"kafka-consumer-groups":     "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-get-offsets":         "org.apache.kafka.tools.GetOffsetShell",
	"kafka-log-dirs":            "org.apache.kafka.tools.LogDirsCommand",
	"kafka-metadata-quorum":     "org.apache.kafka.tools.MetadataQuorumCommand",
	"kafka-storage":             "kafka.tools.StorageTool",
	"kafka-topics":              "org.apache.kafka.tools.TopicCommand",
}

// javaTools returns a runner for Kafka's own tools.
func javaTools(t *testing.T) runner {
	server, err := kafka.Jars(kafka.Server)
	must(t, err)
	tools, err := kafka.Jars(kafka.ServerTools)
	must(t, err)
	compiled := t.TempDir()
	path := server + "/*:" + tools + "/*:" + compiled
	javac := exec.Command("javac", "-Xlint:all,-path", "-Werror", "-proc:none", "-cp", path, "-d", compiled, "java/RunTools.java")
	javac.Stderr = t.Output()
	must(t, javac.Run())
	java := exec.Command("java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=OFF", "-cp", path, "RunTools")
	commands, err := java.StdinPipe()
	must(t, err)
	out, err := java.StdoutPipe()
	must(t, err)
	must(t, java.Start())
	t.Cleanup(func() {
		must(t, commands.Close())
		must(t, java.Wait())
	})
	results := bufio.NewReader(out)
	return func(stdin string, args []string) result {
		var words []string
		for _, word := range append([]string{classes[args[0]], stdin}, args[1:]...) {
			words = append(words, hex.EncodeToString([]byte(word)))
		}
		fmt.Fprintln(commands, strings.Join(words, ","))
		line, err := results.ReadString('\n')
		must(t, err)
		fields := strings.Split(strings.TrimSpace(line), ",")
		code, err := strconv.Atoi(fields[0])
		must(t, err)
		stdout, err := hex.DecodeString(fields[1])
		must(t, err)
		stderr, err := hex.DecodeString(fields[2])
		must(t, err)
		return result{code, string(stdout), string(stderr)}
	}
}
