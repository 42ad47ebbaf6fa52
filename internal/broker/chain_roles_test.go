package broker

import (
	"strings"
	"testing"
)

// The log, the metrics and /cluster report a node's role in replication chains.
func TestChainRolesAreReported(t *testing.T) {
	withBroker(t, nil, func(w *fixture) {
		w.createPartitionedTopic("other", 1)
		if _, page := httpGet(t, w.b, "/cluster"); strings.Contains(page, "chains") {
			t.Errorf("chains are reported although there are none: %s", page)
		}
		w.setBrokerConfig("", "cluster.chains=early:1::n")
		w.createPartitionedTopic("few", 3)
		if _, page := httpGet(t, w.b, "/cluster"); !strings.Contains(page, `"chains":{"solo":3,"head":0,"middle":0,"tail":0}`) {
			t.Errorf("%s", page)
		}
		if _, page := httpGet(t, w.b, "/metrics"); !strings.Contains(page, `barnabas_metadata_chain_partitions{role="solo"} 3`) {
			t.Error("the metrics lack the chain role")
		}
		w.setBrokerConfig("", "cluster.chains=")
		for _, role := range []string{"solo", "none"} {
			if n := strings.Count(w.log.String(), "chain=early role="+role); n != 1 {
				t.Errorf("%s was logged %d times", role, n)
			}
		}
	})
}
