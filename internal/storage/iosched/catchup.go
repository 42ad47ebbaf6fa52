package iosched

import "time"

const (
	// busyFetchBytes is the size of a catch-up fetch while either broker has producers. A larger response would delay them on
	// the network, and could hold a few records of each of many partitions, which would all go to the journal at once.
	busyFetchBytes = 1 << 20
	// yieldFetchBytes is the size of a fetch between two pauses. Copying it takes about as long as a produce request.
	yieldFetchBytes = 256 << 10
)

// CatchUpFetch describes the last fetch for replicas that catch up.
type CatchUpFetch struct {
	Took time.Duration
	// SourceYields is set if the source's [Policy.CatchUpYieldsFor] was positive.
	SourceYields bool
	// Unsynced is set if it was only for replicas with durability=os. Those wait for no write, so they pause instead.
	Unsynced bool
	Debt     Debt
}

// CatchUpPlan paces the next fetch. The zero value limits nothing, and does not fetch ahead.
type CatchUpPlan struct {
	Pause time.Duration
	// FetchBytes limits its size, unless it is 0.
	FetchBytes int
	// AheadBytes is how much of the earlier fetches may still wait for its sync.
	AheadBytes int64
	// SyncBytes, unless it is 0, is how much a replica with durability=os may fetch before it syncs. The kernel would
	// otherwise write it all in bursts.
	SyncBytes int64
}

// CatchUpYieldsFor returns how much longer replicas that catch up should hold back for producers. Beside a backfill they do
// not pause for unsynced appends, because the backfill would take whatever they leave, and redundancy comes first.
func (p Policy) CatchUpYieldsFor() time.Duration {
	if p.isRecent(p.lastCold) {
		return memory - min(p.since(p.lastLive), memory)
	}
	return memory - min(p.since(p.lastLive), p.since(p.lastUnsynced), memory)
}

// PlanCatchUp returns what follows a fetch.
func (p Policy) PlanCatchUp(f CatchUpFetch) (plan CatchUpPlan) {
	if p.uses(ruleCatchUpFetchesAhead) {
		plan.AheadBytes = 4 * p.Window() // A sync takes about as long as the turns of three windows.
	}
	yields := p.CatchUpYieldsFor() > 0
	if yields && p.uses(ruleCatchUpSyncs) {
		plan.SyncBytes = MaxWindow
	}
	switch {
	case !yields && !f.SourceYields:
	case f.Unsynced && f.Debt == 0 && p.uses(ruleCatchUpPauses):
		plan.FetchBytes, plan.Pause = yieldFetchBytes, pauseAfter(f.Took)
	default:
		plan.FetchBytes = busyFetchBytes
	}
	return plan
}
