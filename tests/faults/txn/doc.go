// Package txn tests exactly-once semantics under failures. Writers fill a topic in transactions; a group of copiers
// writes it to another topic, each batch with its offsets in one transaction. Clients are killed, stall beyond their
// timeouts, abort, and restart while their zombies still run. The broker is killed at random times, and
// transaction.version is downgraded and upgraded. In the end, a read_committed consumer must find each number once
// and in order, only whole transactions, and no open transaction in any log.
//
// It must not depend on how the coordinators are implemented.
package txn
