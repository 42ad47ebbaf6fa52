package bridge

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

const (
	// maxHistoryChanges limits a request, and so its metadata batch, to 4 MiB.
	maxHistoryChanges = 400
	// historyTimeout is how long records wait for the controller before they are dropped, to be fetched again.
	historyTimeout = 5 * time.Second
	// heldRecordBytes is about the most memory that a held record takes besides its content.
	heldRecordBytes = 160
)

var errHistoryUnsaved = errors.New("the controller has not saved the partition's history")

// historySaver passes runs to the appender. It holds those of a partition whose history changes until the controller has saved
// it. One request is in flight at a time. Except for run, only the writer's goroutine uses it.
type historySaver struct {
	bridge    *Bridge
	appender  appender
	held      map[*meshPartition][]rfc46.Run
	heldBytes int
	isSaving  bool
	retryAt   time.Time // Until then, a history is saved only if records wait for it.

	requests, results chan []historySave
}

// historySave is one partition's part in a request.
type historySave struct {
	part    *meshPartition
	epochs  rfc46.History
	skipped rfc46.Ranges
	serial  int64
	runs    int // How many of the held runs the epochs cover.

	// The result. An older controller saves nothing, but the runs may be appended.
	isSaved, mayAppend bool
}

func newHistorySave(p *meshPartition, held []rfc46.Run) historySave {
	epochs := p.loadHistory().epochs
	if len(held) > 0 { // Otherwise appends continue during the request, so the last epoch must stay.
		epochs = p.historyWith(held)
	}
	p.history.found.Serial++
	return historySave{part: p, epochs: epochs, skipped: p.skippedWith(held), serial: p.history.found.Serial, runs: len(held)}
}

func newHistorySaver(b *Bridge) *historySaver {
	return &historySaver{
		bridge: b, appender: newAppender(b), held: map[*meshPartition][]rfc46.Run{},
		requests: make(chan []historySave, 1), results: make(chan []historySave, 1),
	}
}

// store appends or holds the runs of t's partitions, and appends the held ones that may be appended now. It also saves the
// unsaved histories of the due partitions.
func (s *historySaver) store(t *table, runs []rfc46.Run, due []*meshPartition) outcomes {
	out := outcomes{}
	select {
	case saves := <-s.results:
		s.finish(t, saves, out)
	default:
	}
	for _, r := range runs {
		switch p := t.byPartition[r.Partition]; {
		case out[p] != nil, s.held[p] == nil && !p.changesHistory(r):
			s.appender.appendRuns(p, out, r)
		case s.heldBytes >= maxBacklogBytes:
			out[p] = errHistoryUnsaved
		default:
			s.hold(p, r)
		}
	}
	if !s.isSaving {
		s.begin(t, due)
	}
	return out
}

// hold copies a run, because the writer releases the messages after each turn.
func (s *historySaver) hold(p *meshPartition, r rfc46.Run) {
	r.Contents = slices.Clone(r.Contents)
	for i, content := range r.Contents {
		r.Contents[i] = bytes.Clone(content)
		s.heldBytes += heldRecordBytes + len(content)
	}
	s.held[p] = append(s.held[p], r)
}

// take removes and returns the first n held runs of a partition.
func (s *historySaver) take(p *meshPartition, n int) []rfc46.Run {
	runs := s.held[p][:n]
	if s.held[p] = slices.Clone(s.held[p][n:]); len(s.held[p]) == 0 {
		delete(s.held, p)
	}
	for _, r := range runs {
		for _, content := range r.Contents {
			s.heldBytes -= heldRecordBytes + len(content)
		}
	}
	return runs
}

// begin sends a request if any history needs one.
func (s *historySaver) begin(t *table, due []*meshPartition) {
	parts := map[*meshPartition]bool{}
	for p := range s.held {
		parts[p] = true
	}
	for _, p := range due {
		if h := p.history.current.Load(); h != nil && !h.isSaved && time.Now().After(s.retryAt) {
			parts[p] = true
		}
	}
	var saves []historySave
	for p := range parts {
		if runs := s.held[p]; !t.has(p) {
			s.take(p, len(runs))
		} else if len(saves) < maxHistoryChanges {
			saves = append(saves, newHistorySave(p, runs))
		}
	}
	if s.isSaving = len(saves) > 0; s.isSaving {
		s.requests <- saves
	}
}

// finish appends or drops the runs that have waited for a request.
func (s *historySaver) finish(t *table, saves []historySave, out outcomes) {
	s.isSaving = false
	for _, save := range saves {
		p := save.part
		if !save.isSaved {
			s.retryAt = time.Now().Add(refreshInterval)
		}
		if save.mayAppend && t.has(p) {
			p.history.set(save.epochs, save.isSaved)
			p.setSkipped(save.skipped)
			s.appender.appendRuns(p, out, s.take(p, save.runs)...)
		} else if save.runs > 0 {
			p.history.set(p.loadHistory().epochs, false) // The controller may have saved the new one all the same.
			out[p] = errHistoryUnsaved
		}
		if later := s.held[p]; out[p] != nil || t.has(p) && !p.changesHistory(later...) {
			s.appender.appendRuns(p, out, s.take(p, len(later))...) // After an error, it drops them.
		}
	}
}

// run sends the requests until ctx ends.
func (s *historySaver) run(ctx context.Context) {
	var loggedAt time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case saves := <-s.requests:
			p := saves[0].part
			if err := s.send(ctx, saves); err != nil && ctx.Err() == nil && time.Since(loggedAt) >= rejectionLogInterval {
				loggedAt = time.Now()
				s.bridge.opts.Log.Warn("cannot save epochs of dafka producers, records of a new epoch or after a gap wait for the controller",
					"topic", p.Subject, "partition", p.index, "partitions", len(saves), "err", err)
			}
		}
	}
}

// send passes a request to the controller, and its result to the writer.
func (s *historySaver) send(ctx context.Context, saves []historySave) error {
	var q assignmentRequest
	for _, save := range saves {
		p, h := save.part, metadata.DafkaHistory{Serial: save.serial, Epochs: textOf(save.epochs), Gaps: skippedText(save.skipped)}
		q.Histories = append(q.Histories, historyChange{TopicID: p.topic, Index: p.index, LeaderEpoch: p.epoch, History: h})
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	reply, err := requestAssignment(ctx, s.bridge.opts.ToController, q)
	if errors.Is(err, wire.InvalidRequest) { // The controller runs Kafka or release 0.8.0.
		err = nil
	}
	for i := range saves {
		saves[i].isSaved = i < len(reply.Saved) && reply.Saved[i]
		saves[i].mayAppend = saves[i].isSaved || err == nil && reply.Saved == nil
	}
	s.results <- saves
	s.bridge.writer.wake.Wake()
	return err
}
