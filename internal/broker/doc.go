// Package broker assembles a node: it wires the components together and starts and stops them in order. It contains
// no domain logic.
package broker
