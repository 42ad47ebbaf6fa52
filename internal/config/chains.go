package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ChainsKey is the setting that stores a cluster's chains.
const ChainsKey = "cluster.chains"

// Chain is an ordered list of nodes that store a range of topic names with chain replication (cluster.chains).
type Chain struct {
	Name  string
	Nodes []int32 // The head first, the tail last.
	// From is the inclusive start of the range and To the exclusive end. An empty To means unbounded.
	From, To string
}

// String formats the chain as in cluster.chains: name:1-2-3:from:to.
func (c Chain) String() string {
	nodes := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		nodes[i] = strconv.Itoa(int(n))
	}
	return strings.Join([]string{c.Name, strings.Join(nodes, "-"), c.From, c.To}, ":")
}

// ParseChain parses the format of [Chain.String].
func ParseChain(text string) (Chain, error) {
	f := strings.Split(text, ":")
	if len(f) != 4 {
		return Chain{}, fmt.Errorf("chain %q: want name:nodes:from:to, such as letters:1-2-3:a:m", text)
	}
	c := Chain{Name: f[0], From: f[2], To: f[3]}
	for _, n := range strings.Split(f[1], "-") {
		id, err := strconv.ParseUint(n, 10, 31)
		if err != nil {
			return c, fmt.Errorf("chain %s: node %q: want a node id", c.Name, n)
		}
		if slices.Contains(c.Nodes, int32(id)) {
			return c, fmt.Errorf("chain %s: node %d is listed twice", c.Name, id)
		}
		c.Nodes = append(c.Nodes, int32(id))
	}
	switch {
	case strings.Contains(text, ","): // A comma separates chains in the setting.
		return c, fmt.Errorf("chain %q has a comma", text)
	case c.Name == "":
		return c, fmt.Errorf("chain %q has no name", text)
	case c.To != "" && c.From >= c.To:
		return c, fmt.Errorf("chain %s: its range ends at %q, before it begins at %q", c.Name, c.To, c.From)
	}
	return c, nil
}

// Holds reports whether a topic is in the chain's range. Internal topics, which start with two underscores, belong
// to no chain.
func (c *Chain) Holds(topic string) bool {
	return c.From <= topic && (c.To == "" || topic < c.To) && !strings.HasPrefix(topic, "__")
}

func (c *Chain) overlaps(d *Chain) bool {
	return (c.To == "" || d.From < c.To) && (d.To == "" || c.From < d.To)
}

// ParseChains parses several chains, which must have distinct names and disjoint ranges.
func ParseChains(list []string) ([]Chain, error) {
	var all []Chain
	for _, text := range list {
		c, err := ParseChain(text)
		if err != nil {
			return nil, err
		}
		for i := range all {
			switch o := &all[i]; {
			case o.Name == c.Name:
				return nil, fmt.Errorf("chain %s is defined twice", c.Name)
			case o.overlaps(&c):
				return nil, fmt.Errorf("the ranges of the chains %s and %s overlap", o.Name, c.Name)
			}
		}
		all = append(all, c)
	}
	return all, nil
}

// chains validates a value with ParseChains.
func chains(name string, v value) (value, error) {
	if _, err := ParseChains(v.list); err != nil {
		return v, invalid(name, strings.Join(v.list, ","), err.Error())
	}
	return v, nil
}

// ChainOf returns the chain that holds a topic, or nil.
func (c *Cluster) ChainOf(topic string) *Chain {
	if i := slices.IndexFunc(c.Chains, func(x Chain) bool { return x.Holds(topic) }); i >= 0 {
		return &c.Chains[i]
	}
	return nil
}
