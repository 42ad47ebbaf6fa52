package cmdline

import (
	"fmt"

	"github.com/spf13/cobra"
)

// Completer returns shell completions. Each may be followed by a tab and a description.
type Completer = cobra.CompletionFunc

// NoFiles disables the shell's file name completion. Every Completer in this package returns it.
const NoFiles = cobra.ShellCompDirectiveNoFileComp

// CompleteFlag gives a flag its completer.
func CompleteFlag(cmd *cobra.Command, flag string, c Completer) {
	if err := cmd.RegisterFlagCompletionFunc(flag, c); err != nil {
		panic(fmt.Sprintf("%s: --%s: %v", cmd.Name(), flag, err)) // The flag does not exist or already has a completer. Any test catches this bug.
	}
}

// Words returns a Completer that offers a fixed list of words.
func Words(w ...string) Completer {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) { return w, NoFiles }
}
