package incident_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/test/slowtest"
)

// runnableCommands returns the commands of a tree by their names without "barnabas", hidden ones included.
func runnableCommands(cmd *cobra.Command) map[string]*cobra.Command {
	commands := map[string]*cobra.Command{}
	for _, sub := range cmd.Commands() {
		if sub.Runnable() {
			commands[nameOfCommand(sub)] = sub
		}
		maps.Copy(commands, runnableCommands(sub))
	}
	return commands
}

func nameOfCommand(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), "barnabas ")
}

// Commands that need a source cluster or a worker run during outages in the packages mirroring and httpapi.
func TestEveryReadAndPreviewIsSwept(t *testing.T) {
	//test:quick
	root := cli.NewRoot()
	isSwept := map[string]bool{}
	for _, r := range slices.Concat(clusterReads(), schemaReads()) {
		cmd, _, err := root.Find(strings.Fields(r.line))
		if err != nil || cmd == root {
			t.Errorf("the read %q is no command", r.line)
			continue
		}
		isSwept[nameOfCommand(cmd)] = true
	}

	for name, cmd := range runnableCommands(root) {
		canRead := cmdline.KindOf(cmd) == cmdline.Reads || cmd.Flags().Lookup("dry-run") != nil
		if canRead && cmdline.UsesOneCluster(cmd) && !isSwept[name] {
			t.Errorf("%q is a read, or has --dry-run: add it to clusterReads", name)
		}
	}
}

func TestReadsOfTheClusterInEachIncident(t *testing.T) {
	slowtest.SkipIfShort(t)
	inEachIncident(t, func(t *testing.T, s *site, state incident) {
		newCommandSite(s).sweep(state, clusterReads())
	}, commandSiteSettings()...)
}

func TestReadsOfTheRegistryInEachOutage(t *testing.T) {
	for _, state := range incidents() {
		// The site's clients do not authenticate, and a cluster with an authorizer does not offer them its registry.
		if faultOf(t, state) == oneTeam {
			continue
		}
		t.Run(state.name, func(t *testing.T) {
			settings := append([]string{"http.api.enable=true"}, state.settings...)
			onSite(t, func(_ *testing.T, s *site) { newRegistrySite(s).sweep(state, schemaReads()) }, settings...)
		})
	}
}

// sweep runs the reads as text and as JSON, before and during an incident, and compares what they print and how long they wait.
func (s commandSite) sweep(state incident, reads []sweptRead) {
	for _, r := range slices.Clone(reads) {
		r.line += " --json"
		reads = append(reads, r)
	}
	fault := faultOf(s.t, state)
	healthy := s.runAll(reads)

	// Two states have a harsher variant, for which only the terminals are checked. It shares the site, and the results of the scripts.
	whileStopped := make([]*glance, len(reads))
	if fault == noQuorum {
		s.stop(state.faulty...)
		time.Sleep(settle)
		whileStopped = s.glanceAtAll(reads, s.frozenFirst())
	}
	state.cause(s.site)
	during := s.runAll(reads)
	early := s.glanceAtAll(reads, "")
	if fault == silentNode {
		s.stop(state.faulty...)
		whileStopped = s.glanceAtAll(reads, s.frozenFirst())
	}

	for i, r := range reads {
		c := readComparison{read: r, fault: fault, faulty: state.faulty, brokers: s.Brokers(), healthy: healthy[i], during: during[i]}
		c.early, c.whileStopped = early[i], whileStopped[i]
		if problems := c.problems(); problems != nil {
			s.t.Errorf("%s:\n  %s\nIt exited with %d, and printed:\n%s%s", r.line, strings.Join(problems, "\n  "), c.during.code, c.during.stdout, c.during.stderr)
		}
	}
}
