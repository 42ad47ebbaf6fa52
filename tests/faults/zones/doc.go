// Package zones tests that a cluster in three racks survives the loss of each, and balances itself as it grows and shrinks.
package zones
