package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// vonnegut takes the environment variables by which a node of Vonnegut found its chain: CHAIN_NAME, the name of the chain, REPLICAS, how
// many nodes it has, and DISCOVERY_DOMAIN, the SRV record that lists them. Such names may be there for others: they count together with
// CHAIN_NAME only, and give way to whatever is set elsewhere. One node alone needs no chain: it would keep new topics from nodes that join.
func vonnegut(static map[string]string, environ []string) (warnings []string, err error) {
	get := func(name string) (value string) {
		for _, pair := range environ { // The last one counts, as for os.Getenv.
			if v, ok := strings.CutPrefix(pair, name+"="); ok {
				value = strings.TrimSpace(v)
			}
		}
		return value
	}
	name, domain, count := get("CHAIN_NAME"), get("DISCOVERY_DOMAIN"), orElse(get("REPLICAS"), "1")
	if name == "" {
		return nil, nil
	}
	if strings.ContainsAny(name, ":,") {
		return nil, fmt.Errorf("%w: CHAIN_NAME=%s: the name of a chain has no colon and no comma", ErrSource, name)
	}
	if !slices.Contains([]string{"1", "3", "5"}, count) {
		return nil, fmt.Errorf("%w: REPLICAS=%s: a chain begins with 1, 3 or 5 nodes; barnabas chain extend adds others", ErrSource, count)
	}
	has := func(key string) bool { return static[key] != "" }
	set := func(key, value string) {
		if _, ok := static[key]; !ok {
			static[key] = value
		}
	}
	id, err := strconv.ParseInt(orElse(orElse(static["node.id"], static["broker.id"]), "1"), 10, 32)
	if err != nil {
		return nil, nil // Whoever looks at node.id says so.
	}
	chain := Chain{Name: name, Nodes: []int32{int32(id)}}
	switch {
	case count == "1" && domain != "":
		return []string{"DISCOVERY_DOMAIN has no effect, because REPLICAS=1 means a single node"}, nil
	case count == "1":
		return nil, nil
	case domain == "" && !slices.ContainsFunc([]string{"cluster.discover", "cluster.join", "cluster.gossip.listen"}, has):
		return nil, fmt.Errorf("%w: REPLICAS=%s: set DISCOVERY_DOMAIN, too, to the SRV record that lists the nodes", ErrSource, count)
	default:
		if chain.Nodes = []int32{1, 2, 3, 4, 5}; count == "3" {
			chain.Nodes = chain.Nodes[:3]
		}
		if !slices.Contains(chain.Nodes, int32(id)) {
			return nil, fmt.Errorf("%w: node.id=%d: with REPLICAS=%s the nodes of the chain %s are 1 to %s; without node.id each gets a number", ErrSource, id, count, name, count)
		}
		if domain != "" {
			set("cluster.discover", "srv:"+domain)
		}
		set("cluster.bootstrap.expect", count)
	}
	set(ChainsKey, chain.String())
	return warnings, nil
}
