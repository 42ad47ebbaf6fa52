//go:build integration

package passing

import (
	"cmp"
	"context"
	"maps"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// stepTimeout is enough for any step on a busy machine.
const stepTimeout = 2 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newClient(t *testing.T, c *node.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Seeds()...), kgo.MetadataMinAge(100 * time.Millisecond)}, options...)...)
	must(t, err)
	t.Cleanup(client.Close)
	return client
}

// countValues reads a topic with read_committed up to its high watermarks, and returns how often each value is stored.
func countValues(t *testing.T, c *node.Cluster, topic string) map[string]int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), stepTimeout)
	defer cancel()
	client := newClient(t, c, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond))
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	for ; cmp.Or(err, ends.Error()) != nil && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		ends, err = kadm.NewClient(client).ListEndOffsets(ctx, topic)
	}
	must(t, cmp.Or(err, ends.Error()))
	counts, unread := map[string]int{}, ends[topic]
	maps.DeleteFunc(unread, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(unread) > 0 {
		must(t, ctx.Err())
		for r := range client.PollFetches(ctx).RecordsAll() {
			if !r.Attrs.IsControl() {
				counts[string(r.Value)]++
			}
			if r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
	}
	return counts
}
