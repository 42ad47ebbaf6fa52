package simulation

import (
	"cmp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// recordRequests returns the requests of one API that nodes send each other during f.
func (c *Cluster) recordRequests(t *testing.T, key wire.Key, f func()) (sent []sentRequest) {
	t.Helper()
	var mu sync.Mutex
	stop := c.net.observeRequests(func(r sentRequest) {
		mu.Lock()
		defer mu.Unlock()
		if r.key() == key {
			sent = append(sent, r)
		}
	})
	f()
	time.Sleep(time.Second)
	stop()
	mu.Lock()
	defer mu.Unlock()
	if len(sent) == 0 {
		t.Fatalf("no node has sent %v", key)
	}
	return sent
}

// Without transaction version 2, the marker of an aborted transaction has the same producer epoch as the next one's records.
func TestLateMarkerEndsNoLaterTransaction(t *testing.T) {
	for name, changesLeaders := range map[string]bool{"same leader epoch": false, "elected again": true} {
		t.Run(name, func(t *testing.T) {
			withNodes(t, []string{"leader.imbalance.check.interval.seconds=5"}, func(c *Cluster, _ *writer) {
				w := c.addPlainWriter(t, 3, nil)
				x := &transactor{writer: w}
				must(t, x.begin())
				markers := c.recordRequests(t, wire.WriteTxnMarkersKey, func() {
					c.writeWithoutVersion2(t, x, 0, "aborted")
					c.endWithoutVersion2(t, x, false)
				})
				if changesLeaders {
					n := c.nodes[slices.Index(c.seeds, markers[0].address)]
					must(t, c.restartNode(n, stop), c.Settle())
					time.Sleep(30 * time.Second)
				}
				c.writeWithoutVersion2(t, x, 1, "committed")
				for _, m := range markers {
					c.net.deliverAgain(m)
				}
				c.endWithoutVersion2(t, x, true)
				x.committed = []string{"committed"}
				must(t, x.check(0, 1), x.check(1, 1), x.check(2, 1))
			})
		})
	}
}

// requestInVersion sends a request in an older version than the client would choose, and returns its first error.
func (c *Cluster) requestInVersion(address string, q wire.Request, version int16) error {
	r, err := c.requestOnce(address, conn.Options{Versions: map[wire.Key]int16{q.Key(): version}}, q)
	if err == nil {
		r.EachError(func(e wire.ErrorCode) { err = cmp.Or(err, transactionErr(int16(e))) })
	}
	return err
}

// writeWithoutVersion2 adds each partition to the transaction, and writes a record to it, as librdkafka does.
func (c *Cluster) writeWithoutVersion2(t *testing.T, x *transactor, sequence int32, value string) {
	t.Helper()
	add := &wire.AddPartitionsToTxnRequest{V3AndBelowTransactionalID: x.topic, V3AndBelowProducerID: x.pid, V3AndBelowProducerEpoch: x.epoch}
	added := wire.Extend(&add.V3AndBelowTopics)
	added.Name, added.Partitions = x.topic, []int32{0, 1, 2}
	must(t, x.withCoordinator(txnCoordinator, func(at string) error { return c.requestInVersion(at, add, 3) }))
	for _, index := range added.Partitions {
		b := record.NewBuilder(record.BuilderOptions{Producer: &record.Producer{ID: model.ProducerID(x.pid), Epoch: x.epoch, Sequence: sequence}, Transactional: true})
		must(t, b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte(value)}))
		_, batch, err := b.Build(nil)
		must(t, err)
		q := &wire.ProduceRequest{TransactionalID: &x.topic, Acks: -1, TimeoutMs: 5000}
		topic := wire.Extend(&q.TopicData)
		topic.Name, topic.PartitionData = x.topic, []wire.ProduceRequestPartitionProduceData{{Index: index, Records: batch}}
		leader, err := x.leader(int(index))
		must(t, err, c.requestInVersion(leader, q, 9))
	}
}

func (c *Cluster) endWithoutVersion2(t *testing.T, x *transactor, commit bool) {
	t.Helper()
	q := &wire.EndTxnRequest{TransactionalID: x.topic, ProducerID: x.pid, ProducerEpoch: x.epoch, Committed: commit}
	must(t, x.withCoordinator(txnCoordinator, func(at string) error { return c.requestInVersion(at, q, 3) }))
}

func TestLateRegistrationDisplacesNoSuccessor(t *testing.T) {
	withNodes(t, nil, func(c *Cluster, w *writer) {
		controller, err := c.controller(w)
		must(t, err)
		n := c.nodes[(slices.Index(c.nodes, controller)+1)%3]
		restart := func() { must(t, n.stop()); n.start(1); must(t, n.await(), c.Settle()) }
		registrations := c.recordRequests(t, wire.BrokerRegistrationKey, restart)
		restart()
		epoch := func() int64 { return controller.current.broker.Image().Broker(n.current.broker.NodeID()).Epoch }
		before := epoch()
		for _, r := range registrations {
			c.net.deliverAgain(r)
		}
		if after := epoch(); after != before {
			t.Errorf("the broker epoch has changed from %d to %d", before, after)
		}
	})
}
