package simulation

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/objstore/faultystore"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

var fullSizeCatchUp = flag.Bool("full-size-catch-up", false, "run TestManyPartitionsAreDownloadedOnce with the default cache and 720 MiB of records")

// A consumer catches up on 120 partitions whose records do not fit the cache. It fetches as Kafka's Java client does by
// default: 1 MiB for each partition and 50 MiB in all, with the partitions that returned records last. It takes a while to
// process each response.
func TestManyPartitionsAreDownloadedOnce(t *testing.T) {
	//test:slow
	const partitions, batchBytes = 120, 100_000
	cacheBytes, batches, bytesPerSecond := 64<<20, 13, 1<<20
	if *fullSizeCatchUp {
		cacheBytes, batches = 256<<20, 63
	}
	withTiering(t, seeds.One(t), 1, []string{noBackups, fmt.Sprint("remote.storage.cache.bytes=", cacheBytes)}, func(c *tieredCluster) {
		t, n := c.t, c.nodes[0]
		w := c.addUnreplicatedTopic(partitions, "remote.storage.enable=true", "local.retention.bytes=1", "durability=os")
		b := record.NewBuilder(record.BuilderOptions{})
		must(t, b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, batchBytes)}))
		_, batch, err := b.Build(nil)
		must(t, err)
		for i := range partitions {
			for range batches {
				_, err := w.send(i, batch, nil)
				must(t, err)
			}
		}
		must(t, w.configure("local.retention.ms", "1"))
		time.Sleep(time.Minute)
		c.store.SetFaults(faultystore.Faults{Latency: 30 * time.Millisecond, Jitter: 30 * time.Millisecond})

		tiering := n.current.broker.Replicas().Tiering()
		before, consumed, cached := tiering.Status().Requests.GetBytes.Load(), 0, int64(0)
		order, next := make([]int32, partitions), make([]int64, partitions)
		for i := range order {
			order[i] = int32(i)
		}
		for began := time.Now(); len(order) > 0 && time.Since(began) < time.Hour; {
			q := wire.NewFetchRequest()
			q.MaxWaitMs, q.MinBytes, q.MaxBytes, q.SessionEpoch = 500, 1, 50<<20, -1
			topic := wire.Extend(&q.Topics)
			topic.TopicID = w.id
			for _, i := range order {
				p := wire.Extend(&topic.Partitions)
				p.Partition, p.FetchOffset, p.PartitionMaxBytes = i, next[i], 1<<20
			}
			resp, err := w.request(n.address(), q)
			must(t, err)
			size := 0
			for _, p := range resp.(*wire.FetchResponse).Responses[0].Partitions {
				if must(t, errorOf(p.ErrorCode)); len(p.Records) == 0 {
					continue
				}
				i := p.PartitionIndex
				next[i], size = next[i]+int64(len(p.Records)/len(batch)), size+len(p.Records)
				if order = slices.DeleteFunc(order, func(j int32) bool { return j == i }); next[i] < int64(batches) {
					order = append(order, i)
				}
			}
			time.Sleep(time.Duration(size) * time.Second / time.Duration(bytesPerSecond))
			consumed, cached = consumed+size, max(cached, tiering.Status().CacheBytes)
		}
		ratio := float64(tiering.Status().Requests.GetBytes.Load()-before) / float64(consumed)
		t.Logf("%d MiB consumed, %.2f times that downloaded, at most %d MiB cached", consumed>>20, ratio, cached>>20)
		if len(order) > 0 || ratio < 1 || ratio > 1.3 || cached > int64(cacheBytes/2) {
			t.Errorf("%d partitions are unfinished; want none, 1 to 1.3 times, and at most half of the cache setting", len(order))
		}
	})
}

// addUnreplicatedTopic is addTopic for a cluster of one node, without its default settings.
func (c *tieredCluster) addUnreplicatedTopic(partitions int, configs ...string) *writer {
	w := newWriter(c.net, len(c.writers), c.rng, c.seeds)
	c.writers, w.parts = append(c.writers, w), make([]stream, partitions)
	q := wire.NewCreateTopicsRequest()
	topic := wire.Extend(&q.Topics)
	q.TimeoutMs, topic.Name, topic.NumPartitions, topic.ReplicationFactor = 3000, w.topic, int32(partitions), 1
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, wire.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	r := request[*wire.CreateTopicsResponse](c.t, c.Cluster, 0, q).Topics[0]
	must(c.t, errorOf(r.ErrorCode))
	w.id = r.TopicID
	time.Sleep(5 * time.Second)
	return w
}

// listCountingStore counts the listings of partitions, and the objects in them.
type listCountingStore struct {
	objstore.Store
	requests, objects atomic.Int64
}

func (s *listCountingStore) List(ctx context.Context, prefix, after string) ([]objstore.Object, error) {
	page, err := s.Store.List(ctx, prefix, after)
	if strings.HasPrefix(prefix, "v1/") {
		s.requests.Add(1)
		s.objects.Add(int64(len(page)))
	}
	return page, err
}

// A partition with a long history gets a trickle of records, and uploads a segment every 20 minutes. Its followers wait for
// those uploads most of the time. The listings must depend neither on the history nor on that wait.
func TestListingsDoNotGrowWithTheHistory(t *testing.T) {
	//test:slow
	withTiering(t, seeds.One(t), 3, []string{noBackups}, func(c *tieredCluster) {
		t, store := c.t, &listCountingStore{Store: c.store}
		c.useStore(store)
		w := c.addTopic(1, "internal.segment.bytes=9000", "remote.upload.interval.ms=1200000")
		c.fill(w, 500)
		must(t, w.configure("internal.segment.bytes", "1000000"))
		time.Sleep(sweepTime)
		history, requests, objects := c.segmentsInStore(w), store.requests.Load(), store.objects.Load()
		for i := range 120 {
			if must(t, w.produce(0)); i%40 == 0 {
				for _, n := range without(c.nodes, c.leaderOf(t, w)) {
					must(t, n.logOf(t, w, 0).Roll())
				}
			}
			time.Sleep(30 * time.Second)
		}
		uploads, requests, objects := c.segmentsInStore(w)-history, store.requests.Load()-requests, store.objects.Load()-objects
		if t.Logf("%d uploads took %d listings of %d objects", uploads, requests, objects); uploads < 3 || requests > 18*int64(uploads) || objects >= int64(history) {
			t.Errorf("want at most 18 listings for each of at least 3 uploads, and fewer objects than the %d of the history", history)
		}

		if kept := scrapeAll(t, c.Cluster).sum("remote_listing_bytes", "") / 80; kept == 0 || kept > float64(history)*0.8 {
			t.Errorf("the leader keeps %v of %d segments in memory", kept, history)
		}

		// Retention finds the segments that the leader does not keep in memory, and counts their size.
		stored := c.leaderOf(t, w).logOf(t, w, 0).Remote().Summary.Bytes
		must(t, w.configure("retention.bytes", fmt.Sprint(stored/2)), w.configure("remote.upload.interval.ms", "1000"))
		time.Sleep(2 * time.Minute)
		r := c.leaderOf(t, w).logOf(t, w, 0).Remote()
		if r.Summary.Bytes < stored/2 || r.Summary.Bytes > stored/2+10_000 {
			t.Errorf("retention.bytes=%d has kept %d bytes", stored/2, r.Summary.Bytes)
		}
		w.parts[0].start, w.parts[0].deleted = int(r.Start), int(r.Start)
		c.checkStore(w)
	})
}
