//go:build integration

package passing

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// Idempotent producers keep several batches in flight while two of three disks fill up again and again.
func TestFullDisksDoubleNoRecord(t *testing.T) {
	t.Parallel()
	if !node.OwnMounts(t) {
		return
	}
	c := node.NewCluster(t)
	c.Bootstrap(3)
	var disks []string
	for id := 1; id <= 3; id++ {
		disks = append(disks, node.MountTmpfs(t, t.TempDir(), "200m"))
		c.Add(id, "log.dirs="+disks[id-1]+"/data")
	}
	c.Launch()
	c.AwaitHealthy(stepTimeout)
	for _, topic := range []string{"librdkafka", "java", "franz-go"} {
		c.Run("topic create --partitions 12", topic)
	}
	brokers := strings.Join(c.Seeds(), ",")
	java, err := kafka.Java(kafka.Tools, "org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", brokers, "--topic", "java", "--timeout", "0",
		"--message-send-max-retries", "1000000", "--request-timeout-ms", "30000", "--property", "parse.key=true", "--property", "key.separator=:")
	must(t, err)
	producers := map[string]numberProducer{
		"librdkafka": pipeTo(t, exec.Command(node.Tool(t, "kcat"), "-P", "-b", brokers, "-t", "librdkafka", "-K:", "-X", "enable.idempotence=true", "-X", "batch.num.messages=2")),
		"java":       pipeTo(t, java),
		"franz-go":   produceWith(t, newClient(t, c, kgo.DefaultProduceTopic("franz-go"))),
	}
	sent := 0
	produceFor := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(400 * time.Millisecond) {
			for range 100 { // A burst puts several batches of a partition in flight.
				for _, p := range producers {
					p.send(fmt.Sprintf("%0500d", sent))
				}
				sent++
			}
		}
	}
	for deadline := time.Now().Add(stepTimeout); len(countValues(t, c, "java")) == 0 && time.Now().Before(deadline); {
		produceFor(500 * time.Millisecond)
	}
	for round := range node.Rounds(t, 6) {
		fillers := []string{fillDisk(t, disks[round%3]), fillDisk(t, disks[(round+1)%3])}
		produceFor(2 * time.Second)
		must(t, errors.Join(os.Remove(fillers[0]), os.Remove(fillers[1])))
		produceFor(3 * time.Second)
	}
	for topic, p := range producers {
		must(t, p.flush())
		c.AwaitHealthy(stepTimeout)
		counts := countValues(t, c, topic)
		stored := len(counts)
		if maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 1 }); stored != sent || len(counts) > 0 {
			t.Errorf("%s: %d of %d records are stored, and %d of them more than once", topic, stored, sent, len(counts))
		}
		// A new epoch doubles records only if some are in flight to another broker, so it is the more sensitive sign.
		states, err := kadm.NewClient(newClient(t, c)).DescribeProducers(t.Context(), kadm.TopicsSet{topic: {0: {}}})
		must(t, err)
		if all := states.SortedProducers(); len(all) != 1 || all[0].ProducerEpoch != 0 {
			t.Errorf("%s has taken a new epoch: %+v", topic, all)
		}
	}
}

// numberProducer sends each number as the key and the value of a record.
type numberProducer struct {
	send  func(number string)
	flush func() error
}

func pipeTo(t *testing.T, cmd *exec.Cmd) numberProducer {
	in, err := cmd.StdinPipe()
	must(t, err)
	cmd.Stderr = os.Stderr
	must(t, cmd.Start()) // It ends with the test's PID namespace.
	return numberProducer{
		send:  func(number string) { fmt.Fprintf(in, "%s:%[1]s\n", number) },
		flush: func() error { return errors.Join(in.Close(), cmd.Wait()) },
	}
}

func produceWith(t *testing.T, client *kgo.Client) numberProducer {
	return numberProducer{
		send:  func(number string) { client.Produce(t.Context(), kgo.KeyStringRecord(number, number), nil) },
		flush: func() error { return client.Flush(t.Context()) },
	}
}

// fillDisk takes all free space of a file system, and returns the file that has it.
func fillDisk(t *testing.T, dir string) string {
	f, err := os.Create(filepath.Join(dir, "filler"))
	must(t, err)
	defer f.Close()
	for block := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	return f.Name()
}
