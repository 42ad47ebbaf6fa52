package planner

import (
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/model"
)

// Cluster is the planner's input. The planner does not modify it.
type Cluster struct {
	// Nodes need not include every node that has a replica. A missing one counts as having just gone down.
	Nodes      []Node
	Partitions []Partition
	// Measured means that the nodes were asked for their log directories. A node without any is then reported as a finding.
	Measured bool
}

// Node is a broker or a dedicated controller.
type Node struct {
	ID   model.NodeID
	Rack string
	// Down means that the node is fenced or shutting down.
	Down bool
	// For is how long the node has been in its current state, down or up. If it is up, LastOutage is how long it was down before.
	For, LastOutage time.Duration
	// OfflineFor is how long the node has had replicas in a failed log directory.
	OfflineFor time.Duration
	// Maintenance keeps the node's replicas from being rebuilt elsewhere.
	Maintenance bool
	// Drained means that the node is to be emptied.
	Drained bool
	// Cordoned means that the node keeps its replicas, but accepts no new ones.
	Cordoned bool
	// Unwritable means that the node's disks are full or stalled.
	Unwritable bool
	// Demoted means that the node keeps its replicas, even outside the ISR, but gets no new ones and no leaderships.
	Demoted bool
	// Voter means that the node votes in the metadata quorum, and MayVote that it could.
	Voter, MayVote bool
	// ControllerOnly means that the node is not a broker.
	ControllerOnly bool
	// Dirs is empty if the node's log directories are unknown.
	Dirs []Dir
	// Stale means that Dirs is an earlier measurement, because the node has not responded to the latest request.
	Stale bool
	// DiskLimit is the node's log.retention.disk.percent, or 0.
	DiskLimit int
}

// Dir is a log directory that is online.
type Dir struct {
	Path string
	// Total and Free are the bytes of its file system. Total is 0 if they are unknown.
	Total, Free int64
	// Reserved is the part of Total that is neither used nor free, such as ext4's blocks for the superuser.
	Reserved int64
	// Freeing is the size of replicas that have moved away, but whose files may not have been deleted yet.
	Freeing  int64
	Cordoned bool
}

// Within returns the part of a directory that lies below a usage limit in percent, or all of it if the limit is 0. Free
// is negative above the limit. A node deletes records to stay below log.retention.disk.percent, so the planner treats
// that limit as the size of the disk. Like that setting and df, the result leaves out reserved space.
func (d Dir) Within(limit int) Dir {
	d.Total, d.Reserved = d.Total-d.Reserved, 0
	if limit > 0 {
		beyond := d.Total * int64(100-limit) / 100
		d.Total, d.Free = d.Total-beyond, d.Free-beyond
	}
	return d
}

// Partition is a partition's placement and load.
type Partition struct {
	model.Partition
	// Replicas are those that remain once a reassignment in progress completes, so they include Adding and exclude
	// Removing. The first is the preferred leader.
	Replicas, Adding, Removing []model.NodeID
	// MovingFor is the reason for which the balancer started the reassignment in progress, or "".
	MovingFor Reason
	ISR       []model.NodeID
	// Offline lists the replicas that are in a failed log directory of a node that is up.
	Offline []model.NodeID
	Leader  model.NodeID // model.NoNode if there is none.
	Bytes   int64        // The size of the largest replica.
	Traffic int64        // Bytes written per second.
	// Logs are the replicas that nodes have reported.
	Logs []Log
	// Explicit means that an operator or a tool chose the replicas, and ExplicitDirs that one chose a log directory. The
	// planner changes such a choice only to restore redundancy, relieve a disk or drain a node (goals 1 and 2).
	Explicit, ExplicitDirs bool
	// Displaced means that the balancer had to move an explicit placement into fewer racks. It may then spread the
	// replicas over racks again (goal 3).
	Displaced bool
	// Chained means that a chain decides the replicas. They move only off failed and drained nodes.
	Chained bool
	// Evictable means that the topic is tiered, so log.retention.disk.percent frees its space without losing records.
	Evictable bool
	// LeaderRacks are the racks in which the leader should be, or nil for any.
	LeaderRacks []string
	// Left lists the nodes that the partition was recently moved off for balance (goal 4). Balancing does not move it back to them.
	Left []model.NodeID
	// Stalled lists the nodes on which a new replica of the partition has recently failed, or made no progress.
	Stalled []model.NodeID
}

// IsMoving reports whether a reassignment is in progress.
func (p *Partition) IsMoving() bool { return len(p.Adding)+len(p.Removing) > 0 }

// Current returns the replicas that the partition has until a reassignment in progress completes.
func (p *Partition) Current() []model.NodeID {
	if !p.IsMoving() {
		return p.Replicas
	}
	return slices.DeleteFunc(slices.Concat(p.Replicas, p.Removing), func(id model.NodeID) bool { return slices.Contains(p.Adding, id) })
}

// Log is a replica on a disk.
type Log struct {
	Node  model.NodeID
	Dir   int // An index into the node's Dirs.
	Bytes int64
	// Future means that the replica is being moved here from another directory of the node.
	Future bool
}

// LogOn returns the log in which a node's replica ends up, or nil if the node has reported none.
func (p *Partition) LogOn(id model.NodeID) (found *Log) {
	for i := range p.Logs {
		if l := &p.Logs[i]; l.Node == id && (found == nil || l.Future) {
			found = l
		}
	}
	return found
}

// IsChangingDirs reports whether a replica is moving between the directories of its node.
func (p *Partition) IsChangingDirs() bool {
	return slices.ContainsFunc(p.Logs, func(l Log) bool { return l.Future })
}

// Node returns a node, or nil.
func (c *Cluster) Node(id model.NodeID) *Node {
	if i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return &c.Nodes[i]
	}
	return nil
}

// TakesReplicas reports whether the node accepts new replicas, if it has room for them.
func (n *Node) TakesReplicas() bool {
	allCordoned := len(n.Dirs) > 0 && !slices.ContainsFunc(n.Dirs, func(d Dir) bool { return !d.Cordoned })
	return n.canLead() && !n.Cordoned && !allCordoned
}

func (n *Node) canLead() bool {
	return !n.Down && !n.Drained && !n.Unwritable && !n.Demoted && !n.ControllerOnly
}

// Mode selects the goals that a plan pursues.
type Mode string

// The balancer's modes.
const (
	Off Mode = "off"
	// Replace only rebuilds replicas and pins leaders. It is the default of clusters that predate the other modes.
	Replace Mode = "replace"
	// Repair pursues all goals except balance: redundancy, disk space and drains, and racks (goals 1 to 3).
	Repair  Mode = "repair"
	Balance Mode = "balance"
)

// Pursues reports whether a mode makes moves for a reason.
func (m Mode) Pursues(r Reason) bool {
	switch m {
	case Balance:
		return true
	case Repair:
		return r.Priority() <= 3
	case Replace:
		return r.Priority() == 1 || r == LeaderRack
	}
	return false
}

// Policy holds the settings of a plan.
type Policy struct {
	Mode Mode `json:"mode"`
	// ReplacementDelay is how long a node may be down before its replicas are rebuilt; negative means forever. RackDelay
	// applies instead, if it is longer, while all of a rack's several nodes are down.
	ReplacementDelay time.Duration `json:"replacementDelayNs"`
	RackDelay        time.Duration `json:"rackDelayNs"`
	// KeepLeaders means that leaders are not evened out.
	KeepLeaders bool `json:"keepLeaders,omitempty"`
	// Requested means that an operator asks for this plan. It then evens out counts exactly, includes explicit placements,
	// and does not wait for nodes that are down.
	Requested bool `json:"-"`
}

// isNearlyFull reports whether all of the node's directories are known to be above the usage at which replicas move away.
func (n *Node) isNearlyFull() bool {
	return len(n.Dirs) > 0 && !slices.ContainsFunc(n.Dirs, func(d Dir) bool {
		d = d.Within(n.DiskLimit)
		return float64(d.Total-d.Free) <= highUsage*float64(d.Total)
	})
}
