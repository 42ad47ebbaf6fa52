package recordcmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/model"
)

// groupMember reads topics as a member of a group.
type groupMember struct {
	*session
	reader   *browse.Reader
	group    string
	writeErr error // The error from the last write of output.
	// The consumer reports partitions without a committed offset one at a time. At the first report, the start offsets
	// of all of them are looked up together. They stay in lookedUp until the consumer returns something else.
	lookups  []*arrivals
	lookedUp extents
	// unplaced has the reported partitions whose lookups are still running. The others are read meanwhile.
	unplaced map[model.Partition]bool
	// ends has the high watermarks at the start of the command, as endLookup delivers them. Both are nil with --follow.
	ends         lookup.Offsets
	endLookup    *arrivals
	transactions *transactionWait
}

// runGroup consumes as a group member until ctx ends, the record limit is reached or, without --follow, all
// existing records are read.
func (f *consumeFlags) runGroup(d *session) error {
	end := process.DelaySIGPIPE() // A member that dies without leaving the group blocks its partitions.
	o := d.consumerOptions()
	o.Group, o.Topics, o.CommitEvery = f.group, d.topics, -1
	g := &groupMember{session: d, group: f.group, lookedUp: extents{}, unplaced: map[model.Partition]bool{}}
	o.OnRevoked, o.OnLost = g.forget, g.forget
	g.reader = browse.NewReader(d.m, o, d.onDeleted)
	if !f.follow {
		g.ends, g.endLookup, g.transactions = lookup.Offsets{}, g.lookUpEnds(d.parts), d.newTransactionWait()
		defer func() { g.endLookup.stop() }()
	}

	stopWatching := d.watchCoordinator(func() bool {
		_, _, belongs := g.reader.Membership()
		return belongs
	})
	err := d.explain(g.read())
	stopWatching()
	for _, a := range g.lookups {
		a.stop()
	}

	// Leave the group even after an interrupt.
	ctx, cancel := f.WithTimeout(context.WithoutCancel(d.ctx))
	defer cancel()
	err = errors.Join(err, g.reader.Close(ctx))
	end(g.writeErr)
	return err
}

// read prints records until a stop condition is met, and commits the offsets of printed records.
func (g *groupMember) read() error {
	left, waiting := g.flags.number, false
	for {
		records, err := g.reader.Next(g.ctx)
		none := new(consume.OffsetError)
		switch {
		case errors.As(err, &none):
			if err := g.seekToStart(none.Partition); err != nil {
				return err
			}
			continue
		case err != nil:
			return fmt.Errorf("group %s: %w", phrase.Printable(g.group), err)
		}
		clear(g.lookedUp)
		records, shown, err := g.showMatches(records, left)
		if err != nil {
			return g.stopAfter(records, err)
		}
		g.writeErr = g.flush(len(g.lookups) > 0)
		if errors.Is(g.writeErr, errLimitReached) {
			return g.endIdle()
		} else if g.writeErr != nil {
			return g.writeErr
		}
		if left > 0 && shown == left {
			return g.finishWith(records)
		}
		left -= shown
		if err := g.evenIfInterrupted(g.reader.Commit); err != nil && !errors.Is(err, consume.ErrNotAssigned) { // If the partitions were reassigned, their new owner reads the records again.
			return err
		}
		if err := g.placeArrived(); err != nil {
			return err
		}

		_, _, belongs := g.reader.Membership()
		switch assigned := g.reader.Assignment(); {
		case len(records) > 0 || !belongs: // More records may arrive immediately.
		case len(assigned) == 0:
			if !waiting {
				g.note("all partitions are assigned to other members of group %s: waiting for one", phrase.Printable(g.group))
			}
			waiting = true
		case !g.flags.follow && g.hasCaughtUp(assigned):
			if isAtEnd, err := g.isAtEnd(assigned); isAtEnd || err != nil {
				g.noteOthers(assigned)
				return err
			}
		}
	}
}

// stopAfter prints and commits the records before the one that has failed, so that the group continues at that one.
func (g *groupMember) stopAfter(records []cluster.Record, failure error) error {
	g.writeErr = g.out.Flush()
	if g.writeErr != nil || len(records) == 0 {
		return failure
	}
	return errors.Join(failure, g.evenIfInterrupted(func(ctx context.Context) error { return g.reader.CommitRecords(ctx, records...) }))
}

// finishWith commits the last records that the record limit allows.
func (g *groupMember) finishWith(records []cluster.Record) error {
	if err := g.evenIfInterrupted(func(ctx context.Context) error { return g.reader.CommitRecords(ctx, records...) }); err != nil {
		return err
	}
	return g.awaitMissing(g.lookups...)
}

// evenIfInterrupted runs a commit. An interrupt does not cancel it at once, because the next member would then print the
// same records again. It only limits the commit to the request timeout.
func (g *groupMember) evenIfInterrupted(commit func(context.Context) error) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(g.ctx))
	defer cancel()
	stop := context.AfterFunc(g.ctx, func() {
		limit, release := g.flags.WithTimeout(ctx)
		defer release()
		<-limit.Done()
		cancel()
	})
	defer stop()
	return commit(ctx)
}

// showMatches prints the records that pass --filter, up to limit if that is positive. It returns the records that it is done with.
func (g *groupMember) showMatches(records []cluster.Record, limit int) (done []cluster.Record, shown int, err error) {
	g.preview(records)
	for i := range records {
		r := &records[i]
		matches, err := g.selects(r)
		if matches {
			shown, err = shown+1, g.show(r)
		}
		if err != nil {
			return records[:i], shown, err
		}
		if matches && shown == limit {
			return records[:i+1], shown, nil
		}
	}
	return records, shown, nil
}

// seekToStart finds the start offset of a partition without a committed offset, or leaves that to a later [groupMember.placeArrived].
func (g *groupMember) seekToStart(p model.Partition) error {
	if _, existed := slices.BinarySearchFunc(g.parts, p, lookup.ComparePartitions); !existed { // All its records are newer than the command.
		return unlessReassigned(g.reader.SeekTo(consume.Earliest, p))
	}

	g.unplaced[p] = true
	if _, isKnown := g.lookedUp[p]; !isKnown && !g.isLookingUp(p) {
		a, err := g.lookUp(slices.DeleteFunc(append(g.withoutPosition(), p), g.isLookingUp))
		if err != nil {
			return err
		}
		g.lookups = append(g.lookups, a)
		maps.Copy(g.lookedUp, a.await(browse.IdleInterval))
	}
	return g.placeArrived()
}

func (g *groupMember) isLookingUp(p model.Partition) bool {
	return slices.ContainsFunc(g.lookups, func(a *arrivals) bool { return a.pending[p] })
}

// placeArrived seeks in the reported partitions whose offsets have arrived. It fails if a lookup has.
func (g *groupMember) placeArrived() error {
	var running []*arrivals
	for _, a := range g.lookups {
		maps.Copy(g.lookedUp, a.take())
		if a.failure != nil {
			return a.failure
		}
		if a.isOver() {
			a.stop()
		} else {
			running = append(running, a)
		}
	}
	g.lookups = running

	for p := range g.unplaced {
		e, isKnown := g.lookedUp[p]
		if !isKnown {
			continue
		}
		delete(g.unplaced, p)
		starts, err := (&startChooser{session: g.session}).choose(extents{p: e}, true)
		if err != nil {
			return err
		}
		if err := unlessReassigned(g.reader.Seek(p, starts[p])); err != nil {
			return err
		}
	}
	return nil
}

// forget keeps a late lookup from moving a partition, for which another member may commit an offset in the meantime.
func (g *groupMember) forget(_ context.Context, parts []model.Partition) {
	for _, p := range parts {
		delete(g.unplaced, p)
	}
}

func unlessReassigned(err error) error {
	if errors.Is(err, consume.ErrNotAssigned) {
		return nil
	}
	return err
}

// withoutPosition returns the assigned partitions that have no position yet. Leaderless ones are omitted, because the
// consumer reports them only once they have a leader.
func (g *groupMember) withoutPosition() (parts []model.Partition) {
	ctx, cancel := g.flags.WithTimeout(g.ctx)
	defer cancel()
	positioned := g.reader.Positions()
	for topic, indexes := range lookup.IndexesByTopic(g.reader.Assignment()) {
		t, err := g.m.Topic(ctx, topic)
		if err != nil { // The consumer reports the error if it persists.
			continue
		}
		for _, q := range t.Partitions {
			p := model.Partition{Topic: topic, Index: q.Index}
			_, assigned := slices.BinarySearch(indexes, q.Index)
			if _, has := positioned[p]; assigned && !has && q.Leader != model.NoNode {
				parts = append(parts, p)
			}
		}
	}
	return parts
}

func setOf(parts []model.Partition) map[model.Partition]bool {
	set := make(map[model.Partition]bool, len(parts))
	for _, p := range parts {
		set[p] = true
	}
	return set
}

func (g *groupMember) lookUpEnds(parts []model.Partition) *arrivals {
	toExtent := func(offsets []model.Offset) extent { return extent{end: offsets[0]} }
	return g.lookUpAt(parts, []int64{lookup.Latest}, consume.ReadUncommitted, toExtent)
}

// isAtEnd reports whether a member that has caught up is also past the transactions that were open at the start of the command.
func (g *groupMember) isAtEnd(assigned []model.Partition) (bool, error) {
	for p, e := range g.endLookup.take() {
		g.ends[p] = e.end
	}
	unknown := slices.DeleteFunc(slices.Clone(assigned), func(p model.Partition) bool { _, isKnown := g.ends[p]; return isKnown })
	if len(unknown) > 0 && g.endLookup.isOver() { // These partitions were offline at the start, or did not exist.
		g.endLookup.stop()
		g.endLookup = g.lookUpEnds(unknown)
	}
	if len(unknown) > 0 {
		return false, nil
	}

	isUnfinished := func(p model.Partition) bool {
		position, _ := g.reader.Position(p)
		return position < g.ends[p]
	}
	err := g.transactions.check(g.reader, g.ends)
	if err == errOnlyOpenLeft {
		return true, nil
	}
	return !slices.ContainsFunc(assigned, isUnfinished), err
}

// endIdle says what open transactions hide from a member that ends because it is idle.
func (g *groupMember) endIdle() error {
	if g.flags.follow {
		return nil
	}
	_, err := g.isAtEnd(g.reader.Assignment())
	return err
}

func (g *groupMember) hasCaughtUp(assigned []model.Partition) bool {
	return !slices.ContainsFunc(assigned, func(p model.Partition) bool {
		lag, known := g.reader.Lag(p)
		return !known || lag > 0
	})
}

// noteOthers reports the partitions that were not printed because they are assigned to other members.
func (g *groupMember) noteOthers(assigned []model.Partition) {
	var others []string
	ours := setOf(assigned)
	for _, p := range g.parts {
		if !ours[p] {
			others = append(others, p.String())
		}
	}
	if len(others) > 0 {
		g.note("other members of group %s read %s", phrase.Printable(g.group), strings.Join(others, ", "))
	}
}
