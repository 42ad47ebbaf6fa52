package planner

import (
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/model"
)

// Reason names a goal: why a move is made, or what a finding is about.
type Reason string

// The reasons, in the order in which the planner considers them. Each comment names the fields of [Subject] that a
// finding with that reason sets.
const (
	Rebuild       Reason = "rebuild"        // Node: the node that is down or has a failed directory.
	Revert        Reason = "revert"         // Node: the target of a move that is no longer needed, or cannot finish.
	DiskUsage     Reason = "disk-usage"     // Node and Dir: the directory that is too full.
	Drain         Reason = "drain"          // Node: the drained node.
	VoterRacks    Reason = "voter-racks"    // Rack: the rack that has a majority of the voters.
	RackSpread    Reason = "rack-spread"    // Topic: the topic whose replicas are in too few racks.
	LeaderRack    Reason = "leader-rack"    // Topic: the topic with leaders outside its preferred racks.
	TopicReplicas Reason = "topic-replicas" // Topic: the topic whose replicas are spread unevenly.
	ReplicaCount  Reason = "replicas"       // Node: the node with too many or too few replicas.
	Bytes         Reason = "bytes"          // Node: the node with too many or too few bytes.
	Traffic       Reason = "traffic"        // Node: the node with too much or too little write traffic.
	DirShare      Reason = "directories"    // Node: the node whose log directories are filled unevenly.
	TopicLeaders  Reason = "topic-leaders"  // Topic: the topic whose leaders are spread unevenly.
	LeaderCount   Reason = "leaders"        // Node: the node with too many or too few leaders.
	LeaderTraffic Reason = "leader-traffic" // Node: the node that leads too much or too little traffic.
	// Requested is the reason of a reassignment that the active controller's balancer did not start.
	Requested Reason = "requested"
)

// Priority returns the number of the reason's goal, from 1 (redundancy) to 4 (balance).
func (r Reason) Priority() int {
	switch r {
	case Rebuild, Revert:
		return 1
	case DiskUsage, Drain:
		return 2
	case VoterRacks, RackSpread, LeaderRack:
		return 3
	}
	return 4
}

// Obstacle is why the planner cannot meet a goal now.
type Obstacle string

// The obstacles; [Obstacle.Explain] describes each.
const (
	Delay         Obstacle = "delay"
	RackDown      Obstacle = "rack-down"
	RackReturning Obstacle = "rack-returning"
	InMaintenance Obstacle = "maintenance"
	NeverReplaced Obstacle = "replacement-disabled"
	NoLeader      Obstacle = "no-leader"
	NoNode        Obstacle = "no-node"
	NoRoom        Obstacle = "no-room"
	UnknownRoom   Obstacle = "unknown-room"
	IsCordoned    Obstacle = "cordoned"
	IsDemoted     Obstacle = "demoted"
	IsExplicit    Obstacle = "explicit"
	NotInSync     Obstacle = "not-in-sync"
	MissingRack   Obstacle = "missing-rack"
	NotInRack     Obstacle = "no-replica-in-rack"
	UnknownDisks  Obstacle = "unknown-disks"
	TargetStalled Obstacle = "target-stalled"
)

// Explain describes the obstacle in words that can follow a colon in a message.
func (o Obstacle) Explain() string {
	switch o {
	case Delay:
		return "replica.replacement.delay.ms has not passed yet"
	case RackDown:
		return "the whole rack is down, and replica.replacement.rack.delay.ms has not passed yet"
	case RackReturning:
		return "other nodes of the rack have just returned"
	case InMaintenance:
		return "the node is in maintenance"
	case NeverReplaced:
		return "replica.replacement.delay.ms is -1"
	case NoLeader:
		return "there is no leader to replicate from"
	case NoNode:
		return "every node that accepts replicas already has one"
	case NoRoom:
		return "no suitable disk has room"
	case UnknownRoom:
		return "a node that could take replicas does not report its log directories"
	case IsCordoned:
		return "the nodes that could take replicas are cordoned"
	case IsDemoted:
		return "a node that could take replicas is demoted"
	case IsExplicit:
		return "the replicas were assigned explicitly"
	case NotInSync:
		return "replicas are out of sync or being reassigned"
	case MissingRack:
		return "it has no broker.rack, but other nodes do"
	case NotInRack:
		return "no in-sync replica is in those racks"
	case TargetStalled:
		return "a recent move to the node that could take replicas made no progress"
	case UnknownDisks:
		return "it does not report its log directories"
	}
	return string(o)
}

// Result is a plan.
type Result struct {
	// Moves are ordered by urgency, and have at most one entry for a partition.
	Moves []Move
	// Findings are the goals that are not met, whatever the mode, ordered by priority. Those with an obstacle say what
	// cannot move and why.
	Findings []Finding
	// Rooms describes each node's disk space. Pass it to [NewPlacer].
	Rooms map[model.NodeID]Room
}

// Move reassigns a partition, reorders its replicas, or moves replicas between the directories of their nodes.
type Move struct {
	model.Partition
	From, Replicas []model.NodeID
	// Dirs are the directories of the replicas that are new or change directory, on nodes that have several.
	Dirs   []Destination
	Bytes  int64 // The size of one replica.
	Reason Reason
}

// Destination is a log directory of a node.
type Destination struct {
	Node model.NodeID `json:"node"`
	Path string       `json:"path"`
}

// New returns the nodes that gain a replica.
func (m *Move) New() []model.NodeID {
	return slices.DeleteFunc(slices.Clone(m.Replicas), func(n model.NodeID) bool { return slices.Contains(m.From, n) })
}

// DirChanges returns the destinations of the replicas that stay on their nodes.
func (m *Move) DirChanges() []Destination {
	return slices.DeleteFunc(slices.Clone(m.Dirs), func(d Destination) bool { return !slices.Contains(m.From, d.Node) })
}

// Subject is what a finding is about. Node is model.NoNode if it is not about a node.
type Subject struct {
	Node  model.NodeID `json:"node"`
	Dir   string       `json:"dir,omitempty"`
	Rack  string       `json:"rack,omitempty"`
	Topic string       `json:"topic,omitempty"`
	// DiskLimit is the log.retention.disk.percent that applies to Dir, or 0.
	DiskLimit int `json:"diskLimit,omitempty"`
}

// Finding is a goal that is not met.
type Finding struct {
	Kind     Reason `json:"kind"`
	Priority int    `json:"priority"`
	Subject
	// Obstacle is "" if the planner has moves for the finding.
	Obstacle Obstacle `json:"obstacle,omitempty"`
	// Partitions counts the partitions concerned, and Examples names the first few.
	Partitions int      `json:"partitions,omitempty"`
	Examples   []string `json:"examples,omitempty"`
}

// String describes the finding in a sentence without a full stop.
func (f Finding) String() string {
	if f.Obstacle == "" {
		return f.problem()
	}
	text := f.problem() + ": " + f.Obstacle.Explain()
	if len(f.Examples) > 0 && f.Priority < 4 {
		more := ""
		if f.Partitions > len(f.Examples) {
			more = ", ..."
		}
		text += " (" + strings.Join(f.Examples, ", ") + more + ")"
	}
	return text
}

// Remedy says how an operator can end a wait that the balancer could only end by losing records, or returns "".
func (f Finding) Remedy() string {
	switch {
	case f.Kind != Rebuild && f.Kind != Drain:
	case f.Obstacle == NoLeader:
		return "start the missing nodes, or accept the loss of their records with: barnabas partition elect --unclean"
	case f.Obstacle == NoRoom:
		return "add space, raise log.retention.disk.percent if it is set, or give up records with: barnabas topic trim"
	}
	return ""
}

func (f Finding) problem() string {
	partitions := phrase.Count(f.Partitions, "partition")
	if f.Obstacle == MissingRack || f.Obstacle == UnknownDisks {
		return fmt.Sprintf("balancing waits for node %d", f.Node)
	}
	switch f.Kind {
	case Rebuild:
		return fmt.Sprintf("node %d has unavailable replicas of %s", f.Node, partitions)
	case Revert:
		return fmt.Sprintf("the moves of %s to node %d are no longer needed or cannot finish", partitions, f.Node)
	case DiskUsage:
		if f.DiskLimit > 0 {
			return fmt.Sprintf("log directory %s of node %d is more than %.0f%% full, and log.retention.disk.percent is %d",
				f.Dir, f.Node, highUsage*float64(f.DiskLimit), f.DiskLimit)
		}
		return fmt.Sprintf("log directory %s of node %d is more than %.0f%% full", f.Dir, f.Node, 100*highUsage)
	case Drain:
		return fmt.Sprintf("drained node %d has replicas of %s", f.Node, partitions)
	case VoterRacks:
		return fmt.Sprintf("rack %s has a majority of the voters", f.Rack)
	case RackSpread:
		return fmt.Sprintf("topic %s has %s in too few racks", f.Topic, partitions)
	case LeaderRack:
		return fmt.Sprintf("topic %s has %s led outside its preferred racks", f.Topic, partitions)
	case TopicReplicas:
		return fmt.Sprintf("the replicas of topic %s are uneven", f.Topic)
	case TopicLeaders:
		return fmt.Sprintf("the leaders of topic %s are uneven", f.Topic)
	case DirShare:
		return fmt.Sprintf("the log directories of node %d are uneven", f.Node)
	}
	return fmt.Sprintf("node %d is off its share of %s", f.Node, strings.ReplaceAll(string(f.Kind), "-", " "))
}
