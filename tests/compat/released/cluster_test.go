//go:build integration

package released

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// replicatedLoad is a load on three nodes. Its clients and commands bootstrap from node 1.
type replicatedLoad struct {
	*load
	*node.Cluster
}

// openCluster starts three nodes on new ports and waits until all replicas are in sync.
func openCluster(t *testing.T, dir string, more ...string) *replicatedLoad {
	return openClusterWith(t, "", dir, more...)
}

// openClusterWith is like openCluster, but the nodes run the given binary.
func openClusterWith(t *testing.T, program, dir string, more ...string) *replicatedLoad {
	c := launch(t, nodesIn(t, program, dir, more...))
	c.AwaitHealthy(time.Minute)
	return c
}

// nodesIn returns three nodes whose data directories are DIR/1 to DIR/3, without starting them.
func nodesIn(t *testing.T, program, dir string, more ...string) *node.Cluster {
	nodes := node.NewCluster(t, slices.Concat(settings(dir), []string{
		"min.insync.replicas=2", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
	}, more)...)
	nodes.Program = program
	nodes.Bootstrap(3)
	for id := 1; id <= 3; id++ {
		nodes.Add(id, "log.dirs="+filepath.Join(dir, fmt.Sprint(id)))
	}
	return nodes
}

func launch(t *testing.T, nodes *node.Cluster) *replicatedLoad {
	nodes.Launch()
	nodes.CLI = nodes.Node(1).CLI()
	return &replicatedLoad{connect(t, nodes.Node(1)), nodes}
}

// fillCluster leaves a secured cluster with users, ACLs and a chain, as a power cut would: the records of topic "journaled"
// are only in the journals.
func fillCluster(t *testing.T, dir string) {
	c := openCluster(t, dir)
	c.barnabas("cluster", "secure")
	c.barnabas("acl", "allow", "olga", "read", "topic", "letters*", "--group", "castle*")
	c.barnabas("chain", "create", "tail", "--nodes", "3,1,2", "--from", "t", "--to", "u")
	_, err := c.adm.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "olga", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "example"}})
	c.ok(err)
	c.records()
	c.transactions()
	var at kadm.Offsets
	at.AddOffset("letters", 1, 17, -1)
	c.ok(c.adm.CommitAllOffsets(t.Context(), "keeper", at))

	c.topic("journaled", journaledPartitions)
	c.journaled(dir)
	c.AwaitHealthy(time.Minute)
	c.Kill()
	c.dropLastBatches(dir)
}

// journaledPartitions is enough partitions for a node to sync its journal instead of each log.
const journaledPartitions = 24

// journaled writes rounds of one batch to each partition of topic "journaled". A node uses its journal only if several
// appends coincide, so the rounds go on after the fifth until the last one is in the journal of node 1.
func (c *replicatedLoad) journaled(dir string) {
	for round := range 1000 {
		var records []*kgo.Record
		for p := range int32(journaledPartitions) {
			records = append(records, &kgo.Record{Topic: "journaled", Partition: p, Value: fmt.Appendf(nil, "round %d", round)})
		}
		c.ok(c.kgo.ProduceSync(c.t.Context(), records...).FirstErr())
		if round >= 4 && bytes.Contains(readJournal(filepath.Join(dir, "1")), records[0].Value) {
			return
		}
	}
}

// readJournal returns the content of all journal files of a data directory.
func readJournal(dir string) (content []byte) {
	files, _ := filepath.Glob(filepath.Join(dir, "barnabas-journal-*"))
	for _, file := range files {
		b, _ := os.ReadFile(file) // A running node may have removed the file.
		content = append(content, b...)
	}
	return content
}

// dropLastBatches removes the last batch from each segment of topic "journaled" if the node's journal holds that batch.
func (c *replicatedLoad) dropLastBatches(dir string) {
	segments, err := filepath.Glob(filepath.Join(dir, "*", "journaled-*", "*.log"))
	c.ok(err)
	dropped := 0
	for _, segment := range segments {
		batches, err := os.ReadFile(segment)
		c.ok(err)
		journal := readJournal(filepath.Join(segment, "..", ".."))
		if keep := lastBatch(batches); keep > 0 && bytes.Contains(journal, batches[keep:]) {
			c.ok(os.Truncate(segment, int64(keep)))
			dropped++
		}
	}
	if dropped == 0 {
		c.t.Fatal("no batch went through a journal")
	}
}

// lastBatch returns the position of a segment's last batch.
func lastBatch(segment []byte) (position int) {
	const lengthAt, prefix = 8, 12 // The length follows the base offset, and counts the bytes after itself.
	for next := 0; next+prefix <= len(segment); next += prefix + int(binary.BigEndian.Uint32(segment[next+lengthAt:])) {
		position = next
	}
	return position
}

func describeCluster(t *testing.T, dir string) string {
	c := openCluster(t, dir, "log.cleaner.enable=false")
	var out strings.Builder
	// ce34421 stored min.insync.replicas=1 whatever the configuration said. The expected text has the repaired value.
	out.WriteString(c.show())
	users, err := c.adm.DescribeUserSCRAMs(t.Context())
	c.ok(err)
	for _, u := range users.Sorted() {
		fmt.Fprintf(&out, "user %s %v\n", u.User, u.CredInfos)
	}
	out.WriteString(c.barnabas("acl", "list", "--json"))
	out.WriteString(c.barnabas("cluster", "key", "--data-dir", filepath.Join(dir, "2")))
	return out.String()
}
