// Package invariant provides assertions. A violated invariant panics, because a crashed replica is better than one
// that serves wrong data. The package defines no invariants of its own.
package invariant

import "fmt"

// Must panics with the message if ok is false. The arguments are formatted only on failure, but avoid arguments that
// allocate on hot paths.
func Must(ok bool, format string, args ...any) {
	if !ok {
		panic("invariant broken: " + fmt.Sprintf(format, args...))
	}
}
