// Package bootstrap decides how nodes that start together, each with an empty disk, found
// one cluster and never two. It is a machine: it knows what nodes say of themselves, and
// never how they are reached or where a promise is kept.
//
// Each node asks all others what they are, and is asked. As soon as the one whose
// address sorts first has heard of exactly as many as there should be, it draws the id of
// a cluster and one for the disk of each, and promises that. The others promise the same.
// A promise is on disk before anybody hears of it, and is never replaced by another. Who
// has heard the same promise from all founds the cluster, with all as voters.
//
//	            it is the first, and knows all          heard it from all
//	undecided ────────────────────────────────→ promised ────────────────→ founded
//	    │       heard of it from the first                                    ↑
//	    └── heard of a founded cluster: joins it, as any later node            from a member
//
// Why there are never two: a cluster needs the promise of every member, and a node gives
// one. Who sees other nodes than the rest may promise what nobody else does, and then
// none is founded.
//
// # Disks that are replaced
//
// A node whose disk was replaced has forgotten its promise. It gets the same one again,
// with the id that its old disk had, as long as nobody has founded: then nobody has asked
// the old disk for a vote. So that the first node does not make a second proposal, others
// may promise nothing that they heard from an earlier life of it. A life is a process from
// its start to its end; a question is numbered, and its answer does not count if another
// life came by in between.
package bootstrap
