package broker

import (
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// Clients leak producer ids on two topics. The limit of 1,000 holds, also after a restart. A third topic keeps its older producers,
// and an open transaction and the recent producers survive.
func TestProducerStateLimit(t *testing.T) {
	withBroker(t, []string{"producer.state.memory.max.bytes=256000", "transaction.partition.verification.enable=false"}, func(w *fixture) {
		produce := func(topic string, id int) int64 {
			o := record.BuilderOptions{Producer: &record.Producer{ID: model.ProducerID(id)}, Transactional: id == 0}
			q := produceRequest(topic, w.batch(o, "x"))
			if o.Transactional {
				q.TransactionalID = new("open")
			}
			return roundTripVersion[*wire.ProduceResponse](w.mainClient(), q, 9).Responses[0].PartitionResponses[0].BaseOffset
		}
		topics, producers := []string{"quiet", "leaky", "leakier"}, []int{150, 700, 1200}
		for i, topic := range topics {
			w.createTopic(topic)
			for id := range producers[i] {
				produce(topic, id)
			}
		}
		for range 2 {
			time.Sleep(time.Second)
			total := 0
			for i, topic := range topics {
				kept, err := w.partition(topic, 0).Producers()
				if total += len(kept); err != nil || len(kept) < min(producers[i], 375) || kept[0].TxnFirst != 0 {
					w.t.Fatalf("%s keeps %d producers, or not its open transaction: %v", topic, len(kept), err)
				}
				if last := producers[i] - 1; produce(topic, last) != int64(last) {
					t.Errorf("%s has appended the retry of a recent producer", topic)
				}
			}
			if total > 1000 || !strings.Contains(w.log.String(), "producer state has reached") {
				t.Errorf("the broker keeps %d producers, and logs:\n%s", total, w.log.String())
			}
			w.restart()
		}
	})
}
