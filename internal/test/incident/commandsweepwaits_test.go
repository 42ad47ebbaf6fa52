package incident_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/cli"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
)

const (
	// promptness is how long a terminal or a page may take to show what is known.
	promptness     = 5 * time.Second
	defaultTimeout = 30 * time.Second
	// timeoutSlack is the time of a last attempt, which a read does not begin unless it can end before the timeout.
	timeoutSlack = 6 * time.Second
)

// glance is what a terminal shows when [promptness] has passed.
type glance struct {
	stdout, stderr string
	hasEnded       bool
}

// stop makes nodes silent for everyone, as SIGSTOP does, and returns before they are fenced. Unlike after [site.silence], a broker that
// asks its peers on behalf of a command then waits for them too.
func (s *site) stop(nodes ...int) {
	for _, node := range nodes {
		must(s.t, s.Isolate(node, faultcluster.Clients|faultcluster.Peers))
	}
}

// glanceAtAll runs the reads concurrently with further flags, each on a terminal of its own. It leaves out those with --json, which are
// scripts.
func (s commandSite) glanceAtAll(reads []sweptRead, flags string) []*glance {
	glances := make([]*glance, len(reads))
	var running sync.WaitGroup
	for i, r := range reads {
		if !strings.HasSuffix(r.line, " --json") {
			running.Go(func() { glances[i] = s.glanceAt(s.names.Replace(r.line) + flags) })
		}
	}
	running.Wait()
	return glances
}

func (s *site) glanceAt(command string) *glance {
	ctx, interrupt := context.WithCancel(s.t.Context())
	var stdout, stderr terminal
	var hasEnded atomic.Bool
	var running sync.WaitGroup
	defer running.Wait()
	defer interrupt()
	running.Go(func() {
		s.execute(ctx, command, cli.Streams{In: strings.NewReader(""), Out: &stdout, Err: &stderr})
		hasEnded.Store(true)
	})
	time.Sleep(promptness + time.Millisecond)
	return &glance{stdout: stdout.String(), stderr: stderr.String(), hasEnded: hasEnded.Load()}
}

// checkTerminal requires a command that is still running to show what it knows, and to say what it is waiting for.
func (c readComparison) checkTerminal(name string, g *glance) (problems []string) {
	if g == nil || g.hasEnded {
		return nil
	}
	if !strings.Contains(g.stderr, "waiting for up to") {
		problems = append(problems, fmt.Sprintf("after %s, %s does not say what it is waiting for: %q", promptness, name, g.stderr))
	}
	if g.stdout == "" && c.during.stdout != "" {
		problems = append(problems, fmt.Sprintf("after %s, %s shows nothing of the result", promptness, name))
	}
	return problems
}

// checkScriptWait requires a script to end by the timeout, and not to fail for an outage before that.
func (c readComparison) checkScriptWait() []string {
	failsForOutage := c.during.code != c.healthy.code && c.fault&anyOutage != 0
	switch {
	case c.during.took > defaultTimeout+time.Second/10: // A command connects before its timeout begins.
		return []string{fmt.Sprintf("it took %s", c.during.took)}
	case failsForOutage && c.during.took < defaultTimeout-timeoutSlack && !c.read.has(mayFailEarly, c.fault):
		return []string{fmt.Sprintf("it gave up after %s", c.during.took)}
	}
	return nil
}
