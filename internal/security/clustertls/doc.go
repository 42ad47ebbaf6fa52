// Package clustertls provides inter-broker mTLS without manually issued certificates. It knows the cluster key and
// this node's migration step, but not the other nodes or their traffic.
//
// A certificate authority is derived from the key. Every node has the key, since any node may become the controller,
// and each node signs its own certificates. Certificates can therefore be renewed without a controller and after any
// length of downtime. The key is never in the metadata log, which is replicated in plaintext until the last step.
//
// A running cluster migrates in steps, in either direction:
//
//	Plain ⇄ AcceptBoth ⇄ DialTLS ⇄ RejectPlain
//
// Nodes that are one step apart can communicate. The next step begins when every node has confirmed the previous
// one. A node confirms a step once it has written the step to disk. Nodes are thus never more than one step apart,
// even after crashes.
//
// A secured cluster replaces its key in phases that follow the same rule:
//
//	OneKey ⇄ AcceptNewKey → DialNewKey → RejectOldKey → OneKey
package clustertls
