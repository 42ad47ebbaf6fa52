package bridge

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/lib/wake"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

// publisher publishes topics with dafka.publish. It sends records as they become stable, and periodic heads. Consumers
// fetch missed records from the reader.
type publisher struct {
	bridge    *Bridge
	wake      wake.Signal
	origin    *rfc46.Detail // It keeps the cluster's other nodes from taking a published partition for a new producer.
	confirmed *rfc46.Detail // The same with IsPublisher.
	logReader logReader
	sends     []rfc46.Send

	mu       sync.Mutex
	feeds    map[*meshPartition]*feed
	dueFeeds []*feed // Feeds that need a check.
}

// feed is the publishing state of one partition.
type feed struct {
	publisher *publisher
	part      *meshPartition
	next      uint64               // Next sequence to publish; owned by run.
	noted     uint64               // The last end in the partition's timeline; owned by run.
	wait      *partition.FetchWait // The registered wait for data, or nil; used by run and stopAll.
	due       bool                 // The feed is in publisher.dueFeeds.
	ended     bool                 // No longer published.
}

func newPublisher(b *Bridge) *publisher {
	return &publisher{
		bridge: b, wake: wake.NewSignal(), feeds: map[*meshPartition]*feed{},
		origin: &rfc46.Detail{Store: b.opts.ClusterID}, confirmed: &rfc46.Detail{Store: b.opts.ClusterID, IsPublisher: true},
	}
}

// detail describes this node in records and heads. A node without a controller may have been deposed, so it must not make stores
// truncate what its successor has published.
func (l *publisher) detail() *rfc46.Detail {
	if l.bridge.opts.HasController() {
		return l.confirmed
	}
	return l.origin
}

// applyTable applies a new table. Publishing of a new partition starts at its current end. Consumers learn of the
// earlier records from its HEAD messages.
func (l *publisher) applyTable(t *table) {
	l.mu.Lock()
	defer l.mu.Unlock()
	here := map[*meshPartition]bool{}
	for _, p := range t.parts {
		if !p.published || p.replica == nil || !p.mayRead {
			continue
		}
		here[p] = true
		if l.feeds[p] == nil {
			end := p.holding().End
			p.noteEnd(end)
			l.feeds[p] = &feed{publisher: l, part: p, next: end, noted: end}
			l.markDueLocked(l.feeds[p])
		}
	}
	for p, f := range l.feeds {
		if !here[p] {
			l.endFeedLocked(f)
		}
	}
}

func (l *publisher) endFeedLocked(f *feed) {
	f.ended = true
	delete(l.feeds, f.part)
	if f.wait != nil {
		f.part.replica.CancelAwaitData(f.wait)
	}
}

// stopAll ends all feeds.
func (l *publisher) stopAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.feeds {
		l.endFeedLocked(f)
	}
}

// Wake implements [partition.Waker]: there is something to publish.
func (f *feed) Wake() {
	f.publisher.mu.Lock()
	defer f.publisher.mu.Unlock()
	f.publisher.markDueLocked(f)
}

func (l *publisher) markDueLocked(f *feed) {
	if f.due || f.ended {
		return
	}
	f.due = true
	l.dueFeeds = append(l.dueFeeds, f)
	l.wake.Wake()
}

// run publishes until ctx ends.
func (l *publisher) run(ctx context.Context) {
	heads := time.NewTicker(l.bridge.opts.Config.Producer.HeadInterval)
	defer heads.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-heads.C:
			l.publishHeads()
		case <-l.wake:
		}
		for _, f := range l.takeDue() {
			if ctx.Err() == nil {
				l.publish(f)
			}
		}
	}
}

func (l *publisher) takeDue() []*feed {
	l.mu.Lock()
	defer l.mu.Unlock()
	due := l.dueFeeds
	l.dueFeeds = nil
	for _, f := range due {
		f.due = false
	}
	return due
}

// publish publishes some of a partition's records and arranges to be called again when there are more.
func (l *publisher) publish(f *feed) {
	seen, err := f.part.replica.State(model.NoEpoch)
	if err != nil || l.hasEnded(f) {
		return // publishHeads retries the feed unless it has ended.
	}
	end := uint64(seen.LastStable)
	if end > f.noted {
		f.noted = end
		f.part.noteEnd(end)
		f.part.epochAt(end - 1) // The holding has only cached epochs.
		l.bridge.reader.updateHolding(f.part)
	}
	f.next = max(f.next, uint64(seen.Start))
	if l.bridge.reader.Node.Stats().Peers == 0 {
		f.next = end // There are no peers. Peers that join later learn of these records from HEAD messages.
	}
	if f.next < end {
		l.publishRecords(f, end)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if f.ended {
		return
	}
	if f.next < end || !l.awaitLocked(f, seen) {
		l.markDueLocked(f)
	}
}

// hasEnded reports whether a feed has ended. It is called after the partition's end is read, so that records appended
// after publishing was turned off are not published.
func (l *publisher) hasEnded(f *feed) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return f.ended
}

// awaitLocked registers a wait for new data, and reports whether the feed will be woken.
func (l *publisher) awaitLocked(f *feed, seen partition.State) bool {
	if f.wait != nil {
		f.part.replica.CancelAwaitData(f.wait)
	}
	f.wait = partition.NewFetchWait(f, 1, partition.ReadCommitted)
	return f.part.replica.AwaitData(seen, f.wait) || f.part.replica.Err() != nil
}

func (l *publisher) publishRecords(f *feed, end uint64) {
	p, detail := f.part, l.detail()
	l.sends = l.sends[:0]
	_, err := l.logReader.read(p, f.next, end, func(sequence uint64, content []byte) bool {
		l.sends = append(l.sends, rfc46.Send{
			Message: rfc46.Message{
				Kind: rfc46.Record, Topic: p.subject, Address: p.address, Subject: p.subject, Sequence: sequence,
				Age: rfc46.JustNow, Epoch: l.logReader.epochAt(sequence), Detail: detail,
			},
			Content: content,
		})
		return true
	})
	l.bridge.reader.Node.Publish(l.sends)
	l.bridge.published.Add(uint64(len(l.sends)))
	f.next += uint64(len(l.sends))
	clear(l.sends)
	if len(l.sends) == 0 {
		f.next = end // Unreadable or deleted; consumers must fetch these records.
	}
	if err != nil && !errors.Is(err, partition.ErrOutOfRange) {
		l.bridge.opts.Log.Error("cannot publish partition to dafka consumers", "topic", p.Subject, "partition", p.Index, "err", err)
	}
}

// headsAtATime is how many heads are handed to the socket at once.
const headsAtATime = 1024

// publishHeads announces the last record of each partition, as a producer does, and schedules a check of every feed.
func (l *publisher) publishHeads() {
	l.mu.Lock()
	feeds := make([]*feed, 0, len(l.feeds))
	for _, f := range l.feeds {
		feeds = append(feeds, f)
		l.markDueLocked(f)
	}
	l.mu.Unlock()
	l.sends = l.sends[:0]
	detail := l.detail()
	for _, f := range feeds {
		if p := f.part; f.next > 0 {
			l.sends = append(l.sends, rfc46.Send{Message: rfc46.Message{
				Kind: rfc46.Head, Topic: p.subject, Address: p.address, Subject: p.subject, Sequence: f.next - 1,
				Age: rfc46.AgeOf(p.timeOf(f.next-1), time.Now()), Epoch: p.epochAt(f.next - 1), Detail: detail,
			}})
		}
		if len(l.sends) == headsAtATime {
			l.bridge.reader.Node.Publish(l.sends)
			l.sends = l.sends[:0]
		}
	}
	l.bridge.reader.Node.Publish(l.sends)
}
