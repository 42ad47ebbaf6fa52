package partition

// Stats are a partition's metrics.
type Stats struct {
	State
	Bytes     int64
	Segments  int
	Producers int // Producers with retained state.
	Offline   bool
	// OldestTxn is the timestamp of the first batch of the oldest open
	// transaction, in milliseconds since 1970; 0 if none is open.
	OldestTxn int64
	// Lag is how many committed records a follower lacked at its last fetch.
	Lag int64
}

// Stats returns the partition's current metrics.
func (p *Partition) Stats() Stats {
	p.mu.Lock()
	n := Stats{State: p.stateLocked(), Producers: p.mu.producers.Len(), Offline: p.mu.failed != nil}
	if !p.mu.replica.IsLeader() {
		n.Lag = int64(max(p.mu.leaderCommitted-n.End, 0))
	}
	if o, ok := p.mu.producers.OldestOpen(); ok {
		n.OldestTxn = o.Since
	}
	p.mu.Unlock()
	n.Bytes, n.Segments = p.Log().Size(), p.Log().Segments()
	return n
}

// HasCaughtUp reports whether this follower has all that its current leader had committed at the last fetch.
func (p *Partition) HasCaughtUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.alignedEpoch == p.mu.replica.Epoch() && p.Log().End() >= p.mu.leaderCommitted
}
