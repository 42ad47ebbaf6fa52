// Package moves checks on real processes that nothing the cluster does by itself loses a record: moves, repairs,
// elections and the choice of defaults. Each test puts a second fault into the window in which it does the most harm.
package moves
