package simulation

import (
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// A leader that cannot reach a transaction's coordinator fails the write after request.timeout.ms, with a retriable
// error.
func TestRequestTimeoutSetting(t *testing.T) {
	withBrokerSettings(t, onEveryBroker("request.timeout.ms=700"), func(t *testing.T, c *Cluster) {
		x := &transactor{writer: c.addPlainWriter(t, 3, nil)}
		var coordinator int
		must(t, x.begin(), x.transact(true), x.withCoordinator(txnCoordinator, func(at string) error {
			coordinator = slices.Index(c.seeds, at)
			return nil
		}))
		time.Sleep(time.Second)
		leader := (coordinator + 1) % 3
		led := slices.IndexFunc(c.partitionsOf(t, x.topic), func(p wire.MetadataResponsePartition) bool { return p.LeaderID == c.idOf(leader) })
		b := record.NewBuilder(record.BuilderOptions{Producer: &record.Producer{ID: model.ProducerID(x.pid), Epoch: x.epoch}, Transactional: true})
		must(t, b.Add(record.Record{Timestamp: time.Now().UnixMilli()}))
		_, batch, err := b.Build(nil)
		must(t, err)
		link := link{c.nodes[leader].name, c.nodes[coordinator].name}
		c.net.cut(link)
		defer c.net.heal(link)
		began := time.Now() // Virtual time.
		r, err := x.send(led, batch, &x.topic)
		if took := time.Since(began); err != nil || !wire.ErrorCode(r.ErrorCode).Retriable() || took > 1500*time.Millisecond {
			t.Errorf("after %v: %v, %v, want a retriable error after 700 ms", took, wire.ErrorCode(r.ErrorCode), err)
		}
	})
}
