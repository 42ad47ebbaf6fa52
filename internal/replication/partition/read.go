package partition

import (
	"cmp"
	"errors"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// Isolation is how far a reader may see.
type Isolation int8

// Kafka's isolation levels.
const (
	Uncommitted Isolation = iota // Everything below the commit point.
	Committed                    // Nothing of open transactions.
	Everything                   // To the end of the log: for followers.
)

// State is what a partition's offsets are at one moment.
type State struct {
	Start     model.Offset // First offset that exists.
	Committed model.Offset // High watermark.
	Stable    model.Offset // Last stable offset: LSO.
	End       model.Offset // Log end, committed or not.
	Epoch     model.Epoch
	// Nearby says that clients were sent to followers in this epoch: these want to know
	// at once what is committed. Else that comes with the next records, or the end of a
	// follower's wait, which saves each of them a question for each append.
	Nearby bool
	// NewLeader says that the high watermark may still be below one that an earlier leader exposed.
	NewLeader bool
	// Replicated says that the ISR has other members, UnderMinISR that it has too few for the high
	// watermark to rise.
	Replicated, UnderMinISR bool
}

// Readable is how far a reader of that isolation may read.
func (s State) Readable(i Isolation) model.Offset {
	switch i {
	case Committed:
		return s.Stable
	case Everything:
		return s.End
	}
	return s.Committed
}

// State returns the offsets, after comparing the epoch that the caller
// believes in. Only the leader says so.
func (p *Partition) State(believes model.Epoch) (State, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stateForLocked(&Want{Believes: believes})
}

// LocalState is State for any replica, also a follower.
func (p *Partition) LocalState(believes model.Epoch) (State, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.stateLocked(), cmp.Or(p.openLocked(), p.checkEpochLocked(believes))
}

// openLocked returns why this replica can answer nothing, whatever its role.
func (p *Partition) openLocked() error {
	if p.mu.failed == nil && p.mu.closed {
		return ErrNotLeader
	}
	return p.mu.failed
}

// stateForLocked is the state for a reader, if this replica serves him.
func (p *Partition) stateForLocked(w *Want) (State, error) {
	s, err := p.stateLocked(), p.usableLocked()
	switch {
	case err == nil:
	case w.Isolation == Everything && p.mu.failed == nil && p.mu.replica.Leads():
		err = nil // It has resigned: what it appended is still being committed.
	case w.Anywhere:
		if follows := p.followsLocked(model.NoEpoch); !errors.Is(follows, ErrNotFollower) {
			err = follows
		}
	case w.Isolation == Everything:
		err = p.chainsLocked(w)
	}
	if p.mu.failed == nil { // As in Kafka, a wrong epoch takes precedence over a wrong role.
		err = cmp.Or(p.checkEpochLocked(w.Believes), err)
	}
	return s, err
}

func (p *Partition) stateLocked() State {
	committed, start := p.mu.replica.Committed(), p.Log().Start()
	return State{
		// What a transaction holds may have been deleted.
		Start: start, Committed: committed, Stable: max(start, p.mu.producers.Stable(committed)),
		End: p.Log().End(), Epoch: p.mu.replica.Epoch(), Nearby: p.mu.nearby,
		NewLeader: !p.mu.replica.KnowsCommitted(), Replicated: p.mu.replica.HasFollowersInSync(), UnderMinISR: p.mu.replica.TooFewInSync(),
	}
}

// Read is what a reader is given.
type Read struct {
	State State
	// View is empty when there is nothing to read yet. The reader closes it.
	View commitlog.View
	// Diverged is set instead when the reader's last record is not in this log:
	// it should go back to End of Epoch (KIP-595).
	Diverged *EpochEnd
	// RemovedEnd is set for a follower whose fetch offset is below [commitlog.Log.RemovedEnd].
	RemovedEnd model.Offset
}

// EpochEnd is where an epoch ends in the log.
type EpochEnd struct {
	Epoch model.Epoch
	End   model.Offset
}

// Want is what a reader asks for.
type Want struct {
	From      model.Offset
	MaxBytes  int
	Isolation Isolation
	Believes  model.Epoch // The leader epoch the reader knows, or NoEpoch.
	LastEpoch model.Epoch // The epoch of the last record it has, or NoEpoch.
	AtLeast   bool        // Give one whole batch even if it exceeds MaxBytes.
	// Anywhere lets a follower answer, as far as it knows the log to be committed
	// (KIP-392).
	Anywhere bool

	// Follower is who asks for Everything. It has all before From and, of that, all
	// before Synced on disk; NoOffset if it does not say.
	Follower isr.Follower
	Synced   model.Offset
	Start    model.Offset // The follower's log start offset.
	Now      time.Time
}

// Read returns whole batches from the one that contains the offset on, as far
// as the reader may see. A follower's question is a report, too: what all have that
// are in sync is committed.
func (p *Partition) Read(w Want) (Read, error) {
	p.mu.Lock()
	s, err := p.stateForLocked(&w)
	leads := p.mu.replica.Leads()
	p.mu.Unlock()
	r := Read{State: s}
	switch {
	case err != nil:
		return r, err
	case !leads && w.Isolation == Everything && w.From >= s.End:
		return r, nil // The reader has what there is, or more.
	}
	if w.LastEpoch > model.NoEpoch {
		end, err := p.epochEnd(s, w.LastEpoch)
		if err != nil {
			return r, err
		}
		if end.Epoch == model.NoEpoch || end.End == model.NoOffset || w.From < s.Start {
			return r, ErrOutOfRange
		}
		if end.Epoch < w.LastEpoch || end.End < w.From {
			r.Diverged = &end
			return r, nil
		}
	}
	// A reader may stand anywhere in the log: above what it may see it waits.
	if w.From < s.Start || w.From > s.End {
		return r, ErrOutOfRange
	}
	if w.Isolation == Everything && leads {
		if s, err = p.reported(&w); err != nil {
			return r, err
		}
		r.State = s
		p.noteCatchUp(&w, s)
	}
	limit := s.Readable(w.Isolation)
	if w.From >= limit || w.MaxBytes <= 0 && !w.AtLeast {
		return r, nil
	}
	log := p.Log()
	view, err := log.ReadChecked(w.From, limit, w.MaxBytes, w.AtLeast)
	if errors.Is(err, commitlog.ErrClosed) && log != p.Log() { // It moved.
		view, err = p.Log().ReadChecked(w.From, limit, w.MaxBytes, w.AtLeast)
	}
	switch {
	case errors.Is(err, commitlog.ErrOutOfRange): // Retention came between.
		r.State.Start = p.Log().Start()
		return r, ErrOutOfRange
	case err != nil:
		return r, p.readFailed(err)
	}
	if w.Isolation == Everything {
		if r.RemovedEnd, err = p.removedEndFor(w.From); err != nil {
			view.Close()
			return r, p.readFailed(err)
		}
	}
	r.View = view
	return r, nil
}

// readFailed sorts what can go wrong when reading. A disk that fails ends the
// partition; a shortage of the process is this reader's problem alone.
func (p *Partition) readFailed(err error) error {
	switch {
	case errors.Is(err, commitlog.ErrClosed):
		return ErrNotLeader
	case errors.Is(err, commitlog.ErrDamaged): // The log stays online, so that it can be repaired.
		return err
	case shortage(err):
		return offline(err)
	}
	p.Fail(err)
	return p.Err()
}

// Aborted returns the aborted transactions that overlap [from, upTo).
func (p *Partition) Aborted(from, upTo model.Offset) ([]commitlog.AbortedTxn, error) {
	return p.Log().Aborted(from, upTo)
}

// Acknowledged tells how an append stands: done when everything before end is
// committed, an error when another leads, or has led since the epoch it was made in.
func (p *Partition) Acknowledged(end model.Offset, epoch model.Epoch) (done bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !p.ownLocked(epoch):
		// What is at these offsets now may be another leader's.
		return false, ErrNotLeader
	case p.mu.replica.Committed() >= end:
		return true, nil
	case p.mu.failed != nil:
		return false, p.mu.failed
	case !p.mu.replica.Leads():
		return false, ErrNotLeader
	}
	return false, nil
}

// Holds reports whether this replica has done its part for what is before end to be committed.
func (p *Partition) Holds(end model.Offset) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.replica.Holds(end)
}

// AwaitCommitted wakes who when the commit point reaches end, or when it never
// will. It reports false, and registers nothing, when there is nothing to wait
// for.
func (p *Partition) AwaitCommitted(end model.Offset, epoch model.Epoch, who Waker) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.failed != nil || !p.mu.replica.Leads() || !p.ownLocked(epoch) ||
		p.mu.replica.Committed() >= end {
		return false
	}
	p.mu.waiters.commits = insertByEnd(p.mu.waiters.commits, commitWait{end, who})
	return true
}

// insertByEnd keeps the order; nearly always the new one is the last.
func insertByEnd(s []commitWait, c commitWait) []commitWait {
	s = append(s, c)
	for i := len(s) - 1; i > 0 && s[i-1].end > s[i].end; i-- {
		s[i-1], s[i] = s[i], s[i-1]
	}
	return s
}

// ForgetCommit takes back AwaitCommitted.
func (p *Partition) ForgetCommit(who Waker) {
	p.mu.Lock()
	p.mu.waiters.forgetCommit(who)
	p.mu.Unlock()
}

// AwaitData registers a fetch that saw the partition in state seen and found
// too little. It reports false, and registers nothing, when there has been
// something new since: the fetch should look again.
func (p *Partition) AwaitData(seen State, n *Need) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.stateLocked()
	if p.mu.failed != nil || p.mu.closed && n.isolation != Everything || s.Epoch != seen.Epoch ||
		s.Readable(n.isolation) != seen.Readable(n.isolation) || n.isolation == Everything && s.Nearby && s.Committed != seen.Committed {
		return false
	}
	p.mu.waiters.awaitRead(n)
	return true
}

// ForgetData takes back AwaitData.
func (p *Partition) ForgetData(n *Need) {
	p.mu.Lock()
	p.mu.waiters.forgetRead(n)
	p.mu.Unlock()
}

// Start is the first offset of this replica, whether it leads or not.
func (p *Partition) Start() model.Offset { return p.Log().Start() }

// End is behind the last record of this replica, committed or not.
func (p *Partition) End() model.Offset { return p.Log().End() }

// OffsetForTime is [commitlog.Log.OffsetForTime]. What it finds may not be committed.
func (p *Partition) OffsetForTime(timestamp int64) (commitlog.TimePoint, error) {
	return p.Log().OffsetForTime(timestamp)
}

// MaxTimestamp is [commitlog.Log.MaxTimestamp]. What it finds may not be committed.
func (p *Partition) MaxTimestamp() (commitlog.TimePoint, error) { return p.Log().MaxTimestamp() }

// EpochAt is the leader epoch of the record at an offset. Kafka's leader notes
// its epoch when it is elected, we note it with the first record; an epoch
// without records begins at the end all the same.
func (p *Partition) EpochAt(o model.Offset) (model.Epoch, error) {
	epoch, err := p.Log().EpochAt(o)
	if err == nil && (epoch == model.NoEpoch || o >= p.Log().End()) {
		epoch, _ = p.Epoch()
	}
	return epoch, err
}

// EpochEnd tells where an epoch ends in the log: see [commitlog.Log.EpochEnd].
// The current epoch ends at the end.
func (p *Partition) EpochEnd(believes, of model.Epoch) (EpochEnd, error) {
	s, err := p.State(believes)
	if err != nil {
		return EpochEnd{}, err
	}
	return p.epochEnd(s, of)
}

func (p *Partition) epochEnd(s State, of model.Epoch) (EpochEnd, error) {
	switch {
	case of == s.Epoch:
		return EpochEnd{of, s.End}, nil
	case of < model.NoEpoch: // Kafka takes it for one before the first.
		return EpochEnd{of, s.Start}, nil
	}
	epoch, end, err := p.Log().EpochEnd(of)
	if err == nil && of > model.NoEpoch && of < s.Epoch && epoch == model.NoEpoch {
		// Above all that the log holds, below what this leader would note.
		last, err := p.Log().LastEpoch()
		switch {
		case err == nil && last > of: // An append came between.
			epoch, end, err = p.Log().EpochEnd(of)
			return EpochEnd{epoch, end}, err
		case err == nil && last != model.NoEpoch:
			return EpochEnd{last, s.End}, nil
		}
		return EpochEnd{of, s.End}, nil
	}
	return EpochEnd{epoch, end}, err
}
