package cmdline

import (
	"fmt"
	"sync/atomic"

	"github.com/spf13/cobra"
)

// Completer returns shell completions. Each may be followed by a tab and a description.
type Completer = cobra.CompletionFunc

// NoFiles disables the shell's file name completion. Every Completer in this package returns it.
const NoFiles = cobra.ShellCompDirectiveNoFileComp

// completingBuilds counts the calls of [WithCompleters] that are running.
var completingBuilds atomic.Int32

// WithCompleters builds a command tree whose flags have their completers. Cobra keeps those in a global map, and with them the whole
// tree, so a process that builds a tree for each command, as the shell does, must leave them out unless it is completing.
func WithCompleters(build func() *cobra.Command) *cobra.Command {
	completingBuilds.Add(1)
	defer completingBuilds.Add(-1)
	return build()
}

// CompleteFlag gives a flag its completer, if the tree is built by [WithCompleters].
func CompleteFlag(cmd *cobra.Command, flag string, c Completer) {
	if completingBuilds.Load() == 0 {
		return
	}
	if err := cmd.RegisterFlagCompletionFunc(flag, c); err != nil {
		// The flag does not exist or already has a completer. Any test of a completion catches this bug.
		panic(fmt.Sprintf("%s: --%s: %v", cmd.Name(), flag, err))
	}
}

// Words returns a Completer that offers a fixed list of words.
func Words(w ...string) Completer {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) { return w, NoFiles }
}
