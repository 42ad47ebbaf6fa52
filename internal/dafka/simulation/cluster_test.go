package simulation

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// cluster is the logs and the metadata that outlast a bridge. It makes no decisions, but delays, fails and loses what it may.
type cluster struct {
	w           *simulation
	topics      []*kafkaTopic
	leaderEpoch model.Epoch
	delayed     []bridgestate.HistoryChange // Their requests have timed out, but may still arrive.

	skipped map[rfc46.Partition]rfc46.Ranges // It includes the gaps of retired partitions.
	got     map[record]bool
}

type kafkaTopic struct {
	name    string
	id      model.TopicID
	entries []string
	logs    []*kafkaLog
}

func newCluster(w *simulation) *cluster {
	return &cluster{w: w, skipped: map[rfc46.Partition]rfc46.Ranges{}, got: map[record]bool{}}
}

func (c *cluster) topic(name string) *kafkaTopic {
	if i := slices.IndexFunc(c.topics, func(t *kafkaTopic) bool { return t.name == name }); i >= 0 {
		return c.topics[i]
	}
	c.topics = append(c.topics, &kafkaTopic{name: name, id: model.TopicID{byte(len(c.topics) + 1)}})
	return c.topic(name)
}

func (t *kafkaTopic) String() (text string) {
	for i, l := range t.logs {
		var epochs rfc46.History
		_ = epochs.UnmarshalText([]byte(l.saved.Epochs)) // The text is only for a failure's report.
		text += fmt.Sprintf("\n%s: end %d, epochs %v, gaps %v", t.entries[i], l.committed, epochs, l.savedGaps())
	}
	return text
}

func (c *cluster) placements() (all []bridgestate.Placement) {
	for _, t := range c.topics {
		all = append(all, bridgestate.Place(t.name, t.id, t.entries)...)
	}
	return all
}

// admit gives a new producer a partition, and reports whether it was new.
func (c *cluster) admit(p rfc46.Partition) bool {
	t := c.topic(p.Subject)
	if slices.Contains(t.entries, p.Address) {
		return false
	}
	t.entries, t.logs = append(t.entries, p.Address), append(t.logs, &kafkaLog{cluster: c})
	return true
}

func (c *cluster) retire(r bridgestate.Retirement) {
	t := c.topic(r.Subject)
	if entries, isDue := r.Apply(t.id, t.entries); isDue && !c.w.shouldFail(4) {
		saved, _ := r.Inherited()
		t.entries, t.logs = entries, append(t.logs, &kafkaLog{cluster: c, saved: saved})
	}
}

// saveHistories serves a request, or lets it time out. It also serves an earlier one that did, before or after the new one.
func (c *cluster) saveHistories(changes []bridgestate.HistoryChange) *bridgestate.Response {
	if c.w.shouldFail(2) {
		c.save(c.delayed)
	}
	if c.w.shouldFail(6) {
		c.w.events["history timeout"]++
		if c.delayed = changes; c.w.shouldFail(2) {
			c.save(changes)
		}
		return &bridgestate.Response{}
	}
	saved := c.save(changes)
	c.save(c.delayed)
	return &bridgestate.Response{Saved: saved}
}

func (c *cluster) save(changes []bridgestate.HistoryChange) (saved []bool) {
	for _, change := range changes {
		l := c.topic(change.Topic).logs[change.Index]
		isCurrent := change.Supersedes(c.leaderEpoch, l.saved)
		if saved = append(saved, isCurrent); isCurrent {
			l.saved = change.History
		}
	}
	return saved
}

// failOver begins a leader epoch. The old leader's last request and its uncommitted records may be lost.
func (c *cluster) failOver(inFlight []bridgestate.HistoryChange) {
	if c.w.shouldFail(2) {
		c.save(inFlight)
	}
	c.leaderEpoch, c.delayed = c.leaderEpoch+1, inFlight
	for _, t := range c.topics {
		for _, l := range t.logs {
			if len(l.tail) > 0 && c.w.shouldFail(2) {
				c.w.events["truncation"]++
				l.tail = l.tail[:c.w.rng.IntN(len(l.tail))]
			}
		}
	}
}

// kafkaLog is a Kafka partition that keeps only its uncommitted records.
type kafkaLog struct {
	*cluster
	committed uint64
	tail      []publishedRecord
	saved     metadata.DafkaHistory
}

func (l *kafkaLog) savedGaps() (all rfc46.Ranges) {
	var gaps rfc46.Gaps
	l.w.must(gaps.UnmarshalText([]byte(l.saved.Gaps)))
	for _, g := range gaps {
		all = append(all, g.Range)
	}
	return all
}

// append appends a run, or fails after a part of it.
func (l *kafkaLog) append(p *bridgestate.Partition, run rfc46.Run) bool {
	for i, content := range run.Contents {
		if l.w.shouldFail(100) {
			l.w.events["failed append"]++
			return false
		}
		r := newRecord(p.Partition, run.First+uint64(i), content)
		_, end := l.Bounds()
		if r.sequence < end || !l.w.published[r] {
			l.w.fatalf("the bridge appends %v at %d", r, end)
		}
		if l.tail = append(l.tail, publishedRecord{r, run.Epoch}); r.sequence > end {
			p.NoteAbsent(end, r.sequence)
			l.skipped[p.Partition] = l.skipped[p.Partition].Union(l.savedGaps().Within(rfc46.Span(0, r.sequence)))
		}
	}
	return true
}

// commit lets Kafka consumers read and delete the log's records, unless replication lags. It reports whether there were any.
func (l *kafkaLog) commit() bool {
	if len(l.tail) == 0 || l.w.shouldFail(2) {
		return false
	}
	for _, r := range l.tail {
		l.got[r.record], l.committed = true, r.sequence+1
	}
	l.tail = nil
	return true
}

// Bounds implements [bridgestate.Log].
func (l *kafkaLog) Bounds() (start, end uint64) {
	if len(l.tail) == 0 {
		return l.committed, l.committed
	}
	return l.committed, l.tail[len(l.tail)-1].sequence + 1
}

// Committed implements [bridgestate.Log].
func (l *kafkaLog) Committed() (uint64, bool) { return l.committed, true }

// EpochAt implements [bridgestate.Log].
func (l *kafkaLog) EpochAt(sequence uint64) (rfc46.Epoch, error) {
	if i := slices.IndexFunc(l.tail, func(r publishedRecord) bool { return r.sequence == sequence }); i >= 0 {
		return l.tail[i].epoch, nil
	}
	return rfc46.Epoch{}, nil
}

// Next implements [bridgestate.Log].
func (l *kafkaLog) Next(sequence uint64) uint64 {
	if i := slices.IndexFunc(l.tail, func(r publishedRecord) bool { return r.sequence >= sequence }); i >= 0 {
		return l.tail[i].sequence
	}
	return sequence
}
