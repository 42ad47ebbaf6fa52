// Package bootstrap lets nodes that start together with empty disks form exactly one cluster. It is a state
// machine: it knows the status that nodes report, but not how they are reached or where a promise is stored.
//
// Each node polls all others for their status. Once the node whose address sorts first has heard from exactly the
// expected number, it generates a cluster ID and a directory ID for each node, and promises to bootstrap that
// cluster. The others make the same promise. A promise is on disk before it is announced and is never replaced. A
// node that has seen the same promise from all members bootstraps the cluster, with all of them as voters.
//
//	            sorts first and knows all nodes         all have promised
//	undecided ────────────────────────────────→ promised ────────────────→ bootstrapped
//	    │       sees the first node's promise                                 ↑
//	    └── finds an existing cluster: joins it like any later node        a member has bootstrapped
//
// No node is in two clusters, because a cluster needs every member's promise and each node gives only one. A node
// that sees different peers than the rest may make a promise that no other node shares, and then no cluster forms.
//
// # More nodes than expected
//
// All nodes of a large cluster may start at once, with the same seeds. If the seeds name the expected number of nodes,
// only those take part, and the others wait to join. A node cannot recognize itself in a list of names, so it learns
// that it is a seed from a request that says so.
//
// If the seeds name more nodes than that, any of them may take part, and two groups could each complete their promises
// before they see the other. A proposal therefore needs a majority of the seeds. Of a list that is too long for that,
// only the first entries count. Gossip has no seeds in this sense, so it lacks that protection.
//
// # Formatted disks
//
// Disks that were formatted for static voters have a cluster ID but do not know each other's directory IDs, so their
// nodes take part too. The proposal then uses that cluster ID, and still assigns new directory IDs.
//
// # Replaced disks
//
// A node whose disk was replaced has lost its promise. As long as no node has bootstrapped, it adopts the same
// promise again, with its old directory ID. That is safe because the old disk has never been asked for a vote. To
// keep the first node from making a second proposal, the others must not adopt a promise from an earlier
// incarnation of it. An incarnation is one run of a process. Requests are numbered, and a response is
// ignored if another incarnation appeared after the request was sent.
package bootstrap
