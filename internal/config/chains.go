package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ChainsKey is the setting that keeps the chains of a cluster.
const ChainsKey = "cluster.chains"

// Chain is a row of nodes that have the topics of a range of names, and copy them one from the other (cluster.chains).
type Chain struct {
	Name  string
	Nodes []int32 // The head first, the tail last.
	// From is the first name of the range, To the first behind it; without To it has no end.
	From, To string
}

// String is a chain as cluster.chains has it: name:1-2-3:from:to.
func (c Chain) String() string {
	nodes := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		nodes[i] = strconv.Itoa(int(n))
	}
	return strings.Join([]string{c.Name, strings.Join(nodes, "-"), c.From, c.To}, ":")
}

// ParseChain reads what String writes. The error says what is wrong with it.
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
			return c, fmt.Errorf("chain %s: node %d comes twice", c.Name, id)
		}
		c.Nodes = append(c.Nodes, int32(id))
	}
	switch {
	case strings.Contains(text, ","): // In the setting it would end the chain.
		return c, fmt.Errorf("chain %q has a comma", text)
	case c.Name == "":
		return c, fmt.Errorf("chain %q has no name", text)
	case c.To != "" && c.From >= c.To:
		return c, fmt.Errorf("chain %s: its range ends at %q, before it begins at %q", c.Name, c.To, c.From)
	}
	return c, nil
}

// Holds reports whether a chain has the topics of a name. Internal ones, which begin with two underscores, belong to none.
func (c *Chain) Holds(topic string) bool {
	return c.From <= topic && (c.To == "" || topic < c.To) && !strings.HasPrefix(topic, "__")
}

func (c *Chain) overlaps(d *Chain) bool {
	return (c.To == "" || d.From < c.To) && (d.To == "" || c.From < d.To)
}

// ParseChains reads several, no two of which have a name or a topic in common.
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

// chains takes what ParseChains does.
func chains(name string, v value) (value, error) {
	if _, err := ParseChains(v.list); err != nil {
		return v, invalid(name, strings.Join(v.list, ","), err.Error())
	}
	return v, nil
}

// ChainOf is the chain that has the topics of a name, or nil.
func (c *Cluster) ChainOf(topic string) *Chain {
	if i := slices.IndexFunc(c.Chains, func(x Chain) bool { return x.Holds(topic) }); i >= 0 {
		return &c.Chains[i]
	}
	return nil
}
