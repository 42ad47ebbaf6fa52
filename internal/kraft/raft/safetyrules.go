package raft

// safetyRule is a safety rule of the protocol. Tests disable the rules one at a time to prove that they detect the
// violation.
type safetyRule uint8

const (
	allRules           safetyRule = iota
	ruleOneVote                   // A replica votes at most once per epoch.
	ruleUpToDate                  // A replica does not vote for a candidate whose log is behind its own.
	ruleOwnEpoch                  // Only a record of the leader's epoch advances the high watermark.
	ruleSyncedLeader              // A leader counts toward the majority only for records that it has synced.
	ruleSyncedFollower            // A follower syncs before its next fetch.
	ruleDiverging                 // A diverging log is truncated before it grows.
	ruleDirectory                 // A node with a wiped disk is a different voter.
	ruleOneChange                 // A voter change waits until the previous one is committed.
	ruleChangeEpoch               // A voter change needs a commit in the leader's epoch.
	ruleOneVoter                  // Voters change one at a time.
	ruleReadable                  // The leader sends only synced records.
)
