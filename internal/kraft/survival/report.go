package survival

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// Report says which single nodes and racks the cluster cannot do without.
type Report struct {
	// Racks is the number of racks whose loss was analyzed.
	Racks         int    `json:"racks"`
	CriticalNodes []Loss `json:"criticalNodes"`
	CriticalRacks []Loss `json:"criticalRacks"`
	// UnplacedVoters means that some dedicated controllers have no rack, so they were assumed to be elsewhere.
	UnplacedVoters bool `json:"unplacedVoters,omitempty"`
}

// Survives reports whether the cluster can lose any one node, and any one rack if it has racks.
func (r *Report) Survives() bool { return len(r.CriticalNodes)+len(r.CriticalRacks) == 0 }

// String sums up the report in one or two sentences.
func (r *Report) String() string {
	switch {
	case len(r.CriticalNodes) > 0:
		return "Does not survive the loss of " + explain("node", r.CriticalNodes)
	case len(r.CriticalRacks) > 0:
		return "Survives the loss of any one node, but not of " + explain("rack", r.CriticalRacks)
	case r.UnplacedVoters:
		return "Survives the loss of any one node, and of the brokers in any one rack. The racks of the controllers are unknown."
	case r.Racks > 0:
		return "Survives the loss of any one rack."
	}
	return "Survives the loss of any one node."
}

// explain names the critical nodes or racks, and describes the worst loss.
func explain(unit string, losses []Loss) string {
	name := func(l Loss) string { return cmp.Or(phrase.Printable(l.Rack), fmt.Sprint(l.Nodes[0])) }
	if len(losses) == 1 {
		return fmt.Sprintf("%s %s: %s.", unit, name(losses[0]), &losses[0])
	}
	var names []string
	for _, l := range losses {
		names = append(names, name(l))
	}
	worst := slices.MaxFunc(losses, func(a, b Loss) int {
		if a.Quorum && !b.Quorum {
			return 1
		} else if b.Quorum && !a.Quorum {
			return -1
		}
		return cmp.Or(cmp.Compare(a.Offline, b.Offline), cmp.Compare(a.ReadOnly, b.ReadOnly))
	})
	return fmt.Sprintf("any one of the %ss %s. Without %s %s, %s.", unit, phrase.List(names), unit, name(worst), &worst)
}

// String describes the consequences of the loss in words that can follow a colon in a message.
func (l *Loss) String() string {
	var effects []string
	if l.Quorum {
		effects = append(effects, "the metadata quorum would lose its majority")
	}
	if l.Offline > 0 {
		effects = append(effects, phrase.Count(l.Offline, "partition")+" would be offline")
	}
	if l.ReadOnly > 0 {
		effects = append(effects, phrase.Count(l.ReadOnly, "partition")+" would not accept acks=all")
	}
	if effects == nil {
		return "everything would stay available"
	}
	affected := slices.Clone(l.Topics)
	if l.MoreTopics {
		affected = append(affected, "more topics")
	}
	for _, kind := range l.Coordinators {
		affected = append(affected, kind+" coordinators")
	}
	text := effects[len(effects)-1]
	if len(effects) > 1 {
		text = strings.Join(effects[:len(effects)-1], ", ") + ", and " + text
	}
	return text + phrase.If(affected != nil, " ("+strings.Join(affected, ", ")+")")
}
