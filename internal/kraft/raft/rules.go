package raft

// rule is one that keeps a log safe. Tests take them away one by one, to show that
// they would notice.
type rule uint8

const (
	allRules           rule = iota
	ruleOneVote             // One vote in an epoch.
	ruleUpToDate            // No vote for a log that is behind.
	ruleOwnEpoch            // What is committed shows by a record of the leader's epoch.
	ruleSyncedLeader        // A leader counts itself when it has synced.
	ruleSyncedFollower      // A follower fetches on when it has synced.
	ruleDiverging           // A log that differs is cut before it grows.
	ruleDirectory           // A wiped disk is another voter.
	ruleOneChange           // Voters change when the change before is committed,
	ruleChangeEpoch         // by a leader that has committed something in its epoch,
	ruleOneVoter            // one by one.
	ruleReadable            // Others get what the leader has synced.
)
