package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// heavyWork takes as much of the volumes as it gets.
type heavyWork struct {
	bytes float64
	// aftermath is how long the live load goes on after the work.
	aftermath time.Duration
	// prepare creates the topic while the volumes are not throttled, and returns what is measured.
	prepare func(c *cloudBench, topic, config string, bytes float64) (run func() error, err error)
}

// Each takes about 15 stretched seconds.
var (
	backfill      = &heavyWork{1e9, 0, prepareBackfill}
	bulkProduce   = &heavyWork{3.5e8, 0, prepareBulk}
	wideProduce   = &heavyWork{wideLoad.bytes, 0, prepareWide}
	rebuild       = &heavyWork{3.5e8, 0, prepareRebuild}
	coldCompacted = &heavyWork{3e8, 0, prepareCompaction}
	// With Linux's default settings, the kernel writes these records within the aftermath.
	unsyncedProduce = &heavyWork{3.5e8, 45 * time.Second, prepareUnsynced}
)

// backlogLoad fills a topic with one partition for each node.
func backlogLoad(bytes float64) produceLoad {
	return produceLoad{partitions: clusterSize, batch: 256 << 10, connections: clusterSize, bytes: bytes}
}

func (c *cloudBench) createBacklog(topic, config string, replicas int, bytes float64) error {
	if err := c.createTopic(topic, clusterSize, replicas, config); err != nil {
		return err
	}
	if _, err := backlogLoad(bytes).run(c.addr(), topic); err != nil {
		return err
	}
	return c.evict(topic)
}

// evict drops a topic from the page cache, with other processes because this one must not use the volumes.
func (c *cloudBench) evict(topic string) error {
	err := c.syncVolumes()
	for _, v := range c.volumes {
		_, findErr := tool("find", v.dir, "-ignore_readdir_race", "-path", "*/"+topic+"-*/*.log", "-exec", "dd", "if={}", "iflag=nocache", "count=0", "status=none", ";")
		err = errors.Join(err, findErr)
	}
	return err
}

// prepareBackfill has one replica, because only the leaders read.
func prepareBackfill(c *cloudBench, topic, config string, bytes float64) (func() error, error) {
	return func() error {
		r, err := benchRow("consume", "-b", c.addr(), "--topic", topic, "--bytes", scaledBytes(bytes), "--connections", strconv.Itoa(clusterSize))
		if read := r.MBps * r.Seconds * 1e6; err == nil && read < 0.95*bytes**scale {
			err = fmt.Errorf("the consumer stopped after %.0f bytes", read)
		}
		return err
	}, c.createBacklog(topic, config, 1, bytes)
}

func prepareBulk(c *cloudBench, topic, config string, bytes float64) (func() error, error) {
	return func() error {
		_, err := backlogLoad(bytes).run(c.addr(), topic)
		return err
	}, c.createTopic(topic, clusterSize, clusterSize, config)
}

func prepareWide(c *cloudBench, topic, config string, _ float64) (func() error, error) {
	return func() error {
		_, err := wideLoad.run(c.addr(), topic)
		return err
	}, c.createTopic(topic, wideLoad.partitions, clusterSize, config)
}

func prepareUnsynced(c *cloudBench, topic, _ string, bytes float64) (func() error, error) {
	return prepareBulk(c, topic, "durability=os", bytes)
}

func prepareRebuild(c *cloudBench, topic, config string, bytes float64) (func() error, error) {
	return func() error {
		return barnabas("topic", "set-replication-factor", topic, "-r", strconv.Itoa(clusterSize), "-b", c.addr())
	}, c.createBacklog(topic, config, 1, bytes)
}

// prepareCompaction writes each key ten times. The work ends when half of the log has been removed.
func prepareCompaction(c *cloudBench, topic, _ string, bytes float64) (func() error, error) {
	ctx := context.Background()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, err
	}
	x := &cleanerPass{
		topic: topic, client: client, admin: kadm.NewClient(client),
		replicas: clusterSize, bytes: bytes, keys: int64(bytes * *scale / 1024 / 10), segmentBytes: 16 << 20,
	}
	err = x.fill(ctx)
	time.Sleep(6 * time.Second) // Only what lies below a recovery point is compacted.
	full, sizeErr := x.size(ctx)
	return func() error {
		defer client.Close()
		if err := x.begin(ctx); err != nil {
			return err
		}
		return x.await(ctx, full/2)
	}, errors.Join(err, sizeErr, c.evict(topic))
}

// headStart lets the live load begin before the work, as it does in production. It is in real time.
const headStart = 100 * time.Millisecond

// start prepares the work and starts it. done is closed when it has ended, after which wait returns its MB/s.
func (w *heavyWork) start(c *cloudBench, topic, config string) (done <-chan struct{}, wait func() (float64, error), err error) {
	c.throttle(false)
	run, err := w.prepare(c, topic, config, w.bytes)
	if c.throttle(true); err != nil {
		return nil, nil, err
	}
	ended := make(chan struct{})
	var mbps float64
	var runErr error
	go func() {
		defer close(ended)
		time.Sleep(stretched(headStart))
		began := time.Now()
		runErr = run()
		mbps = w.bytes * *scale / 1e6 / time.Since(began).Seconds()
		time.Sleep(w.aftermath)
	}()
	return ended, func() (float64, error) { <-ended; return mbps, runErr }, nil
}

func (c *cloudBench) throttle(on bool) {
	for _, v := range c.volumes {
		v.throttled.Store(on)
	}
}
