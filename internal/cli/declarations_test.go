package cli_test

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
)

func TestEveryCommandDeclaresWhatItDoes(t *testing.T) {
	//test:quick
	t.Parallel()
	for _, cmd := range allCommands(cli.NewRoot()) {
		name, kind := cmd.CommandPath(), cmdline.KindOf(cmd)
		asks, hasPreview := cmd.Flag("yes") != nil, cmd.Flag("dry-run") != nil
		switch {
		case kind == "":
			t.Errorf("%s has no kind: set its Annotations with cmdline.Declare", name)
		case kind == cmdline.Reads && (asks || hasPreview):
			t.Errorf("%s has --yes or --dry-run, but is declared as a read, which a guess may run", name)
		case kind == cmdline.Family && !cmd.HasSubCommands():
			t.Errorf("%s is declared as a family, but has no subcommands", name)
		case cmdline.Has(cmd, cmdline.StatedJob) && !asks:
			t.Errorf("%s is declared as a stated job, but has no --yes", name)
		}
	}
}

func TestFlagsDecideWhetherACommandChangesNothing(t *testing.T) {
	//test:quick
	t.Parallel()
	for line, want := range map[string]bool{
		"topic list": true, "topic delete a": false, "apply --check": true, "apply --dry-run": true, "apply --dry-run=false": false,
		"consume a": true, "consume a -G g": false, "dead-letters a": true, "dead-letters a --send": false, "shell": false, "doctor": true,
	} {
		cmd, args, err := cli.NewRoot().Find(strings.Fields(line))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if got := cmdline.ChangesNothing(cmd); got != want || err != nil {
			t.Errorf("%s: got %t and %v, want %t", line, got, err, want)
		}
	}
}
