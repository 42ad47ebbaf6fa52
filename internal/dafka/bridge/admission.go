package bridge

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/model"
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
	// admissionTimeout limits how long a controller that does not respond holds up the other producers.
	admissionTimeout = 2 * time.Second
	// admissionBackoff is the least time before an undecided admission is tried again.
	admissionBackoff = 100 * time.Millisecond
)

var (
	errLooksRetired = errors.New("the address has the form of a retired partition's entry in dafka.producers")
	errMayNotWrite  = errors.New("no ACL allows dafka.principal to write the topic")
	errMayNotCreate = errors.New("no ACL allows dafka.principal to create the topic")
)

// admission assigns partitions to producers. An inlet that sees new producers stops reading until the assignment is
// decided. Dropping their first records and fetching them later is unsafe, because producers built on the C
// implementation answer fetches with the wrong contents.
type admission struct {
	bridge    *Bridge
	requests  chan admissionRequest
	hasSplits wake.Signal
	done      chan struct{} // Closed when run returns.

	mu struct {
		sync.Mutex
		rejected  map[rfc46.Partition]time.Time  // Expiry of each rejection.
		undecided map[rfc46.Partition]time.Time  // When each admission may be tried again.
		splits    map[*meshPartition]rfc46.Split // The partitions to retire.
		loggedAt  time.Time                      // Time of the last log message.
	}
}

// admissionRequest is a request to admit producers.
type admissionRequest struct {
	newProducers []rfc46.Partition
	done         chan struct{}
}

func newAdmission(b *Bridge) *admission {
	a := &admission{bridge: b, requests: make(chan admissionRequest), hasSplits: wake.NewSignal(), done: make(chan struct{})}
	a.mu.rejected = map[rfc46.Partition]time.Time{}
	a.mu.undecided = map[rfc46.Partition]time.Time{}
	a.mu.splits = map[*meshPartition]rfc46.Split{}
	return a
}

// isRejected reports whether a producer is currently rejected.
func (a *admission) isRejected(p rfc46.Partition) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	until, rejected := a.mu.rejected[p]
	return rejected && time.Now().Before(until)
}

// isIgnored reports whether it is too early to propose a producer again.
func (a *admission) isIgnored(p rfc46.Partition) bool {
	a.mu.Lock()
	until := a.mu.undecided[p]
	a.mu.Unlock()
	return time.Now().Before(until) || a.isRejected(p)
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

// run serves admission requests and splits until ctx ends.
func (a *admission) run(ctx context.Context) {
	defer close(a.done)
	for {
		select {
		case <-ctx.Done():
			return
		case q := <-a.requests:
			a.admit(ctx, q.newProducers)
			close(q.done)
		case <-a.hasSplits:
			a.retire(ctx)
		}
	}
}

// admit asks the controller for partitions. An existing topic takes two rounds, of which the first closes it to Kafka
// producers. A producer's later messages repeat what stays undecided.
func (a *admission) admit(ctx context.Context, producers []rfc46.Partition) {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	var err error
	for round := 0; round < 2 && err == nil; round++ {
		err = a.propose(limited, a.unassigned(producers))
	}
	if err != nil && ctx.Err() == nil && a.mayLog() {
		a.bridge.opts.Log.Error("cannot assign partitions to dafka producers", "err", err)
	}
	for _, p := range a.unassigned(producers) {
		a.remember(a.mu.undecided, p, admissionBackoff+time.Since(began))
	}
}

func (a *admission) unassigned(producers []rfc46.Partition) []rfc46.Partition {
	t := a.bridge.currentTable()
	return slices.DeleteFunc(slices.Clone(producers), func(p rfc46.Partition) bool { return t.byPartition[p] != nil || t.isOwnBranch(p) || a.isRejected(p) })
}

// propose sends one request to the controller, and waits until the table has the result.
func (a *admission) propose(ctx context.Context, producers []rfc46.Partition) error {
	topics, undescribed := a.groupByTopic(ctx, producers)
	if len(topics) == 0 {
		return undescribed
	}
	reply, err := requestAssignment(ctx, a.bridge.opts.ToController, assignmentRequest{Topics: topics, MaxPartitions: a.bridge.opts.MaxPartitions})
	if err != nil {
		return err
	}
	for _, r := range reply.Rejected {
		a.reject(r.Partition, errors.New(r.Reason))
	}
	return errors.Join(undescribed, a.bridge.awaitImage(ctx, reply.Offset))
}

// groupByTopic returns the request for the producers that pass this node's checks. After an error it lacks some topics.
func (a *admission) groupByTopic(ctx context.Context, producers []rfc46.Partition) (topics []controller.DafkaTopic, failed error) {
	image, byTopic := a.bridge.currentTable().image, map[string][]string{}
	for _, p := range producers {
		if err := a.check(image, p); err != nil {
			a.reject(p, err)
		} else {
			byTopic[p.Subject] = append(byTopic[p.Subject], p.Address)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		t := controller.DafkaTopic{Name: name, Producers: byTopic[name]}
		if err := a.describe(ctx, image, &t); err != nil {
			failed = err
			continue
		}
		topics = append(topics, t)
	}
	return topics, failed
}

func (a *admission) check(image *metadata.Image, p rfc46.Partition) error {
	switch allows := a.bridge.opts.Allows; {
	case !utf8.ValidString(p.Subject) || !utf8.ValidString(p.Address): // JSON would change them.
		return controller.ErrInvalidName
	case bridgestate.LooksRetired(p.Address):
		return errLooksRetired
	case !allows(image, acl.Write, p.Subject):
		return errMayNotWrite
	case image.Topic(p.Subject) == nil && !allows(image, acl.Create, p.Subject):
		return errMayNotCreate
	}
	return nil
}

// describe adds what the controller cannot know: whether the logs of an existing topic have records.
func (a *admission) describe(ctx context.Context, image *metadata.Image, d *controller.DafkaTopic) (err error) {
	t, o := image.Topic(d.Name), &a.bridge.opts
	if t == nil {
		return nil
	}
	d.ID, d.Ends = t.ID, map[int]model.Offset{}
	producers := entriesOf(image, d.Name)
	if len(producers) == 0 {
		d.IsUnwritten, err = o.IsUnwritten(ctx, d.Name)
	}
	for i, address := range producers {
		if address != controller.DafkaVacant {
			continue
		}
		if replica, err := o.Partition(t.ID, model.Partition{Topic: d.Name, Index: int32(i)}); err == nil && replica.Config().Dafka {
			if s, err := replica.State(model.NoEpoch); err == nil {
				d.Ends[i] = s.End
			}
		}
	}
	return err
}

func (a *admission) reject(p rfc46.Partition, err error) {
	a.remember(a.mu.rejected, p, rejectionTTL)
	a.logRejection(p, err)
}

// reconsider forgets the rejections, whose reasons may be gone.
func (a *admission) reconsider() {
	a.mu.Lock()
	defer a.mu.Unlock()
	clear(a.mu.rejected)
}

func (a *admission) remember(in map[rfc46.Partition]time.Time, p rfc46.Partition, d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(in) >= maxRejected {
		clear(in)
	}
	in[p] = time.Now().Add(d)
}

func (a *admission) logRejection(p rfc46.Partition, err error) {
	if a.mayLog() {
		a.bridge.opts.Log.Warn("dafka producer rejected: its records are not stored or acknowledged", "topic", p.Subject, "producer", p.Address, "err", err)
	}
}

func (a *admission) mayLog() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.mu.loggedAt) < rejectionLogInterval {
		return false
	}
	a.mu.loggedAt = time.Now()
	return true
}
