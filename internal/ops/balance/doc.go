// Package balance plans which nodes have the copies of which partitions: it is told how a cluster
// is, and says which partitions should have other replicas. It knows nothing of how they get there.
//
// Three rules hold for every plan. Copies never come closer together than they were: what counts is
// how many of them a rack has. A node that is closed gets nothing. And no copy moves without need,
// for that is what costs: to change who leads costs nothing.
package balance
