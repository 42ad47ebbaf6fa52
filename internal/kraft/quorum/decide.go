package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// maxProposals bounds those who wait for their turn; more wait in Propose.
const maxProposals = 256

// proposal is one change on its way. Whoever claims it first, Run or a proposer
// who gives up, decides whether decide is called.
type proposal struct {
	decide  func(*metadata.Image) ([]metadata.Record, error)
	early   bool // See Decide.
	claimed atomic.Bool
	decided chan struct{} // Closed when decide has been called.
	done    chan error
	err     error
}

// Propose lets decide look at the newest image and returns when the records
// that it wants are committed and published; a refusal, too, is told when all that
// decide saw is committed. decide is called by another goroutine, at most once, and
// never after Propose has returned. When ctx ends first, the change may still
// happen if decide was called. ErrNotLeader if another node decides, ErrLost if it
// does so by now, and may or may not have the change.
func (q *Quorum) Propose(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	return q.propose(ctx, &proposal{decide: decide})
}

// Decide is like Propose, but returns when the records are committed: who asked does not
// look at this node's image, and should not wait while it makes thousands of logs.
func (q *Quorum) Decide(ctx context.Context, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	return q.propose(ctx, &proposal{decide: decide, early: true})
}

func (q *Quorum) propose(ctx context.Context, p *proposal) error {
	if err := ctx.Err(); err != nil { // Else chance would decide about a request that gives no time.
		return err
	}
	p.decided, p.done = make(chan struct{}), make(chan error, 1)
	select {
	case q.queue <- p:
	case <-ctx.Done():
		return ctx.Err()
	case <-q.stopped:
		return ErrStopped
	}
	select {
	case err := <-p.done:
		return err
	case <-ctx.Done():
		return p.giveUp(ctx.Err())
	case <-q.stopped:
		return p.giveUp(ErrStopped)
	}
}

// giveUp ends a wait: decide is not called any more, or has been, and the
// outcome may have come in the same moment.
func (p *proposal) giveUp(why error) error {
	if p.claimed.CompareAndSwap(false, true) {
		return why
	}
	<-p.decided
	select {
	case err := <-p.done:
		return err
	default:
		return why
	}
}

// Run carries out proposals and takes part in the quorum until ctx ends. Any other
// error is of the disk: then nothing that was not answered may be believed, and the
// process should end.
func (q *Quorum) Run(ctx context.Context) error {
	defer close(q.stopped)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	q.ending = ctx.Done()
	var publishing sync.WaitGroup
	var failed error
	publishing.Go(func() {
		defer cancel()
		failed = q.publish()
	})
	err := q.decide(ctx)
	cancel()
	close(q.steps)
	publishing.Wait()
	q.asking.Wait()
	if err = errors.Join(err, failed); err != nil {
		return fmt.Errorf("quorum: %w", err)
	}
	return nil
}

// call is something that the goroutine which decides does for another.
type call struct {
	do   func() error // An error is of the disk.
	done chan bool    // Whether all went well.
}

// do has the goroutine that decides do something, and returns when all that
// follows from it is on disk. It reports whether that happened.
func (q *Quorum) do(ctx context.Context, do func() error) bool {
	c := call{do, make(chan bool, 1)}
	select {
	case q.calls <- c:
	case <-ctx.Done():
		return false
	case <-q.stopped:
		return false
	}
	return <-c.done
}

// decide is the life of the goroutine that decides.
func (q *Quorum) decide(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		for _, r := range q.raft.Take() {
			q.send(ctx, r)
		}
		if due := q.due(); !due.IsZero() {
			timer.Reset(due.Sub(q.opts.Now()))
		}
		var err error
		select {
		case <-ctx.Done():
			return q.resign()
		case q.beat <- struct{}{}:
		case <-q.space:
			err = q.obey()
		case <-timer.C:
			q.raft.Tick(q.opts.Now())
			if err = q.tend(ctx); err == nil {
				err = q.obey()
			}
		case c := <-q.calls:
			if err = c.do(); err == nil {
				err = q.obey()
			}
			c.done <- err == nil
		case p := <-q.proposals():
			err = q.group(p)
		}
		if err != nil {
			return err
		}
	}
}

// due is when time has something to say, the zero time if never.
func (q *Quorum) due() time.Time {
	due := q.raft.Due()
	if at := q.tended.Add(tendEvery); !due.IsZero() && at.Before(due) {
		return at
	}
	return due
}

// proposals is the queue, or nil while there is no space for what follows, or this
// node is about to lead.
func (q *Quorum) proposals() <-chan *proposal {
	if len(q.steps)+len(q.pending) >= cap(q.steps) || q.raft.Role() == raft.Leader && !q.leads {
		return nil
	}
	return q.queue
}

// obey does what follows from what the machine was told. When it returns,
// requests may leave the node.
func (q *Quorum) obey() error {
	for {
		if err := q.keepState(); err != nil {
			return err
		}
		if at := q.trimmed.Swap(nil); at != nil {
			q.raft.Trimmed(*at)
		}
		if granting, elected := q.raft.Elected(); elected {
			if err := q.beginEpoch(granting); err != nil {
				return err
			}
			continue
		}
		if q.leads && !q.raft.Leads() {
			q.drop()
		}
		if err := q.apply(); err != nil {
			return err
		}
		if q.leads || !q.raft.Leads() || q.next < q.log.End() {
			break
		}
		if wrote, err := q.takeOver(); err != nil {
			return err
		} else if !wrote {
			break
		}
	}
	q.report()
	return nil
}

// beginEpoch writes the first record of a leadership.
func (q *Quorum) beginEpoch(granting []model.NodeID) error {
	var voters []model.NodeID
	for _, v := range q.raft.Voters() {
		voters = append(voters, v.ID)
	}
	err := q.append(record.LeaderChangeBatch(0, q.stored.Epoch, q.opts.Now().UnixMilli(), q.opts.Self, voters, granting))
	if err != nil {
		return err
	}
	return q.sync()
}

// takeOver lets this node decide, on top of all that was committed. It ends what an
// earlier leader left open, and formats a cluster that is new; it reports whether
// it wrote anything.
func (q *Quorum) takeOver() (bool, error) {
	q.leads = true
	end := q.log.End()
	if q.tracker.Open() {
		// Void, and so that no reader of the log waits for its end.
		if err := q.change([]metadata.Record{{Message: wire.NewAbortTransactionRecord()}}, nil); err != nil {
			return false, err
		}
	}
	if q.tracker.Image().Feature(metadata.MetadataVersion) == 0 {
		if err := q.change(q.format, nil); err != nil {
			return false, err
		}
		// Observers read the log, and have no snapshot that names the voters.
		if voters := q.raft.Voters(); len(voters) > 1 {
			if err := q.changeVoters(voters); err != nil {
				return false, err
			}
		}
	}
	if q.log.End() == end {
		return false, nil
	}
	return true, q.sync()
}

// drop forgets what was decided and not committed: another decides now.
func (q *Quorum) drop() {
	for _, s := range q.pending {
		if s.proposal == nil {
			continue
		}
		if s.image == nil {
			s.proposal.done <- ErrNotLeader // Nothing was to happen.
		} else {
			s.proposal.done <- ErrLost
		}
	}
	q.pending, q.leads = nil, false
	q.tracker, q.next = metadata.NewTracker(q.given), q.given.End()
}

// sync makes the log durable, which is this voter's part of committing it.
func (q *Quorum) sync() error {
	// A log that has failed fails here: what it appended is of no worth.
	if err := q.log.Sync(); err != nil {
		return err
	}
	q.raft.Synced(q.opts.Now(), q.log.End())
	return nil
}

// group carries out a proposal and those that came with it, under one sync.
// Nobody is answered before it, not even who is refused: the reason may be a
// change that a crash would take back.
func (q *Quorum) group(first *proposal) error {
	q.carryOut(first)
	for n := 1; n < maxProposals && len(q.queue) > 0 && len(q.steps)+len(q.pending) < cap(q.steps); n++ {
		q.carryOut(<-q.queue) // Nobody else receives.
	}
	if !q.leads {
		return nil
	}
	if err := q.sync(); err != nil {
		return err
	}
	return q.obey()
}

// carryOut decides and appends, unless the proposer has given up.
func (q *Quorum) carryOut(p *proposal) {
	if !p.claimed.CompareAndSwap(false, true) {
		return
	}
	if !q.leads {
		close(p.decided)
		p.done <- ErrNotLeader
		return
	}
	var records []metadata.Record
	records, p.err = p.decide(q.tracker.Image())
	close(p.decided)
	if p.err == nil && len(records) > 0 {
		if p.err = q.change(records, p); p.err == nil {
			return
		}
	}
	q.pending = append(q.pending, step{end: q.log.End(), proposal: p})
}

// change makes records a part of the log and of the image; it is not synced
// yet. On an error nothing has changed.
func (q *Quorum) change(records []metadata.Record, p *proposal) error {
	if len(records) > 1 {
		records = transaction(records)
	}
	before := *q.tracker
	delta, err := q.tracker.Apply(q.log.End(), records)
	if err != nil {
		return err
	}
	batch, err := q.encode(records)
	if err == nil {
		err = q.append(batch)
	}
	if err != nil {
		*q.tracker = before
		return err
	}
	q.note(batch)
	s := q.step(delta)
	s.proposal = p
	q.pending = append(q.pending, s)
	return nil
}

func transaction(records []metadata.Record) []metadata.Record {
	out := append(make([]metadata.Record, 0, len(records)+2), metadata.Record{Message: wire.NewBeginTransactionRecord()})
	return append(append(out, records...), metadata.Record{Message: wire.NewEndTransactionRecord()})
}

func (q *Quorum) encode(records []metadata.Record) (record.Batch, error) {
	q.builder.Reset(record.BuilderOptions{})
	now := q.opts.Now().UnixMilli()
	for _, r := range records {
		value, err := wire.AppendMetadataRecord(nil, r.Message, r.Version)
		if err != nil {
			return nil, err
		}
		if err := q.builder.Add(record.Record{Timestamp: now, Value: value}); err != nil {
			return nil, err
		}
	}
	_, batch, err := q.builder.Build(nil)
	return batch, err
}

// append writes a batch of this leader's, from the reserve if the disk is full.
func (q *Quorum) append(b record.Batch) error {
	err := q.write(func() error {
		_, _, err := q.log.Append(b, q.stored.Epoch, q.opts.Now())
		return err
	})
	if err != nil {
		return err
	}
	return q.tell(b)
}

// tell tells the machine of a batch that was appended.
func (q *Quorum) tell(b record.Batch) error {
	voters, err := votersIn(b)
	q.static = q.static && voters == nil
	q.raft.Appended(b.LeaderEpoch(), b.End(), voters)
	return err
}
