// Package raft is KRaft, Kafka's form of Raft (KIP-595), as a machine: it is told
// what happened, and says what to answer, to ask and to write. It never knows what
// a record means, nor how requests travel. Time and chance are given to it.
//
// Followers fetch the log from their leader, and by fetching from an offset they
// say that they have synced what is before it. Elections begin with a vote that
// binds nobody (KIP-996). Who votes stands in the log, each by the id of its
// directory, and changes one by one (KIP-853).
//
//	           time is up            most would vote        most have voted
//	Unattached ──────────→ Prospective ──────────→ Candidate ──────────→ Leader
//	    ↑  ↑ ↖ a later epoch     │  ↑    epoch+1       │ time is up        │
//	    │  └─────────────────────┘  └──────────────────┘                   │
//	    │        nobody, or too few                                        │
//	    │        ... whoever hears of a leader becomes its Follower        │
//	    └──────────────── most have not fetched for long ──────────────────┘
//
// A Follower that does not get on with its leader for the fetch timeout becomes
// Prospective. Who does not vote is Unattached or Follower, and looks for the
// leader instead: an observer.
//
// The law of its owner: after each call, [Machine.Hard] is on disk before anything
// leaves the node; what [Machine.Answered] asks to be written is written, and told,
// before the next call.
package raft
