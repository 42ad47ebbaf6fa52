//go:build integration

package mixed

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// The commands plan and move replicas in a cluster that has only Kafka nodes. BARNABAS_SLOW adds a third node, and so
// replication.
func TestRebalanceAndDrainKafka(t *testing.T) {
	count := 2
	if os.Getenv("BARNABAS_SLOW") != "" {
		count = 3
	}
	ports := node.FreePorts(t, count+1)
	var seeds []string
	for i := range count {
		dir := t.TempDir()
		settings := []string{fmt.Sprint("node.id=", i+1)}
		if i > 0 {
			settings = append(settings, "process.roles=broker", fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d", ports[i]))
		}
		seeds = append(seeds, startKafka(t, dir, ports[i], kafka.Properties(dir, ports[i], ports[count], settings...)).Addr)
	}
	awaitNodes(t, seeds, count)
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	run := func(input, line string) string {
		t.Helper()
		out, err := node.NewCLI(t, seeds[0]).WithInput(input).Try(line)
		if err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		return out
	}
	await := func(when string, isDone func(replicas, leaders []int) bool) {
		t.Helper()
		for end := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
			m, err := kadm.NewClient(client).Metadata(t.Context(), "letters")
			replicas, leaders := make([]int, count), make([]int, count)
			m.Topics.EachPartition(func(p kadm.PartitionDetail) {
				for _, id := range p.Replicas {
					if replicas[id-1]++; id == p.Leader {
						leaders[id-1]++
					}
				}
			})
			if isDone(replicas, leaders) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%s: replicas %v, leaders %v, %v", when, replicas, leaders, err)
			}
		}
	}
	const partitions, records = 6, 3000
	isEven := func(replicas, leaders []int) bool {
		return slices.Min(replicas) == slices.Max(replicas) && slices.Min(leaders) == partitions/count
	}
	run("", fmt.Sprintf("topic create letters -p %d -r %d", partitions, count-1))
	await("at first", isEven)
	var lines strings.Builder
	for i := range records {
		fmt.Fprintf(&lines, "%0100d\n", i)
	}
	run(lines.String(), "produce letters")

	t.Log(run("", "cluster drain 2 --throttle 10MB"))
	await("after the drain", func(replicas, _ []int) bool { return replicas[1] == 0 && replicas[0] == partitions })
	t.Log(run("", "cluster rebalance --yes --throttle 10MB"))
	await("after the rebalance", isEven)
	t.Log(run("", "cluster health --wait 2m"))

	if got := strings.Count(run("", "consume letters --from-beginning -o :end"), "\n"); got != records {
		t.Errorf("%d of %d records are left", got, records)
	}
	for _, line := range []string{"config describe topic letters", "config describe broker --default"} {
		for end := time.Now().Add(time.Minute); strings.Contains(run("", line), "throttled"); time.Sleep(100 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("a throttle is left:\n%s", run("", line))
			}
		}
	}
}
