package isr

import (
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// negligibleLag is the lag that a healthy follower stays below, even in a distant rack.
const negligibleLag = 250 * time.Millisecond

// earlyAck is a batch that the leader acknowledged before it was committed, as it does for acks=1.
type earlyAck struct {
	end model.Offset
	at  time.Time
}

// ackProgress says which early acknowledgements a follower has the records of. It has those from before lacksSince, which
// advances when it reaches goal. That needs no memory for each batch, and overstates a steady lag by at most its own length.
type ackProgress struct {
	lacksSince time.Time
	goal       earlyAck
}

// NoteEarlyAck records that the log ends with a batch that is acknowledged before it is committed.
func (r *Replica) NoteEarlyAck() {
	ack := earlyAck{r.end, r.now}
	for i := range r.followers {
		switch p := &r.followers[i]; {
		case r.hasFetched(p, r.lastEarlyAck) || p.acks.lacksSince.IsZero():
			p.acks = ackProgress{ack.at, ack}
		case r.hasFetched(p, p.acks.goal):
			p.acks = ackProgress{p.acks.goal.at, ack}
		}
	}
	r.lastEarlyAck = ack
}

func (r *Replica) hasFetched(p *followerState, ack earlyAck) bool {
	return max(p.end, r.highWatermark) >= ack.end
}

// Lags returns the time span of the acknowledged records that each follower lacks, and that its election would lose. It
// leaves out negligible lags, and followers that can be in neither the ISR nor the ELR.
func (r *Replica) Lags() (lags map[model.NodeID]time.Duration) {
	for i := range r.followers {
		p := &r.followers[i]
		if !p.inISR && !r.UnderMinISR() || r.hasFetched(p, r.lastEarlyAck) || p.acks.lacksSince.IsZero() {
			continue
		}
		if lag := r.lastEarlyAck.at.Sub(p.acks.lacksSince); lag >= negligibleLag {
			if lags == nil {
				lags = map[model.NodeID]time.Duration{}
			}
			lags[p.ID] = lag
		}
	}
	return lags
}
