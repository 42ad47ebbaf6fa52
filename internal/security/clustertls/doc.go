// Package clustertls lets the nodes of a cluster know each other by mutual TLS, with no certificate that
// anybody has to make. It knows the cluster's key and how far this node has come; it never knows which
// nodes there are, or what they tell each other.
//
// The key stands for a certificate authority. Every node has it, since any of them may become the
// controller, and signs its own certificates: so they are renewed where there is no controller, and
// after any time that a node was away. The key is never in the metadata log, which is copied in the
// clear until the last step.
//
// A cluster that runs changes over in steps, in either direction:
//
//	Plain ⇄ AcceptBoth ⇄ DialTLS ⇄ RefusePlain
//
// Nodes that are one step apart reach each other. The next step is taken when every node has
// confirmed the last one, which it does when that is on its disk: so they are never further apart,
// whoever crashes when.
package clustertls
