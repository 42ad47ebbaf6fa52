package simulation

import (
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// dirsOf counts the replicas of a topic in each log directory of the node with that address.
func (w *writer) dirsOf(t *testing.T, at string) map[string]int {
	t.Helper()
	q := wire.NewDescribeLogDirsRequest()
	q.Topics = nil
	resp, err := w.request(at, q)
	must(t, err)
	counts := map[string]int{}
	for _, dir := range resp.(*wire.DescribeLogDirsResponse).Results {
		for _, topic := range dir.Topics {
			if topic.Name == w.topic {
				counts[dir.LogDir] += len(topic.Partitions)
			}
		}
	}
	return counts
}

// Every broker, not only the controller, spreads a new topic over its log directories and creates
// a replica in the directory that AlterReplicaLogDirs named beforehand.
func TestPlacementInLogDirs(t *testing.T) {
	withTopic(t, "isr", []string{"log.dirs=/data,/second"}, func(t *testing.T, c *Cluster, w *writer) {
		spread := w.createAssigned(t, c.seeds[0], "spread", 3)
		must(t, c.Settle())
		q := wire.NewAlterReplicaLogDirsRequest()
		for path, partitions := range map[string][]int32{"/data": {0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, "/second": {10, 11}} {
			dir := wire.Extend(&q.Dirs)
			dir.Path = path
			topic := wire.Extend(&dir.Topics)
			topic.Name, topic.Partitions = "preferred", partitions
		}
		for _, at := range c.seeds {
			if got := spread.dirsOf(t, at); got["/data"] != 6 || got["/second"] != 6 {
				t.Errorf("%s has placed the replicas in %v, want six in each directory", at, got)
			}
			_, err := w.request(at, q)
			must(t, err)
		}
		preferred := w.createAssigned(t, c.seeds[0], "preferred", 3)
		must(t, c.Settle())
		for _, at := range c.seeds {
			if got := preferred.dirsOf(t, at); got["/data"] != 10 || got["/second"] != 2 {
				t.Errorf("%s has placed the replicas in %v, want ten in /data and two in /second", at, got)
			}
		}
	})
}
