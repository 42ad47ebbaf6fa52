// Package lint enforces the project conventions that a program can check: import layering, determinism of state
// machines, and required documentation. Its test reads every Go file of the root module and fails with one line per
// finding.
//
// It uses syntax only; a rule that needs types belongs in a vet analyzer. No other package may import it.
package lint
