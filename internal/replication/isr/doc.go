// Package isr is one replica's view of its partition: which end of the
// log counts, what is committed, and who is in sync. It never knows logs, sockets
// or topics.
//
// It is a machine. Inputs tell it what happened, Committed and Wish say what
// follows:
//
//	Assigned ──▶ leader ────Appended, Synced, Reported──▶ committed rises to what all have that are in sync
//	         │              Reported, Passed────────────▶ Wish: who is to be in sync; Answered
//	         └─▶ follower ──Learned─────────────────────▶ committed rises to what the leader says
//
// With durability=os a replica's end is what it appended; with durability=fsync it
// is what it has synced, so that nothing a power cut could take is ever committed,
// and so never read.
package isr
