package config

import (
	"slices"
	"strings"
	"testing"
)

// Vonnegut's variables configure a chain if they include a chain name and no other setting conflicts.
func TestVonnegutVariables(t *testing.T) {
	f := func(environ, chains, discover string, founders int) {
		t.Helper()
		b, warnings := load(t, Sources{Environ: strings.Fields(environ), Options: []string{"http.listen=off"}})
		var got []string
		for _, c := range b.Cluster.Chains {
			got = append(got, c.String())
		}
		if strings.Join(got, ",") != chains || strings.Join(b.Cluster.Join, ",") != discover || b.Cluster.BootstrapExpect != founders {
			t.Errorf("%s: chains %v, others at %v, %d founders", environ, got, b.Cluster.Join, b.Cluster.BootstrapExpect)
		}
		if idle := slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, "DISCOVERY_DOMAIN") }); idle != strings.Contains(environ, "idle") {
			t.Errorf("%s: %q", environ, warnings)
		}
	}
	f("REPLICAS=many DISCOVERY_DOMAIN=example.com", "", "", 0)
	f("CHAIN_NAME= REPLICAS=3 DISCOVERY_DOMAIN=example.com", "", "", 0)
	f("CHAIN_NAME=c", "", "", 0)
	f("CHAIN_NAME=c BARNABAS_NODE_ID=7 DISCOVERY_DOMAIN=idle.example.com", "", "", 0)
	f("CHAIN_NAME=c REPLICAS=3 DISCOVERY_DOMAIN=_p._tcp.example.com", "c:1-2-3::", "srv:_p._tcp.example.com", 3)
	f("CHAIN_NAME=c REPLICAS=2 DISCOVERY_DOMAIN=d", "c:1-2::", "srv:d", 2)
	f("CHAIN_NAME=c REPLICAS=5 BARNABAS_CLUSTER_JOIN=a:9092", "c:1-2-3-4-5::", "a:9092", 5)
	f("CHAIN_NAME=c REPLICAS=3 DISCOVERY_DOMAIN=a BARNABAS_CLUSTER_DISCOVER=srv:b BARNABAS_CLUSTER_BOOTSTRAP_EXPECT=5 BARNABAS_CLUSTER_CHAINS=d:2:x:",
		"d:2:x:", "srv:b", 5)
	refuses := func(environ, why string) {
		t.Helper()
		if _, _, err := Load(Sources{Environ: strings.Fields(environ)}); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v, want %q", environ, err, why)
		}
	}
	refuses("CHAIN_NAME=a:b", "no colon")
	refuses("CHAIN_NAME=c REPLICAS=6 DISCOVERY_DOMAIN=d", "REPLICAS=6: a chain begins with 1 to 5")
	refuses("CHAIN_NAME=c REPLICAS=many", "REPLICAS=many")
	refuses("CHAIN_NAME=c REPLICAS=3", "set DISCOVERY_DOMAIN")
	refuses("CHAIN_NAME=c REPLICAS=3 DISCOVERY_DOMAIN=d BARNABAS_NODE_ID=4", "node.id=4")
}
