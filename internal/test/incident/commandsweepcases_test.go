package incident_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
)

// The sweep asks only for the settings of all brokers, of which some are always known.
func TestScriptWaitsUntilItsTimeoutForTheSettingsOfASilentBroker(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.silence()
		s.run("config describe broker 3").wantCode(1).wantOnlyCause(node3IsSilent).wantDuration(defaultTimeout, defaultTimeout+time.Second)
	})
}

// The sweep lets the notes change, because they depend on the time.
func TestTopicNotesSayThatTheyLackASilentLeader(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.silence()
		for _, timeout := range []string{"2s", "30s"} {
			s.run("topic describe orders --json --timeout "+timeout).wantCode(0).wantInOutput(`"unchecked"`, "The notes lack 1 partition,")
		}
	})
}

// The sweep ignores the advice on addresses.
func TestStatusDoesNotBlameTheAddressOfADeadNode(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.loseQuorum()
		s.run("cluster status").wantCode(0).wantInOutput("node 3 did not say").wantNotInErrors("advertised.listeners")
		s.run("cluster health --without 1").wantCode(1).wantInErrors(node3IsSilent).wantNotInErrors("advertised.listeners")
	})
}

// In the sweep, no partition needs an election while a node is silent.
func TestElectionPreviewDoesNotWaitForASilentReplica(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.kill()
		must(t, s.Isolate(2, faultcluster.Clients))
		shown := s.glanceAt("partition elect --dry-run")
		if !shown.hasEnded || !strings.Contains(shown.stdout, "node 2: unavailable") {
			t.Errorf("after %s, a terminal shows %+v", promptness, shown)
		}
	})
}

// In the sweep, the controller never fails over. A new one has no plan for a while.
func TestStatusIsPromptWhileTheControllerFailsOver(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		quorum, err := s.client.Admin().Quorum(t.Context())
		must(t, err)
		stopped := int(quorum.Leader)
		s.stop(stopped)
		shown := s.glanceAt("cluster status -b " + s.Brokers()[stopped-1] + "," + s.Brokers()[stopped%3])
		if !shown.hasEnded || !strings.Contains(shown.stdout, fmt.Sprintf("node %d did not say", stopped)) {
			t.Errorf("after %s, a terminal shows %+v", promptness, shown)
		}
	})
}
