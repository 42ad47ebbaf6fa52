package rfc46

import (
	"cmp"
	"slices"
	"time"
)

// A store may offer a record at a sequence number that a consumer or a bridge has passed, of an epoch that its History lacks.
// Either the node has forgotten that epoch, or the record is of another branch. No clock can be trusted to tell which.
//
// So the node asks for the epoch of the next record that any store has. If that one continues the record in doubt, both are of
// one branch, and the tip of the later range decides. Otherwise the node takes the record, even if that repeats it.

// doubt is that inquiry for one tip.
type doubt struct {
	Tip
	asked    uint64   // The record whose epoch is requested.
	lackedBy []string // The stores that do not have it.
	resume   uint64   // The first later record that one of them may have, or 0.
	state    doubtState
}

type doubtState uint8

const (
	doubtOpen      doubtState = iota
	doubtConfirmed            // No record continues the tip.
	doubtClosed
)

// doubts are those of a partition since the last head request that was periodic or for a new store. Its responses raise them again.
type doubts []doubt

// raiseDoubt begins an inquiry, unless the tip has one.
func (f *fetcher) raiseDoubt(c *cursor, all *doubts, t Tip) {
	if len(*all) < 2*maxTips && !slices.ContainsFunc(*all, func(d doubt) bool { return d.Tip == t }) {
		*all = append(*all, f.inquire(c, t, t.Last+1))
	}
}

func (f *fetcher) inquire(c *cursor, t Tip, sequence uint64) doubt {
	f.getEpoch(c, sequence)
	return doubt{Tip: t, asked: sequence}
}

func (f *fetcher) getEpoch(c *cursor, sequence uint64) {
	f.sends = append(f.sends, Send{Message: Message{Kind: GetEpoch, Topic: c.address, Address: f.self, Subject: c.subject, Sequence: sequence}})
}

// noteAnswer applies a DIRECT-HEAD, END or EPOCH-OF to the open doubts.
func (f *fetcher) noteAnswer(c *cursor, all doubts, m *Message) {
	if m.Detail == nil || m.Detail.Store == "" {
		return
	}
	for i := range all {
		d, h := &all[i], m.Holding()
		switch e, next := tipAt(m.Detail.Tips, d.asked), h.next(d.asked); {
		case d.state != doubtOpen:
		case e.IDAt(d.Last).Is(d.ID), e.ID != 0 && d.asked == d.Last+1 && e.IDAt(d.Last) == 0:
			d.state = doubtClosed
		case e.ID != 0:
			d.state = doubtConfirmed
		case m.Kind == End && m.Sequence == d.asked:
			f.noteLacking(c, d, m.Detail.Store)
		case m.Kind == DirectHead && next > d.asked:
			d.resume = min(cmp.Or(d.resume, next), next, MaxSequence)
			f.noteLacking(c, d, m.Detail.Store)
		}
	}
}

func (f *fetcher) noteLacking(c *cursor, d *doubt, store string) {
	switch d.lackedBy = addStore(d.lackedBy, store); {
	case len(f.members) == 0 || len(f.unanswered(d.lackedBy)) > 0:
	case d.resume > d.asked:
		*d = f.inquire(c, d.Tip, d.resume)
	default:
		d.state = doubtConfirmed
	}
}

// take closes a confirmed doubt, and returns its tip.
func (all doubts) take() (Tip, bool) {
	at := slices.IndexFunc(all, func(d doubt) bool { return d.state == doubtConfirmed })
	if at < 0 {
		return Tip{}, false
	}
	all[at].state = doubtClosed
	return all[at].Tip, true
}

// storeTips returns the tips of the ranges that a store offers in a message.
func (m *Message) storeTips() []Tip {
	if m.Kind != DirectHead || m.Detail == nil {
		return nil
	}
	return m.Detail.Tips
}

// resolveDoubts handles a store's DIRECT-HEAD, END or EPOCH-OF. A consumer fetches the records in doubt as missed ones.
func (c *Consumer) resolveDoubts(now time.Time, f *trackedPartition, m *Message) {
	for _, t := range m.storeTips() {
		mayBeNew := !t.ID.isLeaderEpoch() || m.Detail.IsPublisher // A published topic's leader has all its records that count.
		if mayBeNew && t.Last < f.next && !f.ownHistory().Has(t) {
			c.raiseDoubt(&f.cursor, &f.doubts, t)
		}
	}
	c.noteAnswer(&f.cursor, f.doubts, m)
	c.fetchDoubted(now, f)
}

func (c *Consumer) fetchDoubted(now time.Time, f *trackedPartition) {
	for f.missed == nil && f.wanted {
		t, ok := f.doubts.take()
		if !ok {
			return
		}
		if t.Last < f.next && !f.ownHistory().Has(t) {
			c.beginMissed(f, t).probe(t.ID, t.Last) // Its age may show that the whole branch precedes the subscription.
			c.beginStep(now, f)
		}
	}
}

// resolveDoubts is the same for a store that only appends. It asks the other stores to offer the records in doubt as a branch.
// Those of a published partition are left to its leader.
func (w *Writer) resolveDoubts(p *writerPartition, m *Message) {
	if w.opts.History == nil || m.Detail == nil || len(m.storeTips())+len(p.doubts) == 0 {
		return
	}
	had := w.opts.History(p.Partition)
	for _, t := range m.storeTips() {
		isPassed := t.Last < p.held.End && !t.ID.isLeaderEpoch() && m.Detail.Store != w.opts.Store
		if isPassed && len(had) > 0 && !had.Has(t) && !w.isSettledByLog(p.Partition, t) {
			w.raiseDoubt(&p.cursor, &p.doubts, t)
		}
	}
	w.noteAnswer(&p.cursor, p.doubts, m)
	for t, ok := p.doubts.take(); ok; t, ok = p.doubts.take() {
		w.sends = append(w.sends, Send{Message: Message{
			Kind: GetBranch, Address: p.address, Subject: p.subject, Sequence: t.Last, Epoch: t.Epoch, Detail: &Detail{Store: w.opts.Store, History: had},
		}})
	}
}

// isSettledByLog reports whether the writer's own records agree with another store's tip, or let that store compare the two.
// The first one does not let it, because the Log may only remember that record.
func (w *Writer) isSettledByLog(p Partition, t Tip) bool {
	own := w.opts.Log.EpochAt(p, t.Last).ID
	return own.Is(t.ID) || own != 0 && t.Last > w.opts.Log.Holding(p).Start || w.opts.Log.EpochAt(p, t.Last+1).IDAt(t.Last).Is(t.ID)
}
