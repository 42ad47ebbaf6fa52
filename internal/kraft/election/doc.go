// Package election decides which replica of a partition may lead. docs/internals/leadership.md#elections specifies the protocol.
//
// The protocol has two parties. On the controller, [Update] derives a partition's ISR, ELR and leader from an event. On
// each broker, a [Replica] decides whether it accepts that outcome, and describes its log in a [Report].
//
// The package knows nothing of the metadata log, the wire or the disk. Its tests explore both parties exhaustively,
// together with package isr.
package election
