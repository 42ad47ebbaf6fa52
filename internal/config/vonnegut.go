package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// vonnegut maps the environment variables of a Vonnegut node to settings: CHAIN_NAME is the chain's name, REPLICAS
// its number of nodes, and DISCOVERY_DOMAIN the SRV record that lists them. Other software may use these names, so
// they apply only if CHAIN_NAME is set, and any other source takes precedence. A single node gets no chain, because
// a chain would keep new topics off nodes that join later.
func vonnegut(static map[string]string, environ []string) (warnings []string, err error) {
	get := func(name string) (value string) {
		for _, pair := range environ { // The last one wins.
			if v, ok := strings.CutPrefix(pair, name+"="); ok {
				value = strings.TrimSpace(v)
			}
		}
		return value
	}
	name, domain, count := get("CHAIN_NAME"), get("DISCOVERY_DOMAIN"), cmp.Or(get("REPLICAS"), "1")
	if name == "" {
		return nil, nil
	}
	if strings.ContainsAny(name, ":,") {
		return nil, fmt.Errorf("%w: CHAIN_NAME=%s: the name of a chain has no colon and no comma", ErrSource, name)
	}
	replicas, err := strconv.Atoi(count)
	if err != nil || replicas < 1 || replicas > MaxVoters {
		return nil, fmt.Errorf("%w: REPLICAS=%s: a chain begins with 1 to 5 nodes; barnabas chain extend adds others", ErrSource, count)
	}
	has := func(key string) bool { return static[key] != "" }
	set := func(key, value string) {
		if _, ok := static[key]; !ok {
			static[key] = value
		}
	}
	id, err := strconv.ParseInt(cmp.Or(cmp.Or(static["node.id"], static["broker.id"]), "1"), 10, 32)
	if err != nil {
		return nil, nil // The validation of node.id reports this.
	}
	chain := Chain{Name: name, Nodes: []int32{int32(id)}}
	switch {
	case replicas == 1 && domain != "":
		return []string{"DISCOVERY_DOMAIN has no effect, because REPLICAS=1 means a single node"}, nil
	case replicas == 1:
		return nil, nil
	case domain == "" && !slices.ContainsFunc([]string{"cluster.discover", "cluster.join", "cluster.gossip.listen"}, has):
		return nil, fmt.Errorf("%w: REPLICAS=%s: set DISCOVERY_DOMAIN, too, to the SRV record that lists the nodes", ErrSource, count)
	default:
		chain.Nodes = []int32{1, 2, 3, 4, 5}[:replicas]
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
