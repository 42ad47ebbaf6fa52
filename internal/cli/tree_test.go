package cli

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestACommandIsBuiltWithoutTheOthers(t *testing.T) {
	//test:quick
	t.Parallel()
	visitAll(NewRoot(), func(inWhole *cobra.Command) {
		if !inWhole.HasParent() {
			return
		}
		args := strings.Fields(inWhole.CommandPath())[1:]
		root := rootFor(args)
		if len(root.Commands()) != 1 {
			t.Errorf("%q builds %d top-level commands", args, len(root.Commands()))
		}

		var got strings.Builder
		Execute(t.Context(), append(args, "--help"), Streams{Out: &got, Err: &got})
		if want := helpOf(inWhole, pipedHelpWidth); got.String() != want {
			t.Errorf("the help of %q is\n%s\nand in the whole tree\n%s", args, &got, want)
		}
	})
}

func TestHelpCompletionAndGuessesGetTheWholeTree(t *testing.T) {
	//test:quick
	t.Parallel()
	for _, line := range []string{"", "--help", "help topic", "__complete topic", "topics", "topic lag", "-b broker topic list"} {
		if got := len(rootFor(strings.Fields(line)).Commands()); got != len(topLevelCommands()) {
			t.Errorf("%q builds %d top-level commands", line, got)
		}
	}
}
