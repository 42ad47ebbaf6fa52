package cmdline

import (
	"fmt"

	"github.com/spf13/cobra"
)

// Completer returns shell completions. Each may be followed by a tab and a description.
type Completer = cobra.CompletionFunc

// NoFiles is what every Completer here ends with: none is about files.
const NoFiles = cobra.ShellCompDirectiveNoFileComp

// CompleteFlag gives a flag its completer.
func CompleteFlag(cmd *cobra.Command, flag string, c Completer) {
	if err := cmd.RegisterFlagCompletionFunc(flag, c); err != nil {
		panic(fmt.Sprintf("%s: --%s: %v", cmd.Name(), flag, err)) // No such flag, or twice: every test sees it.
	}
}

// Words completes with what is always the same.
func Words(w ...string) Completer {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) { return w, NoFiles }
}
