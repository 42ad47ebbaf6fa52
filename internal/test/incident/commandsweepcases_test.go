package incident_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/wire"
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

// In the sweep, the node with the lowest id always responds.
func TestDefinitionsAreReadInTimeFromTheLastNode(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		file := s.tempFile("acls: [{principal: 'User:olga', topic: orders, allow: [read]}]\ntopics: {orders: {partitions: 3}}")
		s.stop(1, 2)
		for _, command := range []string{"export", "apply --check -f " + file} {
			command += " -b " + s.Brokers()[2]
			if shown := s.glanceAt(command); !shown.hasEnded || shown.stdout == "" {
				t.Errorf("%s: after %s, a terminal shows %+v", command, promptness, shown)
			}
			s.run(command).wantCode(1).wantDuration(defaultTimeout, defaultTimeout+time.Second)
		}
	}, withAuthorizer()...)
}

// A faster address may belong to another cluster.
func TestOnlyAReadOnATerminalHurriesPastItsFirstAddress(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.silence()
		onTerminal := func(command string) outcome {
			_, wait := s.runOnTerminal(command + s.frozenFirst())
			return wait().wantCode(0)
		}
		onTerminal("topic list").wantDuration(0, time.Second)
		onTerminal("quota set --client loader producer_byte_rate=2000").wantDuration(3*time.Second, defaultTimeout)
		s.run("topic list"+s.frozenFirst()).wantCode(0).wantDuration(3*time.Second, 4*time.Second)
	})
}

func TestSilentBootstrapAddressLeavesAResponseItsTime(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		s.freeze()
		seeds := []string{s.Brokers()[faultyNode-1], s.Brokers()[0]}
		m := cluster.New(seeds, func(address string) cluster.Conn { return conn.New(address, conn.Options{Dial: s.Dial}) })
		defer m.Close()
		_, err := snapshot.Within(time.Second).Prompt(admin.New(m)).DescribeCluster(t.Context())
		must(t, err)
	})
}

// hangsUpOnce loses the connection during its first ConsumerGroupDescribe request.
type hangsUpOnce struct {
	cluster.Conn
	hasHungUp *atomic.Bool
}

func (c hangsUpOnce) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	if req.Key() == wire.ConsumerGroupDescribeKey && !c.hasHungUp.Swap(true) {
		return nil, io.EOF
	}
	return c.Conn.Do(ctx, req)
}

func TestLostDescriptionIsNoSignOfAClassicGroup(t *testing.T) {
	onSite(t, func(t *testing.T, s *site) {
		group, hasHungUp := s.addActiveGroup(2), new(atomic.Bool)
		m := cluster.New(s.Brokers(), func(address string) cluster.Conn {
			return hangsUpOnce{conn.New(address, conn.Options{Dial: s.Dial}), hasHungUp}
		})
		defer m.Close()
		if _, err := admin.New(m).Once().Group(t.Context(), group); !errors.Is(err, io.EOF) {
			t.Errorf("the error is %v, want that of the connection", err)
		}
	})
}
