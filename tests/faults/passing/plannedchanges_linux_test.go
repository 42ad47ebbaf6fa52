//go:build integration

package passing

import (
	"cmp"
	"context"
	"maps"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/IBM/sarama"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// saramaLoad sends numbers with Sarama's defaults: no idempotence, and three retries that are 100 ms apart. The returned
// function ends the load, and checks that the application saw no error and that each number is stored once.
func saramaLoad(t *testing.T, c *node.Cluster, topic string, acks sarama.RequiredAcks) (finish func()) {
	settings := sarama.NewConfig()
	settings.Producer.RequiredAcks = acks
	producer, err := sarama.NewAsyncProducer(c.Seeds(), settings)
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	sent, failures := 0, map[string]int{}
	running.Go(func() {
		for e := range producer.Errors() {
			failures[e.Err.Error()]++
		}
	})
	running.Go(func() {
		defer producer.AsyncClose()
		for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			producer.Input() <- &sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder(strconv.Itoa(sent))}
			sent++
		}
	})
	return func() {
		t.Helper()
		stop()
		running.Wait()
		counts := countValues(t, c, topic)
		for deadline := time.Now().Add(10 * time.Second); len(counts) < sent && time.Now().Before(deadline); { // The last ones may not be committed yet.
			counts = countValues(t, c, topic)
		}
		stored := len(counts)
		if maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 1 }); stored != sent || len(counts) > 0 || len(failures) > 0 {
			t.Errorf("%s: %d of %d records are stored, and %d of them more than once; errors: %v", topic, stored, sent, len(counts), failures)
		}
	}
}

// BARNABAS_PARTITIONS sets the size of the two topics.
func TestPlannedChangesGoUnnoticed(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	c := node.NewCluster(t, "cluster.balancer=off")
	c.Bootstrap(3)
	for id := 1; id <= 3; id++ {
		c.Add(id, "log.dirs="+node.MountTmpfs(t, t.TempDir(), "1g")+"/data")
	}
	c.Launch()
	c.AwaitHealthy(stepTimeout)
	for topic, acks := range map[string]sarama.RequiredAcks{"acks-1": sarama.WaitForLocal, "acks-all": sarama.WaitForAll} {
		c.Run("topic create", topic, "--partitions", cmp.Or(os.Getenv("BARNABAS_PARTITIONS"), "30"))
		countValues(t, c, topic) // It waits until every partition has its leader.
		defer saramaLoad(t, c, topic, acks)()
	}
	for _, id := range []string{"1", "2", "3"} {
		time.Sleep(time.Second)
		c.Run("cluster demote", id)
		time.Sleep(2 * time.Second)
		c.Run("cluster demote --end", id)
		c.AwaitHealthy(stepTimeout)
		c.Run("partition elect")
	}
}
