// Package serving decides whether a node may still answer a request, although the controller may have replaced it as a
// leader without its knowledge. It is the leader's side of package nodehealth. docs/operating/topology.md has the table of
// states and answers.
//
// It knows nothing that needs a partition's lock, because a hung disk may hold that lock. Package gate is its driver.
package serving

import (
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
)

// Instant is a reading of a monotonic clock that began long ago, so that zero stands for "never".
type Instant = time.Duration

// Options are the settings of a node.
type Options struct {
	Self           model.NodeID
	SessionTimeout time.Duration
	FetchWait      time.Duration // replica.fetch.wait.max.ms
}

// State is what a node knows about its own standing. It is a value, so that a driver can publish copies.
type State struct {
	Options
	// Starting says that the node has not loaded its metadata and opened its partitions yet.
	Starting bool
	// Stopping says that the node is shutting down. If the controller stops too, it never gets to hand over.
	Stopping bool
	// Outdated says that the node's leaderships are being moved while it cannot apply metadata: a disk hangs or is full, or
	// a peer reports that the node is fenced. Its replicas and coordinators still believe that they lead.
	Outdated bool
	// Borrowed is another node's metadata while this one is outdated, or nil.
	Borrowed *metadata.Image

	lease    lease
	session  session
	disabled rule // Only the model check disables a rule, to show that it is needed.
}

type lease struct {
	Round
	until     Instant // Zero while the cluster uses no leases.
	grantedAt Instant // When the latest grant arrived.
	// majorityAt is the time since which most voters have answered a ping. A controller goes on granting leases for some
	// seconds after it has lost its majority.
	majorityAt Instant
	// doubtsUntil is set while the node may be losing partitions to a demotion that its metadata does not show. It has a limit,
	// because no controller may be left to end the doubt.
	doubtsUntil Instant
}

// session is a run of acknowledged heartbeats without a gap in which the controller's session could have expired.
type session struct {
	began, until Instant // Zero while the node sends no heartbeats.
	isBehind     bool    // The node has yet to apply the changes that were made before the session began.
}

// Disk is the condition of a node's worst disk.
type Disk uint8

// The conditions of a disk.
const (
	DiskResponds Disk = iota
	DiskBlocked       // It will count as hung within [ContactWindow].
	DiskHung          // The node reports it, and the controller may replace the node at once.
)

// Round describes a node that is about to send its pings.
type Round struct {
	Disk Disk
	// NeedsWitness says that a grant alone does not show that the node is connected, because there are enough brokers to
	// demote it as unreachable.
	NeedsWitness bool
	// Lags are those of its own followers that the pings report.
	Lags []nodehealth.FollowerLag
}

// StartLeases records that the cluster has begun to use leases. The controller allows a full one for the first ping.
func (s *State) StartLeases(now Instant) {
	s.lease = lease{until: now + nodehealth.Lease(s.SessionTimeout), grantedAt: now, majorityAt: now}
}

// StopLeases records that the cluster no longer uses leases.
func (s *State) StopLeases() { s.lease = lease{} }

// BeginRound must precede the pings, because a node gives up its lease by reporting a hung disk.
func (s *State) BeginRound(r Round, now Instant) {
	s.lease.Round = r
	if r.Disk == DiskHung {
		s.lease.until, s.lease.doubtsUntil = min(s.lease.until, now), now+s.SessionTimeout
	}
}

// ReachedMajority records that most voters have answered a ping since the given time.
func (s *State) ReachedMajority(since Instant) { s.lease.majorityAt = max(s.lease.majorityAt, since) }

// PingResult is the active controller's response to a ping.
type PingResult struct {
	Sent                 Instant
	GrantsLease, Demoted bool
	// IsCaughtUp says that the node has applied the changes of leader that were made while it had no lease.
	IsCaughtUp bool
}

// ApplyPing renews or gives up the lease.
func (s *State) ApplyPing(r PingResult, now Instant) {
	if !s.follows(leaseCountsFromPing) {
		r.Sent = now
	}
	switch {
	case s.lease.Disk == DiskHung:
		return
	case r.GrantsLease && (!s.HasLostLease(now) || r.IsCaughtUp || !s.follows(leaseNeedsMetadata)):
		s.lease.until, s.lease.grantedAt = r.Sent+nodehealth.Lease(s.SessionTimeout), now
	case r.Demoted:
		s.lease.until = min(s.lease.until, r.Sent)
	}
	if !s.HasLostLease(now) {
		s.lease.doubtsUntil = 0
	} else if r.Demoted {
		s.lease.doubtsUntil = now + s.SessionTimeout
	}
}

// UsesLeases reports whether the node sends pings.
func (s *State) UsesLeases() bool { return s.lease.until != 0 }

// HasLostLease reports whether the node needs a lease and has none.
func (s *State) HasLostLease(now Instant) bool { return s.UsesLeases() && now >= s.lease.until }

// RenewSession records that the controller has acknowledged a heartbeat, and considers the node alive.
func (s *State) RenewSession(sent, now Instant) {
	if now > s.session.until {
		s.session = session{began: now, isBehind: s.session.until != 0} // Startup catches up before the first heartbeat.
	}
	s.session.until = sent + s.SessionTimeout
}

// EndSession records that the node is alone, and needs no session.
func (s *State) EndSession() { s.session = session{} }

// MustCatchUp reports whether a new session waits for [State.CaughtUp].
func (s *State) MustCatchUp() bool { return s.session.isBehind }

// CaughtUp records that the node has applied the metadata that was committed at the given time.
func (s *State) CaughtUp(asOf Instant) {
	s.session.isBehind = s.session.isBehind && asOf < s.session.began
}

// DependsOnTime reports whether any answer needs the clock. None does on a single node.
func (s *State) DependsOnTime() bool { return s.UsesLeases() || s.session.until != 0 }

// IsIsolated reports whether the node has lost its lease or its session, and so cannot rely on its metadata.
func (s *State) IsIsolated(now Instant) bool {
	return s.HasLostLease(now) && s.follows(leaseExpires) ||
		s.session.until != 0 && now > s.session.until && s.follows(sessionExpires) ||
		s.session.isBehind && s.follows(sessionNeedsMetadata)
}

// rule names a condition without which the model check finds a stale read or a lost record.
type rule uint8

const (
	leaseExpires rule = iota + 1
	leaseCountsFromPing
	leaseNeedsMetadata
	sessionExpires
	sessionNeedsMetadata
	outdatedRedirects
	readsAwaitFollowers
	readsAwaitDemotion
	demotedRedirectsReads
	acksNeedLease
	acksNeedDisk
	acksNeedNoDemotion
	acksNeedGrant
	acksNeedFollower
	acksNeedWitness
)

func (s *State) follows(r rule) bool { return s.disabled != r }
