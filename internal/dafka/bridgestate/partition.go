package bridgestate

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// ErrOtherBranch means that a run contradicts the records that the log already has.
var ErrOtherBranch = errors.New("the partition has other records with the same sequence numbers")

// Log is the leader's replica of a Kafka partition, whose offsets are sequence numbers.
type Log interface {
	// Bounds returns the log start offset and the log end offset.
	Bounds() (start, end uint64)
	// Committed returns the end of the records that the mesh may read. It reports false if the node no longer leads.
	Committed() (end uint64, ok bool)
	// EpochAt returns the epoch of a record, which need not be committed, or the zero Epoch if the log lacks it.
	EpochAt(sequence uint64) (rfc46.Epoch, error)
	// Next returns the first record from a sequence number on. It returns that number if it finds none.
	Next(sequence uint64) uint64
}

// Cell holds a partition's [Memory]. The driver provides it, because several of its goroutines may use one partition.
type Cell interface {
	Load() *Memory
	CompareAndSwap(old, next *Memory) bool
}

// Memory is what a leader knows of a partition besides its log. It is immutable.
type Memory struct {
	// epochs includes those of deleted records. It is written ahead of the log, and only when the epoch changes or records are
	// skipped. So it describes the log only after [endingAt].
	epochs rfc46.History
	// isChecked is set once epochs has been compared with the log, and isUnsaved if the controller may have other ones.
	isChecked, isUnsaved bool
	gaps                 gaps
}

// Partition is a placement for as long as this node leads it in one leader epoch.
type Partition struct {
	Placement
	Log         Log
	leaderEpoch model.Epoch
	memory      Cell

	serial int64 // That of the last request to save the history. Only the Saver uses it.
	// hasEpochs is set once the Writer has heard of an epoch, so that other partitions cost it no read. Only the Writer uses it.
	hasEpochs bool
}

// NewPartition returns the state of a new leader, given an empty cell and the history in the metadata. It does not read the log.
func NewPartition(at Placement, leaderEpoch model.Epoch, log Log, memory Cell, saved metadata.DafkaHistory) *Partition {
	m := &Memory{gaps: gaps{due: parseGaps(saved.Gaps)}}
	if m.epochs.UnmarshalText([]byte(saved.Epochs)) != nil {
		m.epochs = nil
	}
	memory.CompareAndSwap(nil, m)
	return &Partition{Placement: at, Log: log, leaderEpoch: leaderEpoch, memory: memory, serial: saved.Serial}
}

// update replaces the memory with a changed copy. It may call change more than once.
func (p *Partition) update(change func(*Memory)) {
	for {
		old := p.memory.Load()
		next := *old
		if change(&next); p.memory.CompareAndSwap(old, &next) {
			return
		}
	}
}

// bounds returns those of the log under the partition's address.
func (p *Partition) bounds() (start, end uint64) {
	start, end = p.Log.Bounds()
	return max(p.First, start), max(p.First, end)
}

func (p *Partition) end() uint64 {
	_, end := p.bounds()
	return end
}

// Holding returns the records that the mesh can read, without their tips. It is zero if the node no longer leads.
func (p *Partition) Holding() rfc46.Holding {
	committed, ok := p.Log.Committed()
	if !ok {
		return rfc46.Holding{}
	}
	start, logEnd := p.Log.Bounds()
	end, absent := max(p.First, committed), p.memory.Load().gaps.absent
	if p.Role == Prefix { // Its records were committed, even if a new leader does not know that yet.
		end, absent = p.Limit, absent.Union(rfc46.Span(logEnd, p.Limit))
	}
	start = min(max(p.First, start), end)
	first := p.BeforeSkipped(start) // The log starts after these records, but retention has not deleted them.
	return rfc46.Holding{Start: first, End: end, Gaps: absent.Union(rfc46.Span(first, start)).Within(rfc46.Span(first, end))}
}

// Unstored returns the part of a run that the log lacks. An earlier leader may have appended the rest without seeing it committed.
func (p *Partition) Unstored(r rfc46.Run) (rfc46.Run, error) {
	_, end := p.Log.Bounds()
	if end <= r.First {
		return r, nil
	}
	n := min(end, r.End()) - r.First
	r.First, r.Contents = r.First+n, r.Contents[n:]
	if r.Epoch.ID == 0 {
		return r, nil
	}
	has, err := p.Log.EpochAt(r.First - 1) // If this record agrees, the earlier ones do too.
	if has.ID.Contradicts(r.Epoch.ID) {
		err = ErrOtherBranch
	}
	return r, err
}

// TipsOf returns the tips of ranges, as far as their epochs are known.
func TipsOf(held rfc46.Ranges, epochAt func(uint64) rfc46.Epoch) (tips []rfc46.Tip) {
	for _, r := range held {
		if e := epochAt(r.To - 1); e.ID != 0 {
			tips = append(tips, rfc46.Tip{Epoch: e, Last: r.To - 1})
		}
	}
	return tips
}
