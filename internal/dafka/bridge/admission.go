package bridge

import (
	"context"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

const (
	// maxRefused is the number of rejected producers remembered, about the size of a large mesh. A forgotten
	// producer is evaluated again.
	maxRefused = 4096
	// refusedFor is how long a rejected producer is ignored. After that, a topic may have been deleted or a limit
	// raised.
	refusedFor = 30 * time.Second
	// toldEvery is the minimum interval between logged rejections.
	toldEvery = 10 * time.Second
)

// admits assigns partitions to producers. An inlet that sees new producers stops reading until the assignment is
// decided. If their first records were dropped and refetched, C producers would respond with wrong contents.
type admits struct {
	b    *Bridge
	asks chan ask
	over chan struct{} // Closed when run returns.

	mu struct {
		sync.Mutex
		refused map[rfc46.Partition]time.Time // Expiry of each rejection.
	}
	told time.Time // Time of the last log message; owned by run.
}

// ask is a request to admit producers.
type ask struct {
	fresh []rfc46.Partition
	done  chan struct{}
}

func newAdmits(b *Bridge) *admits {
	a := &admits{b: b, asks: make(chan ask), over: make(chan struct{})}
	a.mu.refused = map[rfc46.Partition]time.Time{}
	return a
}

// isRefused reports whether a producer is currently rejected.
func (a *admits) isRefused(p rfc46.Partition) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	until, refused := a.mu.refused[p]
	return refused && time.Now().Before(until)
}

// wait blocks until the producers' admission is decided or run has returned.
func (a *admits) wait(fresh []rfc46.Partition) {
	q := ask{fresh, make(chan struct{})}
	select {
	case a.asks <- q:
	case <-a.over:
		return
	}
	<-q.done
}

// run serves admission requests until ctx ends.
func (a *admits) run(ctx context.Context) {
	defer close(a.over)
	for {
		select {
		case <-ctx.Done():
			return
		case q := <-a.asks:
			a.admit(ctx, q.fresh)
			close(q.done)
		}
	}
}

// admit proposes the producers to the controller, grouped by topic. If a group is rejected, each producer is
// retried alone, so that one does not cause another's rejection.
func (a *admits) admit(ctx context.Context, fresh []rfc46.Partition) {
	at := map[string]int{}
	var all, alone []controller.DafkaTopic
	for _, p := range fresh {
		i, known := at[p.Subject]
		if !known {
			i = len(all)
			at[p.Subject], all = i, append(all, controller.DafkaTopic{Name: p.Subject})
		}
		all[i].Producers = append(all[i].Producers, p.Address)
	}
	for i, err := range a.propose(ctx, all) {
		if err == nil || len(all[i].Producers) == 1 {
			a.decided(&all[i], err)
			continue
		}
		for _, p := range all[i].Producers {
			alone = append(alone, controller.DafkaTopic{Name: all[i].Name, Producers: []string{p}})
		}
	}
	for _, t := range alone {
		for _, err := range a.propose(ctx, []controller.DafkaTopic{t}) {
			a.decided(&t, err)
		}
	}
}

// propose returns one error per topic, or nil if the controller cannot decide now. In that case the producers' next
// messages trigger a retry.
func (a *admits) propose(ctx context.Context, topics []controller.DafkaTopic) (errs []error) {
	err := a.b.o.Propose(ctx, func(image *metadata.Image) (records []metadata.Record, err error) {
		records, errs = a.b.o.Rules.DafkaProducers(image, topics, a.b.o.MaxPartitions)
		return records, nil
	})
	if err != nil {
		if ctx.Err() == nil {
			a.b.o.Log.Error("cannot assign partitions to dafka producers", "err", err)
		}
		return nil
	}
	return errs
}

func (a *admits) decided(t *controller.DafkaTopic, err error) {
	for _, address := range t.Producers {
		if err != nil {
			a.refuse(rfc46.Partition{Subject: t.Name, Address: address}, err)
		}
	}
}

func (a *admits) refuse(p rfc46.Partition, err error) {
	now := time.Now()
	a.mu.Lock()
	if len(a.mu.refused) >= maxRefused {
		clear(a.mu.refused)
	}
	a.mu.refused[p] = now.Add(refusedFor)
	a.mu.Unlock()
	if now.Sub(a.told) >= toldEvery {
		a.told = now
		a.b.o.Log.Warn("dafka producer rejected: its records are not stored or acknowledged", "topic", p.Subject, "producer", p.Address, "err", err)
	}
}
