package partition

import "github.com/barnabas-log/barnabas/model"

// acksAllRun is the latest run of adjacent batches from Produce requests with acks=all. Their producers do not count them as
// written before they are committed.
type acksAllRun struct {
	from, end model.Offset
	epoch     model.Epoch
}

func (r *acksAllRun) add(a Appended) {
	if r.end != a.Base || r.epoch != a.Epoch {
		r.from, r.epoch = a.Base, a.Epoch
	}
	r.end = a.End
}

// AcknowledgedEnd returns the offset from which no client can count an uncommitted record as written.
func (p *Partition) AcknowledgedEnd() model.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	run, end := p.mu.acksAllRun, p.Log().End()
	if run.end == end && run.epoch == p.mu.replica.Epoch() {
		return run.from
	}
	return end
}
