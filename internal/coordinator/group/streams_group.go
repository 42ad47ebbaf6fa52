package group

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/coordinator/group/assign"
	"github.com/barnabas-log/barnabas/internal/coordinator/group/topology"
	"github.com/barnabas-log/barnabas/wire"
)

// streamsGroup is the durable state of a streams group (KIP-1071). Only Apply modifies it.
type streamsGroup struct {
	// metadata has the group epoch, the hash of the topology's topics, the epoch of the topology if those topics suit
	// it, and the configs of the last assignment.
	metadata        wire.StreamsGroupMetadataRecordValue
	topology        *topology.Topology
	assignmentEpoch int32
	assignedAt      int64 // When the target assignment was computed, in Unix milliseconds; 0 means never.
	members         map[string]*streamsMember
	targets         map[string]assign.TaskAssignment

	// Indexes derived from members. They count both assigned tasks and tasks pending revocation.
	static       map[string]string // Maps an instance ID to its member ID.
	activeOwners map[assign.Task]int
	processTasks map[processTask]int
}

// processTask is a task in a role on one application instance.
type processTask struct {
	process string
	task    assign.Task
	active  bool
}

func newStreamsGroup() *streamsGroup {
	c := &streamsGroup{
		assignmentEpoch: firstEpoch, members: map[string]*streamsMember{}, targets: map[string]assign.TaskAssignment{},
		static: map[string]string{}, activeOwners: map[assign.Task]int{}, processTasks: map[processTask]int{},
	}
	c.metadata.Reset()
	c.metadata.Epoch = firstEpoch
	return c
}

// streamsMemberState is the reconciliation state of a streams group member, numbered as in Kafka.
type streamsMemberState int8

const (
	// tasksStable members own the target assignment of their epoch.
	tasksStable streamsMemberState = 1
	// tasksUnrevoked members must revoke tasks before they advance.
	tasksUnrevoked streamsMemberState = 2
	// tasksUnreleased members get their remaining tasks once other members release them.
	tasksUnreleased streamsMemberState = 3
)

// ownedTasks are a member's tasks, with the member epoch in which it got each active task. They are immutable.
type ownedTasks struct {
	assign.TaskAssignment
	epochs []int32 // Parallel to Active.
}

func (o ownedTasks) epochOf(t assign.Task) (int32, bool) {
	if i, ok := o.Active.Index(t); ok {
		return o.epochs[i], true
	}
	return 0, false
}

func (o ownedTasks) equal(other ownedTasks) bool {
	return o.Equal(other.TaskAssignment) && slices.Equal(o.epochs, other.epochs)
}

// streamsMember is a stream thread, as described by its two records. It is immutable.
type streamsMember struct {
	id       string
	metadata wire.StreamsGroupMemberMetadataRecordValue // Its client tags are sorted by key.

	epoch, previousEpoch int32
	state                streamsMemberState
	assigned, revoking   ownedTasks
}

func newStreamsMember(id string) *streamsMember {
	return &streamsMember{id: id, state: tasksStable, metadata: wire.StreamsGroupMemberMetadataRecordValue{RebalanceTimeoutMs: -1, TopologyEpoch: -1}}
}

// samePlacement reports whether two members agree in everything that an assignor may consider.
func (m *streamsMember) samePlacement(o *streamsMember) bool {
	a, b := &m.metadata, &o.metadata
	return a.TopologyEpoch == b.TopologyEpoch && sameText(a.RackID, b.RackID) && a.ProcessID == b.ProcessID && slices.Equal(a.ClientTags, b.ClientTags)
}

func (m *streamsMember) sameEndpoint(o *streamsMember) bool {
	a, b := m.metadata.UserEndpoint, o.metadata.UserEndpoint
	return a == b || a != nil && b != nil && *a == *b
}

func (m *streamsMember) sameMetadata(o *streamsMember) bool {
	a, b := &m.metadata, &o.metadata
	return m.samePlacement(o) && m.sameEndpoint(o) && sameText(a.InstanceID, b.InstanceID) &&
		a.ClientID == b.ClientID && a.ClientHost == b.ClientHost && a.RebalanceTimeoutMs == b.RebalanceTimeoutMs
}

func (m *streamsMember) sameAssignment(o *streamsMember) bool {
	return m.epoch == o.epoch && m.previousEpoch == o.previousEpoch && m.state == o.state && m.assigned.equal(o.assigned) && m.revoking.equal(o.revoking)
}

// reconciled reports whether the member owns its full target assignment for the given epoch.
func (m *streamsMember) reconciled(epoch int32) bool {
	return m.state == tasksStable && m.epoch == epoch
}

// setMember replaces the member with the given ID, or removes it if next is nil. It returns the growth in bytes.
func (c *streamsGroup) setMember(id string, next *streamsMember) int {
	old := c.members[id]
	if old != nil {
		c.countMember(old, -1)
		delete(c.members, id)
	}
	if next != nil {
		c.members[next.id] = next
		c.countMember(next, 1)
	}
	return next.bytes() - old.bytes()
}

// countMember adds m to the derived indexes (by = 1) or removes it (by = -1).
func (c *streamsGroup) countMember(m *streamsMember, by int) {
	for _, owned := range []ownedTasks{m.assigned, m.revoking} {
		for _, t := range owned.Active {
			adjustCount(c.activeOwners, t, by)
			adjustCount(c.processTasks, processTask{m.metadata.ProcessID, t, true}, by)
		}
		for _, t := range owned.Standby {
			adjustCount(c.processTasks, processTask{m.metadata.ProcessID, t, false}, by)
		}
	}
	switch instance := m.metadata.InstanceID; {
	case instance == nil:
	case by > 0:
		c.static[*instance] = m.id
	case c.static[*instance] == m.id:
		delete(c.static, *instance)
	}
}

// staticMember returns the member with the given instance ID, or nil.
func (c *streamsGroup) staticMember(instance *string) *streamsMember {
	if instance == nil {
		return nil
	}
	if id, ok := c.static[*instance]; ok {
		return c.members[id]
	}
	return nil
}

// notReady is the state of a streams group whose topics do not suit its topology.
const notReady = "NotReady"

// state returns the group's state by Kafka's name. It scans all members.
func (c *streamsGroup) state() string {
	switch {
	case len(c.members) == 0:
		return "Empty"
	case c.topology == nil || c.topology.Record.Epoch != c.metadata.ValidatedTopologyEpoch:
		return notReady
	case c.metadata.Epoch > c.assignmentEpoch:
		return "Assigning"
	}
	for _, m := range c.members {
		if !m.reconciled(c.assignmentEpoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// bytes returns the memory used by the group.
func (c *streamsGroup) bytes() int {
	n := streamsBytes + bytesOfTopology(c.topology)
	for _, member := range c.members {
		n += member.bytes()
	}
	for id, target := range c.targets {
		n += bytesOfTaskTarget(id, target)
	}
	return n
}

// bytes returns the memory used by a member, or 0 if m is nil.
func (m *streamsMember) bytes() int {
	if m == nil {
		return 0
	}
	v := &m.metadata
	n := streamsMemberBytes + 2*len(m.id) + len(textOf(v.InstanceID)) + len(textOf(v.RackID)) + len(v.ClientID) + len(v.ClientHost) + len(v.ProcessID)
	if v.UserEndpoint != nil {
		n += len(v.UserEndpoint.Host)
	}
	for _, tag := range v.ClientTags {
		n += matchBytes + len(tag.Key) + len(tag.Value)
	}
	return n + bytesOfTasks(m.assigned.TaskAssignment, ownedTaskBytes) + bytesOfTasks(m.revoking.TaskAssignment, ownedTaskBytes)
}

func bytesOfTasks(a assign.TaskAssignment, each int) (n int) {
	for _, tasks := range []assign.Tasks{a.Active, a.Standby} {
		for i, t := range tasks {
			if n += each; i == 0 || t.Subtopology != tasks[i-1].Subtopology {
				n += len(t.Subtopology)
			}
		}
	}
	return n
}

func bytesOfTaskTarget(id string, a assign.TaskAssignment) int {
	return targetBytes + len(id) + bytesOfTasks(a, targetTaskBytes)
}

// bytesOfTopology returns the memory used by a topology and by what is derived from it.
func bytesOfTopology(t *topology.Topology) int {
	if t == nil {
		return 0
	}
	elements, text := t.Size()
	return elements*topologyElementBytes + text
}
