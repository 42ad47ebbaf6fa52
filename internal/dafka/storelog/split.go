package storelog

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

var errUnreadable = errors.New("the records have just been deleted or found damaged")

// Split gives up branches. Only the goroutine that appends may call it.
func (l *Logs) Split(splits []rfc46.Split) {
	for i := range splits {
		s := &splits[i]
		l.appender.split = append(l.appender.split, s.Partition)
		p := l.find(s.Partition)
		if p == nil {
			continue
		}
		err := l.split(p, s)
		p.hasBranch.Store(err != nil)
		if l.changed(p); err != nil && l.opts.Now().Sub(l.appender.splitLoggedAt) >= errorLogInterval {
			l.appender.splitLoggedAt = l.opts.Now()
			l.opts.Log.Error("cannot give up a branch, not storing further records of its partition", "topic", s.Subject, "producer", s.Address, "from", s.From, "err", err)
		}
	}
}

func (l *Logs) split(p *Partition, s *rfc46.Split) error {
	if s.Copy != "" {
		return l.copyToBranch(p, s.Range, s.Copy, "a bridge may have missed records, copying them to their own partition")
	}
	pieces, removed := p.piecesFrom(s.Range)
	why := commitlog.ReasonSuperseded
	for _, r := range removed {
		if s.IsLostAtSource() {
			why = commitlog.ReasonElection // The log keeps a copy for the operator.
			l.opts.Log.Warn("truncating records that a published topic has lost", "topic", s.Subject, "producer", s.Address, "from", r.From, "to", r.To)
		} else if err := l.copyToBranch(p, r, l.branchName(p, r.To-1), "sequence numbers were used twice, moving one branch to its own partition"); err != nil {
			return err
		}
	}
	for _, x := range pieces {
		if err := l.keepStartOfBatch(p, x, s.From); err != nil {
			return err
		}
	}
	l.touch(p)
	for _, x := range pieces {
		err := x.Truncate(model.Offset(s.From), why)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, io.ErrUnexpectedEOF) {
			err = l.rewriteBefore(p, x, s.From, why)
		}
		if p.forgetFrom(x, min(x.End(), x.storedEnd())); err != nil {
			return err
		}
	}
	return nil
}

// piecesFrom returns the logs that must be truncated to remove a range, and the records that go with that. A damaged log may
// continue after the range.
func (p *Partition) piecesFrom(r rfc46.Range) (pieces []*piece, removed rfc46.Ranges) {
	for _, x := range slices.SortedFunc(slices.Values(p.pieces()), func(a, b *piece) int { return cmp.Compare(a.Start(), b.Start()) }) {
		if uint64(x.Start()) < r.To && uint64(x.End()) > r.From {
			pieces, r.To = append(pieces, x), max(r.To, uint64(x.End()))
		}
	}
	h := p.Holding()
	return pieces, h.Held().Within(rfc46.Ranges{r})
}

func (l *Logs) branchName(p *Partition, last uint64) string {
	if tip := l.epochAt(p, last).ID; tip != 0 {
		return tip.BranchName()
	}
	return l.address
}

// copyToBranch durably copies a range of records to the partition of their branch, and logs the event.
func (l *Logs) copyToBranch(p *Partition, r rfc46.Range, name, event string) error {
	branch := p.Branch(r.From, name)
	has := l.Holding(branch)
	for _, lacks := range rfc46.Span(max(r.From, has.Start), r.To).Without(has.Held()) {
		err := l.readRuns(p, lacks, func(runs []rfc46.Run) error {
			for i := range runs {
				runs[i].Partition, runs[i].Epoch, runs[i].FollowsExpired = branch, rfc46.Epoch{}, runs[i].First == r.From
			}
			return l.Append(runs)[branch]
		})
		if err != nil {
			return err
		}
	}
	l.opts.Log.Warn(event, "topic", p.Subject, "producer", p.Address, "from", r.From, "to", r.To, "branch", branch.Address)
	return l.syncNow(l.find(branch).pieces())
}

// readRuns passes a range of records to each, in parts.
func (l *Logs) readRuns(p *Partition, r rfc46.Range, each func([]rfc46.Run) error) error {
	reader := l.NewReader()
	for next := r.From; next < r.To; {
		var runs []rfc46.Run
		_, err := reader.Read(p.Partition, next, r.To, func(content []byte, timestamp int64, e rfc46.Epoch) bool {
			if at, n := time.UnixMilli(timestamp), len(runs); n == 0 || !runs[n-1].Time.Equal(at) || runs[n-1].Epoch != e {
				runs = append(runs, rfc46.Run{Partition: p.Partition, First: next, Time: at, Epoch: e})
			}
			last := &runs[len(runs)-1]
			last.Contents, next = append(last.Contents, content), next+1
			return true
		})
		if len(runs) == 0 {
			return cmp.Or(err, errUnreadable)
		}
		if err := cmp.Or(err, each(runs)); err != nil {
			return err
		}
	}
	return nil
}

// keepStartOfBatch copies the records before a sequence number in its batch to a new log, because truncation removes whole batches.
func (l *Logs) keepStartOfBatch(p *Partition, x *piece, end uint64) error {
	batches, err := l.NewReader().read(p, x, end-1, end)
	if err != nil || len(batches) == 0 || uint64(batches[0].End()) == end {
		return err
	}
	return l.copyToNewLog(p, rfc46.Range{From: uint64(max(batches[0].BaseOffset(), x.Start())), To: end})
}

// rewriteBefore takes the place of a truncation that a missing or shortened segment prevents. It copies the records before a
// sequence number that no other log has, and empties the log.
func (l *Logs) rewriteBefore(p *Partition, x *piece, end uint64, why commitlog.Reason) error {
	only := x.held().Within(rfc46.Span(0, end))
	for _, other := range p.pieces() {
		if other != x {
			only = only.Without(other.held())
		}
	}
	for _, r := range only {
		if err := l.copyToNewLog(p, r); err != nil {
			return err
		}
	}
	return x.TruncateFullyAndStartAt(x.Start(), why)
}

func (l *Logs) copyToNewLog(p *Partition, r rfc46.Range) error {
	e := &entry{Partition: p.Partition, first: model.Offset(r.From)}
	if err := l.assignNumbers([]*entry{e}); err != nil {
		return err
	}
	kept, err := l.createLog(e, e.first)
	if err != nil {
		return err
	}
	err = l.readRuns(p, r, func(runs []rfc46.Run) (err error) {
		for i := 0; i < len(runs) && err == nil; i++ {
			err = l.write(kept, &runs[i])
		}
		return err
	})
	if err = cmp.Or(err, l.syncNow([]*piece{kept})); err == nil {
		kept.stored.Store(int64(kept.End()))
	}
	return err
}

// syncNow makes logs durable whatever the options say, because their originals are about to be truncated.
func (l *Logs) syncNow(pieces []*piece) error {
	return errors.Join(append(l.sync(pieces), l.dir.SyncEntries())...)
}
