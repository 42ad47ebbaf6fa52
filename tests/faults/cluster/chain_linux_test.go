//go:build integration

package cluster

import (
	"os"
	"strings"
	"testing"
)

// Three nodes form a chain from the environment variables of Vonnegut's images. Clients keep working when the
// middle, the head and the tail are killed in turn.
func TestChainSurvivesLossOfEachReplica(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	for name, value := range map[string]string{"CHAIN_NAME": "letters", "REPLICAS": "3", "DISCOVERY_DOMAIN": strings.TrimSuffix(service, ".")} {
		if err := os.Setenv(name, value); err != nil { // The nodes inherit it. This process runs only one test.
			t.Fatal(err)
		}
	}
	c := start(t, 3)
	out, err := c.At(c.clientAddress(1)).Try("chain describe letters")
	for _, want := range []string{"all topics", "6 topics", "1     head    up", "2     middle  up", "3     tail    up"} {
		if err != nil || !strings.Contains(out, want) {
			t.Fatalf("want %q: %v, %s", want, err, out)
		}
	}
	c.ledger.AwaitHired()
	head := c.leader()
	for _, id := range []int{2, head, 3} {
		c.injectFaults(fault{name: "killed", target: func(*injector) int { return id }, inject: (*injector).kill})
	}
	if head != 1 {
		t.Errorf("node %d was the head", head)
	}
	c.ledger.Close()
}
