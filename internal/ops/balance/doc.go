// Package balance plans replica placement. Given a cluster's state, it returns the partitions to reassign. It does
// not carry out reassignments.
//
// Every plan follows three rules. Rack awareness never gets worse, measured by a partition's replicas per rack. A
// closed node receives nothing. And no replica moves without need, because moving data is expensive whereas
// changing the leader is free.
package balance
