package incident_test

import (
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
)

func TestSettingsOfTheOtherBrokersAreShown(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		must(t, s.Isolate(2, faultcluster.Clients)) // It is asked before the third.
		const failure = "barnabas: node 2 does not respond (timed out). Unknown: the settings of broker 2"
		s.run("config describe broker --timeout 5s").wantCode(1).wantInOutput("broker 1\n", "\nbroker 3\n").wantInErrors(failure)
		s.run("config describe broker 2").wantCode(1).wantLines().wantInErrors(failure)
	})
	onSite(t, func(t *testing.T, s *site) {
		s.kill()
		for _, kind := range []string{"broker", "broker-logger"} {
			s.run("config describe "+kind).wantCode(0).wantInOutput(kind+" 1\n", kind+" 2\n").wantErrors("warning: node 3 is down. Unknown: its settings")
		}
	})
}

// Every broker has the definitions, so no fault of another node changes what these commands print.
func TestDefinitionsAreReadFromAnyBroker(t *testing.T) {
	commands := []string{
		"config describe topic", "config describe broker --default", "config describe broker 1", "config describe client", "quota list",
		"acl list", "acl test olga read topic orders", "user list", "cluster features",
	}
	for name, fault := range map[string]func(*site){
		"dead": (*site).kill, "silent": (*site).silence, "frozen": (*site).freeze, "no quorum": (*site).loseQuorum,
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(t *testing.T, s *site) {
				s.run("quota set --client loader producer_byte_rate=1000").wantCode(0)
				s.run("acl allow olga read topic letters").wantCode(0)
				must(t, s.client.Admin().SetPassword(t.Context(), "olga", "castle", admin.ScramSHA256))
				time.Sleep(time.Second)
				healthy := map[string]outcome{}
				for _, command := range commands {
					healthy[command] = s.run(command).wantCode(0)
				}

				fault(s)
				for _, command := range commands {
					s.run(command + " --timeout 5s" + s.frozenFirst()).wantCode(0).wantLines(linesOf(healthy[command].stdout)...)
				}
			}, withAuthorizer()...)
		})
	}
}

func TestSuggestedACLsSayWhichNamesTheyLack(t *testing.T) {
	const comment = "# Warning: some groups or transactional ids could not be listed"
	onSite(t, func(t *testing.T, s *site) {
		if o := s.run("acl suggest").wantCode(0).wantErrors(); strings.Contains(o.stdout, comment) {
			t.Errorf("a healthy cluster gets a warning:\n%s", o.stdout)
		}
		s.silence()
		s.run("acl suggest --timeout 10s").wantCode(1).wantInOutput(comment).wantOnlyFaultyNodesNamed()
		s.kill()
		s.run("acl suggest").wantCode(1).wantInOutput(comment).wantInErrors("Possibly incomplete: the list of groups")
	}, unreplicatedCoordinators()...)
}

// runShell runs lines in the shell, whose built-in commands stay in this process.
func (s *site) runShell(flags string, lines ...string) outcome {
	var stdout, stderr syncedText
	o := s.execute(s.t.Context(), "shell"+flags, cli.Streams{In: strings.NewReader(strings.Join(lines, "\n")), Out: &stdout, Err: &stderr})
	o.stdout, o.stderr = stdout.String(), stderr.String()
	return o
}

func TestShellSaysWhichPartitionsAPollLacks(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.runShell("", "subscribe audit", "poll 1000").wantCode(0).wantErrors().wantInOutput("audit-2 at 99")
		s.freeze()

		s.runShell("", "subscribe audit", "poll 1000").wantCode(0).wantInOutput("audit-0 at 99", "audit-1 at 99").
			wantErrors("warning: " + auditIsOffline + ". Unknown: the records of audit-2")
		s.runShell(s.frozenFirst(), "topics").wantCode(0).wantWait(3*time.Second).wantLines("audit", "orders")
	})
}
