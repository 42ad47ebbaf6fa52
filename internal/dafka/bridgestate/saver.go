package bridgestate

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// maxHistoryChanges limits a request, and so its metadata batch, to 4 MiB.
	maxHistoryChanges = 400
	// maxHeldBytes limits the records that wait for the controller. Further ones are dropped, to be fetched again.
	maxHeldBytes = 32 << 20
	// heldRecordBytes is about the most memory that a held record takes besides its content.
	heldRecordBytes = 160
	// saveBackoff is how long after a failure a history is saved only if records wait for it.
	saveBackoff = 2 * time.Second
)

// HistoryChange asks the controller to save the history of a partition that the requester leads. It is sent as JSON.
type HistoryChange struct {
	Topic       string `json:"-"` // For the requester's log.
	TopicID     model.TopicID
	Index       int32
	LeaderEpoch model.Epoch
	History     metadata.DafkaHistory
}

// Supersedes reports whether the controller saves the change. It rejects that of a deposed leader, and a delayed request.
func (c HistoryChange) Supersedes(leaderEpoch model.Epoch, saved metadata.DafkaHistory) bool {
	return c.LeaderEpoch >= leaderEpoch && c.History.Serial > saved.Serial
}

// Response is the outcome of a [Saver.Request].
type Response struct {
	// Saved is parallel to the request. It is nil if the request failed, although the controller may have saved it.
	Saved []bool
	// IsUnsupported says that the controller saves no histories, so the records are appended without one.
	IsUnsupported bool
}

// Append is a run for a partition's log.
type Append struct {
	Part *Partition
	rfc46.Run
}

// Plan is what the driver does with records. It appends the runs in order, as far as [Partition.Unstored] leaves them. If an append
// fails, it leaves out that partition's later ones and calls [Saver.AppendFailed]. It then passes each partition with a failure or
// in Dropped to [Writer.Resume], and the others to [Writer.Report].
type Plan struct {
	Appends []Append
	Dropped []*Partition // Their records could not wait for the controller.
}

// Saver writes histories ahead of the logs. It holds the runs of a partition whose history changes until the controller has saved
// it, while the other partitions continue. One request is in flight at a time. It shares no state with the [Writer], so it
// needs no lock that keeps messages waiting.
type Saver struct {
	held      map[*Partition][]rfc46.Run
	heldBytes int
	saving    []save // The request in flight.
	retryAt   time.Time

	plan Plan
	ends map[*Partition]uint64 // Where the plan's appends end.
}

// save is one partition's part in a request.
type save struct {
	part   *Partition // Nil once it is removed.
	epochs rfc46.History
	due    rfc46.Ranges
	runs   int // How many of the held runs the epochs cover.
}

// NewSaver returns a saver that holds nothing.
func NewSaver() *Saver {
	return &Saver{held: map[*Partition][]rfc46.Run{}, ends: map[*Partition]uint64{}}
}

// Plan takes a writer's runs, and the response to the request in flight if that has arrived. The result is valid until the next call.
func (s *Saver) Plan(now time.Time, work *Work, response *Response) Plan {
	clear(s.ends)
	s.plan = Plan{Appends: s.plan.Appends[:0]}
	for _, p := range work.removed {
		s.remove(p)
	}
	if response != nil {
		s.finish(now, response)
	}
	for _, a := range work.Appends {
		switch p, r := a.Part, a.Run; {
		case slices.Contains(s.plan.Dropped, p):
		case s.held[p] == nil && !p.changesHistory(s.end(p), r):
			s.release(p, r)
		case s.heldBytes >= maxHeldBytes:
			s.plan.Dropped = append(s.plan.Dropped, p)
		default:
			s.hold(p, r)
		}
	}
	return s.plan
}

// AppendFailed drops the runs that were to follow a failed append.
func (s *Saver) AppendFailed(p *Partition) { s.take(p, len(s.held[p])) }

func (s *Saver) remove(p *Partition) {
	s.take(p, len(s.held[p]))
	for i := range s.saving {
		if s.saving[i].part == p {
			s.saving[i].part = nil
		}
	}
}

// end returns where a log ends after the plan's appends.
func (s *Saver) end(p *Partition) uint64 { return max(p.end(), s.ends[p]) }

func (s *Saver) release(p *Partition, runs ...rfc46.Run) {
	for _, r := range runs {
		s.plan.Appends, s.ends[p] = append(s.plan.Appends, Append{p, r}), max(s.ends[p], r.End())
	}
}

// hold copies a run, because the driver releases the messages after each turn.
func (s *Saver) hold(p *Partition, r rfc46.Run) {
	r.Contents = slices.Clone(r.Contents)
	for i, content := range r.Contents {
		r.Contents[i] = bytes.Clone(content)
		s.heldBytes += heldRecordBytes + len(content)
	}
	s.held[p] = append(s.held[p], r)
}

// take removes and returns the first n held runs of a partition.
func (s *Saver) take(p *Partition, n int) []rfc46.Run {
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

// finish releases or drops the runs that have waited for a request.
func (s *Saver) finish(now time.Time, response *Response) {
	for i, save := range s.saving {
		p, isSaved := save.part, i < len(response.Saved) && response.Saved[i]
		if !isSaved {
			s.retryAt = now.Add(saveBackoff)
		}
		switch {
		case p == nil:
			continue
		case isSaved || response.IsUnsupported:
			p.update(func(m *Memory) { m.epochs, m.gaps.due, m.isUnsaved = save.epochs, save.due, !isSaved })
			s.release(p, s.take(p, save.runs)...)
		case save.runs > 0:
			p.update(func(m *Memory) { m.isUnsaved = true }) // The controller may have saved the new one all the same.
			s.take(p, len(s.held[p]))
			s.plan.Dropped = append(s.plan.Dropped, p)
		}
		if later := s.held[p]; !p.changesHistory(s.end(p), later...) {
			s.release(p, s.take(p, len(later))...)
		}
	}
	s.saving = nil
}

// Request returns the histories to send to the controller, unless a request is in flight. They are those that records wait for, and
// the unsaved ones among the given partitions, which the writer must store. The driver calls it after it has carried out a plan.
func (s *Saver) Request(now time.Time, others []*Partition) (changes []HistoryChange) {
	if len(s.saving) > 0 {
		return nil
	}
	parts := slices.SortedFunc(maps.Keys(s.held), func(a, b *Partition) int { return a.Compare(b.Partition) })
	for _, p := range others {
		if p.memory.Load().isUnsaved && now.After(s.retryAt) && !slices.Contains(parts, p) {
			parts = append(parts, p)
		}
	}
	for _, p := range parts[:min(len(parts), maxHistoryChanges)] {
		held := s.held[p]
		next := save{part: p, epochs: p.epochs(), due: p.dueWith(held), runs: len(held)}
		if len(held) > 0 { // Otherwise appends continue during the request, so the last epoch must stay.
			next.epochs = p.historyWith(held)
		}
		p.serial++
		s.saving = append(s.saving, next)
		h := metadata.DafkaHistory{Serial: p.serial, Epochs: textOf(next.epochs), Gaps: gapsText(next.due)}
		changes = append(changes, HistoryChange{p.Subject, p.TopicID, p.Index, p.leaderEpoch, h})
	}
	return changes
}
