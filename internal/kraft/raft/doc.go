// Package raft implements KRaft, Kafka's variant of Raft (KIP-595), as a state machine: the caller reports events,
// and the machine returns what to respond, send and write. It knows nothing of record contents or transport. Time
// and randomness are injected.
//
// Followers fetch from the leader, and a fetch offset acknowledges that everything before it is synced. Elections
// start with a pre-vote (KIP-996). The voter set is stored in the log, identifies voters by directory id, and
// changes one voter at a time (KIP-853).
//
//	            timeout          pre-vote majority       vote majority
//	Unattached ──────────→ Prospective ──────────→ Candidate ──────────→ Leader
//	    ↑  ↑ ↖ a later epoch     │  ↑    epoch+1       │ timeout           │
//	    │  └─────────────────────┘  └──────────────────┘                   │
//	    │        too few votes                                             │
//	    │        ... a replica that learns of a leader becomes a Follower  │
//	    └──────────────── a majority has stopped fetching ─────────────────┘
//
// A Follower with no successful fetch within the fetch timeout becomes Prospective. An observer (a non-voter) is
// only ever Unattached or Follower, and searches for the leader instead.
//
// After each call, the caller must persist [Machine.PersistentState] before it sends anything. It must also perform
// and report the write that [Machine.HandleResponse] requests before the next call.
package raft
