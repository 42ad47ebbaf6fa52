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
	// maxRejected is the number of rejected producers remembered, about the size of a large mesh. A forgotten
	// producer is evaluated again.
	maxRejected = 4096
	// rejectionTTL is how long a rejected producer is ignored. After that, a topic may have been deleted or a limit
	// raised.
	rejectionTTL = 30 * time.Second
	// rejectionLogInterval is the minimum interval between logged rejections.
	rejectionLogInterval = 10 * time.Second
)

// admission assigns partitions to producers. An inlet that sees new producers stops reading until the assignment is
// decided. Dropping their first records and fetching them later is unsafe, because producers built on the C
// implementation answer fetches with the wrong contents.
type admission struct {
	bridge   *Bridge
	requests chan admissionRequest
	done     chan struct{} // Closed when run returns.

	mu struct {
		sync.Mutex
		rejected map[rfc46.Partition]time.Time // Expiry of each rejection.
	}
	loggedAt time.Time // Time of the last log message; owned by run.
}

// admissionRequest is a request to admit producers.
type admissionRequest struct {
	newProducers []rfc46.Partition
	done         chan struct{}
}

func newAdmission(b *Bridge) *admission {
	a := &admission{bridge: b, requests: make(chan admissionRequest), done: make(chan struct{})}
	a.mu.rejected = map[rfc46.Partition]time.Time{}
	return a
}

// isRejected reports whether a producer is currently rejected.
func (a *admission) isRejected(p rfc46.Partition) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	until, rejected := a.mu.rejected[p]
	return rejected && time.Now().Before(until)
}

// wait blocks until the producers' admission is decided or run has returned.
func (a *admission) wait(newProducers []rfc46.Partition) {
	q := admissionRequest{newProducers, make(chan struct{})}
	select {
	case a.requests <- q:
	case <-a.done:
		return
	}
	<-q.done
}

// run serves admission requests until ctx ends.
func (a *admission) run(ctx context.Context) {
	defer close(a.done)
	for {
		select {
		case <-ctx.Done():
			return
		case q := <-a.requests:
			a.admit(ctx, q.newProducers)
			close(q.done)
		}
	}
}

// admit proposes the producers to the controller, grouped by topic. If a topic's group is rejected, its producers
// are retried one by one, so that one bad producer does not get the others rejected.
func (a *admission) admit(ctx context.Context, newProducers []rfc46.Partition) {
	at := map[string]int{}
	var all, alone []controller.DafkaTopic
	for _, p := range newProducers {
		i, known := at[p.Subject]
		if !known {
			i = len(all)
			at[p.Subject], all = i, append(all, controller.DafkaTopic{Name: p.Subject})
		}
		all[i].Producers = append(all[i].Producers, p.Address)
	}
	for i, err := range a.propose(ctx, all) {
		if err == nil || len(all[i].Producers) == 1 {
			a.recordDecision(&all[i], err)
			continue
		}
		for _, p := range all[i].Producers {
			alone = append(alone, controller.DafkaTopic{Name: all[i].Name, Producers: []string{p}})
		}
	}
	for _, t := range alone {
		for _, err := range a.propose(ctx, []controller.DafkaTopic{t}) {
			a.recordDecision(&t, err)
		}
	}
}

// propose returns one error per topic, or nil if the controller cannot decide now. In that case the producers' next
// messages trigger a retry.
func (a *admission) propose(ctx context.Context, topics []controller.DafkaTopic) (errs []error) {
	err := a.bridge.opts.Propose(ctx, func(image *metadata.Image) (records []metadata.Record, err error) {
		records, errs = a.bridge.opts.Rules.DafkaProducers(image, topics, a.bridge.opts.MaxPartitions)
		return records, nil
	})
	if err != nil {
		if ctx.Err() == nil {
			a.bridge.opts.Log.Error("cannot assign partitions to dafka producers", "err", err)
		}
		return nil
	}
	return errs
}

func (a *admission) recordDecision(t *controller.DafkaTopic, err error) {
	for _, address := range t.Producers {
		if err != nil {
			a.reject(rfc46.Partition{Subject: t.Name, Address: address}, err)
		}
	}
}

func (a *admission) reject(p rfc46.Partition, err error) {
	now := time.Now()
	a.mu.Lock()
	if len(a.mu.rejected) >= maxRejected {
		clear(a.mu.rejected)
	}
	a.mu.rejected[p] = now.Add(rejectionTTL)
	a.mu.Unlock()
	if now.Sub(a.loggedAt) >= rejectionLogInterval {
		a.loggedAt = now
		a.bridge.opts.Log.Warn("dafka producer rejected: its records are not stored or acknowledged", "topic", p.Subject, "producer", p.Address, "err", err)
	}
}
