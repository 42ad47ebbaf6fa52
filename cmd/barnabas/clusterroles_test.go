package main

import (
	"os/exec"
	"regexp"
	"testing"
	"time"
)

// Nodes that only keep the metadata are shown as such, and removed when they are gone.
func TestClusterControllers(t *testing.T) {
	t.Parallel()
	first := runBroker(t, t.Cleanup, t.TempDir(), "-o", "process.roles=controller", "--node-id", "1")
	var stop func()
	runBroker(t, func(f func()) { stop = f }, t.TempDir(), "-o", "process.roles=controller", "--node-id", "2", "--join", first)
	broker := runBroker(t, t.Cleanup, t.TempDir(), "-o", "process.roles=broker", "--join", first)
	says := func(want string, args ...string) {
		t.Helper()
		for end := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			out, _ := exec.Command("barnabas", append(args, "-b", broker)...).CombinedOutput()
			if regexp.MustCompile(want).Match(out) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%v says, and not %q:\n%s", args, want, out)
			}
		}
	}
	says(`3 nodes, controller 1\n\n.* ROLE\n1 .* up +leads .* controller\n2 .* up +- .* controller\n3 .* broker\n\n.*all is well`, "cluster", "status")
	says(`"controllers": ?\[\s*\{\s*"node": ?1,[^}]*"role": ?"controller"`, "cluster", "status", "--json")
	says(`node 1 is up`, "cluster", "remove", "1")
	stop()
	says(`node 2 is removed`, "cluster", "remove", "2")
	says(`2 nodes, controller 1`, "cluster", "status")
}
