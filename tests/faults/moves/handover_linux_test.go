//go:build integration

package moves

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const throttleKey = "follower.replication.throttled.rate"

// startStalledMove adds a second broker, and returns once that has copied part of a replica that the balancer moves to it.
// The topic has one replica per partition. The moves go on after liftThrottle.
func (c *brokers) startStalledMove() *topic {
	c.add()
	x := c.create("single", "-p 4 -r 1 -c follower.replication.throttled.replicas=*")
	x.write(0, 4000, kibibyte())
	c.Run("config set broker --default " + throttleKey + "=1")
	c.add("replica.fetch.max.bytes=65536")
	c.await("a partial copy", func() bool {
		segments, err := filepath.Glob(filepath.Join(c.Node(2).Data, "single-*", "*.log"))
		must(c.t, err)
		return slices.ContainsFunc(segments, func(segment string) bool {
			info, err := os.Stat(segment)
			return err == nil && info.Size() > 0
		})
	})
	return x
}

func (c *brokers) liftThrottle() { c.Run("config unset broker --default " + throttleKey) }

func TestPartialCopyDoesNotReplaceARestartingSource(t *testing.T) {
	t.Parallel()
	c := newBrokers(t, "unclean.leader.election.enable=true", "unclean.leader.election.interval.ms=100")
	x := c.startStalledMove()
	c.stop(1)
	time.Sleep(6 * time.Second) // That outlasts an election's brief waits.
	c.start(1)
	c.liftThrottle()
	c.awaitSettled("single", 1)
	x.checkComplete()
}

func TestTargetLosesPowerAfterAMove(t *testing.T) {
	if !inOwnNamespaces(t) {
		return
	}
	d, c := node.MountDisk(t, t.TempDir(), "ext4", diskSize), newBrokers(t, "cluster.balancer=off")
	c.add()
	x := c.create("single", "-r 1 -c durability=os")
	x.write(0, 2000, kibibyte())
	c.stop(1) // This syncs the records.
	c.start(1)
	c.add("log.dirs=" + d.Data())
	c.Run("partition move single -p 0:2 --yes")
	c.Kill(2)
	d.CutPower()
	c.start(2)
	x.checkComplete()
}

func TestAddingNodesLosesNoRecordWithAcksOne(t *testing.T) {
	// This test runs alone and with a long session, because a leader that is fenced for lack of CPU may lose such records.
	c := newBrokers(t, "broker.session.timeout.ms=30000")
	c.growTo(3)
	single, replicated := c.create("single", "-p 15 -r 1"), c.create("replicated", "-p 15 -r 3")
	stopSingle, stopReplicated := single.writeWithAcksOne(), replicated.writeWithAcksOne()
	for id := int32(4); id <= 5; id++ {
		c.add()
		c.await("the new node's replicas", func() bool { return c.inSyncOn(id, "single") >= 2 && c.inSyncOn(id, "replicated") >= 7 })
		c.awaitSettled("single", 1)
		c.awaitSettled("replicated", 3)
	}
	stopSingle()
	stopReplicated()
	single.checkComplete()
	replicated.checkComplete()
}

// writeWithAcksOne writes new keys to all partitions until stop is called.
func (x *topic) writeWithAcksOne() (stop func()) {
	client, partitions := x.client(kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), len(x.partitions(x.name))
	ctx, cancel := context.WithCancel(x.t.Context())
	var writers sync.WaitGroup
	var mu sync.Mutex
	for p := range partitions {
		writers.Go(func() {
			for key := p; ctx.Err() == nil; key += partitions {
				r := &kgo.Record{Topic: x.name, Partition: int32(p), Key: fmt.Append(nil, key), Value: []byte("acks=1")}
				if client.ProduceSync(ctx, r).FirstErr() == nil {
					mu.Lock()
					x.acked[string(r.Key)] = string(r.Value)
					mu.Unlock()
				}
				time.Sleep(time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		if writers.Wait(); len(x.acked) == 0 {
			x.t.Errorf("%s has acknowledged no record", x.name)
		}
	}
}
