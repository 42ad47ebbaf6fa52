package cli_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli"
)

// The spellings of other tools are accepted, but appear in neither help nor completion. Other tests run them against clusters.
func TestOtherToolsSpellingsAreHidden(t *testing.T) {
	t.Parallel()
	f := func(command, word, rest string) {
		t.Helper()
		if err := parseExample("barnabas " + command + " " + word + " " + rest); err != nil {
			t.Errorf("%s %s: %v", command, word, err)
		}
		listed := regexp.MustCompile(`(?m)^ *(-\w, )?` + word + `\s`)
		for _, line := range []string{command + " --help", "__complete " + command + " " + word[:2]} {
			if out, err := inProcess(t, strings.Fields(line)...).Output(); err != nil || listed.Match(out) {
				t.Errorf("%s: %v; want no %s in:\n%s", line, err, word, out)
			}
		}
	}
	f("", "rollback", "letters --group readers --to-time -1h")
	f("group", "seek", "readers --to start")
	f("topic", "produce", "letters")
	f("topic", "consume", "letters")
	f("topic create", "--replicas", "3 letters")
	f("topic alter", "--replication-factor", "3 letters")
	f("topic alter", "--partitions", "3 letters")
}

func TestHelpUsesKafkasTerms(t *testing.T) {
	t.Parallel()
	dialect := regexp.MustCompile(`(?i)\baway\b|-copies|\bbehind\b|\broom\b|group seek|commit point|for good|\b(no|some|every)body\b|\brefuses? to\b|(?-i:COPIES|LEADS)`)
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		if word := dialect.FindString(cmd.Short + " " + cmd.Long + " " + cmd.UsageString()); word != "" {
			t.Errorf("the help of %s says %q", cmd.CommandPath(), word)
		}
		for _, c := range cmd.Commands() {
			if !c.Hidden {
				walk(c)
			}
		}
	}
	walk(cli.NewRoot())
}
