// Package sharepartition is the state machine of a share partition (KIP-932): which records of one partition a share
// group has acquired, acknowledged or given up on. It knows nothing of logs, sessions or the share coordinator. Its
// driver reads the records, stores the changes and writes the dead letters.
//
//	            Acquire             Accept
//	Available ──────────▶ Acquired ────────▶ Acknowledged
//	    ▲                   │ │ │
//	    └───────────────────┘ │ └──────────────────────────────▶ Archived
//	  Release, lock expiry    │  Reject, Gap, delivery limit        ▲
//	                          └──────────▶ Archiving ───────────────┘
//	                           the same, with a dead-letter topic
//
// State is kept for ranges of offsets, from the start offset to the last record that was handed out.
//
// # Invariants
//
// Acquiring and renewing are not stored. Every other transition is staged first, and takes effect when the share
// coordinator has committed it. Until then no member can acquire the records. At most one write is in flight, and the
// transitions staged meanwhile form the next one.
//
// If a write fails, the acknowledgements in it are undone, because their member is told so. The transitions that the
// broker decided on are written again.
package sharepartition
