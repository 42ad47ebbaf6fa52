package group

import (
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/coordinator/group/assign"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// restartTime returns when a stopped client restarts.
func (w *simulation) restartTime() time.Time {
	return w.now.Add(time.Duration(w.IntN(20_000)) * time.Millisecond)
}

// classicActor is a consumer with the classic protocol and eager rebalancing: it revokes all partitions before it
// joins.
type classicActor struct {
	group, clientName string
	instance          *string
	id                string
	generation        int32
	protocol          string
	state             string                         // joining, syncing, stable
	members           []wire.JoinGroupResponseMember // The member list, if it is the leader.
	skip              bool                           // The coordinator told the member to skip the assignment.
	assignedTopics    string                         // The topics for which it computed the assignment.
	callID            int                            // Counts restarts and requests, to recognize stale responses.
	waits             bool
	owned             map[string][]int32
	deadUntil         time.Time
	dead, gone        bool
	beatAt            time.Time
	topics            []string
}

func newClassicActor(w *simulation, i int, group string) *classicActor {
	c := &classicActor{group: group, clientName: fmt.Sprint("c", i), state: "joining", topics: []string{"t"}}
	if w.IntN(3) == 0 {
		instance := fmt.Sprint("ci", i)
		c.instance = &instance
	}
	if w.IntN(3) == 0 {
		c.topics = []string{"t", "u"}
	}
	return c
}

func (c *classicActor) name() (string, string)              { return c.group, c.clientName }
func (c *classicActor) alive() bool                         { return !c.dead && !c.gone }
func (c *classicActor) wants() []string                     { return c.topics }
func (c *classicActor) owns(*simulation) map[string][]int32 { return c.owned }
func (c *classicActor) check(*simulation) error             { return nil }

func (c *classicActor) settled(w *simulation) error {
	if c.alive() && c.state != "stable" {
		return fmt.Errorf("classic member %s of %s is %s", c.clientName, c.group, c.state)
	}
	return nil
}

func (c *classicActor) act(w *simulation) {
	switch {
	case c.gone:
		return
	case c.dead:
		if w.now.After(c.deadUntil) || !w.faults {
			c.reset()
			c.dead = false
		}
		return
	case w.faults && w.IntN(25) == 0:
		w.trace("%s of %s dies", c.clientName, c.group)
		c.reset()
		c.dead, c.deadUntil = true, w.restartTime()
		return
	case w.faults && w.IntN(25) == 0:
		c.leave(w)
		return
	case c.waits:
		return
	}
	switch c.state {
	case "joining":
		c.join(w)
	case "syncing":
		c.sync(w)
	default:
		if w.now.After(c.beatAt) {
			c.sendHeartbeat(w)
		}
	}
}

// reset discards the member's state.
func (c *classicActor) reset() {
	c.callID++
	c.id, c.generation, c.state, c.assignedTopics, c.owned, c.waits = "", 0, "joining", "", nil, false
}

func (c *classicActor) rejoin() { c.state, c.owned = "joining", nil }

// call sends a request. done is not called if the client has restarted or the response is lost.
func (c *classicActor) call(w *simulation, version int16, body wire.Request, done func(any)) {
	c.callID++
	callID := c.callID
	c.waits = true
	w.send(version, body, c.clientName, func(a any, err error) {
		if c.callID != callID {
			return
		}
		c.waits = false
		switch {
		case err != nil:
			if c.state != "stable" {
				c.rejoin()
			}
		case w.faults && w.IntN(30) == 0:
			w.trace("%s does not get %s", c.clientName, lazyString{a})
			if c.state != "stable" {
				c.rejoin()
			}
		default:
			w.trace("%s gets %s", c.clientName, lazyString{a})
			done(a)
		}
	})
}

func (c *classicActor) join(w *simulation) {
	r := &wire.JoinGroupRequest{
		GroupID: c.group, SessionTimeoutMs: 8000, RebalanceTimeoutMs: 6000, MemberID: c.id, GroupInstanceID: c.instance, ProtocolType: "consumer",
		Protocols: []wire.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription(c.topics, nil)}},
	}
	c.call(w, 9, r, func(a any) {
		r := a.(*wire.JoinGroupResponse)
		switch code := wire.ErrorCode(r.ErrorCode); code {
		case wire.None:
			c.id, c.generation, c.protocol, c.members = r.MemberID, r.GenerationID, textOf(r.ProtocolName), nil
			if r.Leader == r.MemberID {
				c.members, c.skip = r.Members, r.SkipAssignment
			}
			c.state = "syncing"
		case wire.MemberIDRequired:
			c.id = r.MemberID
		case wire.UnknownMemberID, wire.FencedInstanceID:
			c.id = ""
			if code == wire.FencedInstanceID {
				c.reset()
			}
		case wire.RebalanceInProgress, wire.InconsistentGroupProtocol:
		default:
			w.checkRejection(code, fmt.Errorf("%s: JoinGroup: %v", c.clientName, code))
		}
	})
}

func (c *classicActor) sync(w *simulation) {
	protocolType := "consumer"
	r := &wire.SyncGroupRequest{GroupID: c.group, GenerationID: c.generation, MemberID: c.id, GroupInstanceID: c.instance, ProtocolType: &protocolType, ProtocolName: &c.protocol}
	if c.members != nil && !c.skip {
		r.Assignments = assignAll(w, c.members)
		c.assignedTopics = c.topicSummary(w)
	}
	c.call(w, 5, r, func(a any) {
		r := a.(*wire.SyncGroupResponse)
		switch code := wire.ErrorCode(r.ErrorCode); code {
		case wire.None:
			c.state, c.owned, c.beatAt = "stable", map[string][]int32{}, w.now
			if assignment, ok := readAssignment(r.Assignment); ok {
				for _, t := range assignment.AssignedPartitions {
					c.owned[t.Topic] = t.Partitions
				}
			}
		default:
			c.failed(w, code)
		}
	})
}

// assignAll assigns partitions round-robin to their subscribers, as a group leader does.
func assignAll(w *simulation, members []wire.JoinGroupResponseMember) []wire.SyncGroupRequestAssignment {
	takers := map[string][]int{}
	for i, member := range members {
		s, ok := readSubscription(member.Metadata)
		if !ok {
			panic("a subscription was changed on its way")
		}
		for _, topic := range s.Topics {
			takers[topic] = append(takers[topic], i)
		}
	}
	shares := make([]map[string][]int32, len(members))
	for _, topic := range sortedKeys(takers) {
		t := w.cluster.image().Topic(topic)
		if t == nil {
			continue
		}
		for n := range t.Partitions {
			i := takers[topic][n%len(takers[topic])]
			if shares[i] == nil {
				shares[i] = map[string][]int32{}
			}
			shares[i][topic] = append(shares[i][topic], int32(n))
		}
	}
	var list []wire.SyncGroupRequestAssignment
	for i, member := range members {
		a := wire.NewConsumerProtocolAssignment()
		for _, topic := range sortedKeys(shares[i]) {
			a.AssignedPartitions = append(a.AssignedPartitions, wire.ConsumerProtocolAssignmentTopicPartition{Topic: topic, Partitions: shares[i][topic]})
		}
		b, err := a.AppendTo([]byte{0, 1}, 1)
		if err != nil {
			panic(err)
		}
		list = append(list, wire.SyncGroupRequestAssignment{MemberID: member.MemberID, Assignment: b})
	}
	return list
}

func (c *classicActor) failed(w *simulation, code wire.ErrorCode) {
	switch code {
	case wire.UnknownMemberID:
		c.id = ""
	case wire.FencedInstanceID:
		c.reset() // Another incarnation with the same instance ID has fenced this member.
	case wire.RebalanceInProgress, wire.IllegalGeneration:
	default:
		w.checkRejection(code, fmt.Errorf("%s: %v", c.clientName, code))
	}
	c.rejoin()
}

func (c *classicActor) sendHeartbeat(w *simulation) {
	c.beatAt = w.now.Add(2 * time.Second)
	r := &wire.HeartbeatRequest{GroupID: c.group, GenerationID: c.generation, MemberID: c.id, GroupInstanceID: c.instance}
	c.call(w, 4, r, func(a any) {
		if code := wire.ErrorCode(a.(*wire.HeartbeatResponse).ErrorCode); code != wire.None {
			c.failed(w, code)
			return
		}
		// The leader rejoins when the subscribed topics change.
		if c.members != nil && c.stale(w) {
			c.rejoin()
		}
	})
}

// stale reports whether the topics have changed since the leader's assignment.
func (c *classicActor) stale(w *simulation) bool { return c.assignedTopics != c.topicSummary(w) }

// topicSummary returns a summary of the subscribed topics, which stale uses to detect changes.
func (c *classicActor) topicSummary(w *simulation) (sum string) {
	for _, topic := range []string{"t", "u"} {
		wanted := slices.ContainsFunc(c.members, func(m wire.JoinGroupResponseMember) bool {
			s, _ := readSubscription(m.Metadata)
			return slices.Contains(s.Topics, topic)
		})
		if t := w.cluster.image().Topic(topic); t != nil && wanted {
			sum += fmt.Sprint(t.ID, len(t.Partitions))
		}
	}
	return sum
}

func (c *classicActor) leave(w *simulation) {
	r := &wire.LeaveGroupRequest{GroupID: c.group, Members: []wire.LeaveGroupRequestMemberIdentity{{MemberID: c.id, GroupInstanceID: c.instance}}}
	c.call(w, 5, r, func(any) {})
	c.reset()
	c.dead, c.deadUntil = true, w.restartTime()
}

// consumerActor is a consumer with the protocol of KIP-848.
type consumerActor struct {
	group, clientName string
	instance          *string
	id                string
	epoch             int32
	incarnations      int
	owned             map[model.TopicID][]int32
	target            map[model.TopicID][]int32
	callID            int
	waits             bool
	dead              bool
	deadUntil         time.Time
	beatAt            time.Time
	topics            []string
	regex             *string
	full              bool // The next heartbeat has all fields.
	reportedOwned     bool // The member has reported the partitions that it owns.
}

func newConsumerActor(w *simulation, i int, group string) *consumerActor {
	c := &consumerActor{group: group, clientName: fmt.Sprint("n", i), topics: []string{"t"}}
	if w.IntN(3) == 0 {
		instance := fmt.Sprint("i", i)
		c.instance = &instance
	}
	switch w.IntN(4) {
	case 0:
		c.topics = []string{"t", "u"}
	case 1:
		regex := []string{"t", "[tu]", "u|t"}[w.IntN(3)]
		c.regex, c.topics = &regex, nil
	}
	c.restart()
	return c
}

// restart starts a new incarnation with a new member ID.
func (c *consumerActor) restart() {
	c.incarnations++
	c.callID++
	c.id, c.epoch, c.owned, c.target, c.waits = fmt.Sprintf("%s.%d", c.clientName, c.incarnations), 0, nil, nil, false
}

func (c *consumerActor) name() (string, string) { return c.group, c.clientName }
func (c *consumerActor) alive() bool            { return !c.dead }

func (c *consumerActor) wants() []string {
	if c.regex != nil {
		if *c.regex == "t" {
			return []string{"t"}
		}
		return []string{"t", "u"}
	}
	return c.topics
}

func (c *consumerActor) owns(w *simulation) map[string][]int32 {
	m := map[string][]int32{}
	for id, list := range c.owned {
		if t := w.image.TopicByID(id); t != nil {
			m[t.Name] = list
		}
	}
	return m
}

func (c *consumerActor) settled(w *simulation) error {
	if c.alive() && c.epoch <= 0 {
		return fmt.Errorf("member %s of %s is at epoch %d", c.clientName, c.group, c.epoch)
	}
	return nil
}

// check verifies that the coordinator agrees with the member on the partitions that it owns.
func (c *consumerActor) check(w *simulation) error {
	g := w.groups[c.group]
	if c.dead || c.epoch <= 0 || g == nil || g.consumer == nil {
		return nil
	}
	member := g.consumer.members[c.id]
	if member == nil || member.epoch < 0 {
		return nil
	}
	for id, list := range c.owned {
		for _, n := range list {
			_, has := member.assigned.epoch(id, n)
			_, had := member.revoking.epoch(id, n)
			if !has && !had {
				return fmt.Errorf("%s of %s at epoch %d considers itself the owner of %v-%d: %+v", c.clientName, c.group, c.epoch, id, n, *member)
			}
		}
	}
	return nil
}

func (c *consumerActor) act(w *simulation) {
	switch {
	case c.dead:
		if w.now.After(c.deadUntil) || !w.faults {
			c.restart()
			c.dead = false
		}
		return
	case w.faults && w.IntN(25) == 0:
		w.trace("%s of %s dies", c.id, c.group)
		c.restart()
		c.dead, c.deadUntil = true, w.restartTime()
		return
	case w.faults && w.IntN(25) == 0:
		c.leave(w)
		return
	case c.waits || w.now.Before(c.beatAt):
		return
	}
	// The member revokes partitions after a random delay.
	if w.IntN(3) > 0 || !w.faults {
		c.reconcile()
	}
	c.sendHeartbeat(w)
}

// reconcile adopts the last assignment.
func (c *consumerActor) reconcile() {
	if c.target == nil {
		return
	}
	owned := map[model.TopicID][]int32{}
	for id, list := range c.target {
		owned[id] = slices.Clone(list)
	}
	c.owned, c.target, c.reportedOwned = owned, nil, false
}

func (c *consumerActor) sendHeartbeat(w *simulation) {
	r := wire.NewConsumerGroupHeartbeatRequest()
	r.GroupID, r.MemberID, r.MemberEpoch, r.InstanceID = c.group, c.id, c.epoch, c.instance
	hasOutput := c.reportedOwned && !c.full && c.epoch != 0
	if c.epoch == 0 || c.full {
		// An assignment that the member has not adopted yet may be outdated. The response brings the current one.
		c.target = nil
		r.RebalanceTimeoutMs, r.SubscribedTopicNames, r.SubscribedTopicRegex = 5000, slices.Clone(c.topics), c.regex
		if r.SubscribedTopicNames == nil && c.regex == nil {
			r.SubscribedTopicNames = []string{}
		}
	}
	r.TopicPartitions = []wire.ConsumerGroupHeartbeatRequestTopicPartitions{}
	ids := make([]model.TopicID, 0, len(c.owned))
	for id := range c.owned {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, assign.Compare)
	for _, id := range ids {
		r.TopicPartitions = append(r.TopicPartitions, wire.ConsumerGroupHeartbeatRequestTopicPartitions{TopicID: id, Partitions: slices.Clone(c.owned[id])})
	}
	if hasOutput {
		r.TopicPartitions = nil // Null means unchanged, so the coordinator must not assume a revocation.
	}
	c.full, c.reportedOwned = false, true
	c.callID++
	callID := c.callID
	c.waits = true
	w.send(1, r, c.clientName, func(a any, err error) {
		if c.callID != callID {
			return
		}
		c.waits = false
		c.beatAt = w.now.Add(time.Second)
		if err != nil || w.faults && w.IntN(30) == 0 {
			c.full = true
			return
		}
		c.handleResponse(w, a.(*wire.ConsumerGroupHeartbeatResponse))
	})
}

func (c *consumerActor) handleResponse(w *simulation, r *wire.ConsumerGroupHeartbeatResponse) {
	w.trace("%s gets %s", c.id, lazyString{r})
	switch code := wire.ErrorCode(r.ErrorCode); code {
	case wire.None:
		c.epoch = r.MemberEpoch
		if r.Assignment != nil {
			c.target = map[model.TopicID][]int32{}
			for _, t := range r.Assignment.TopicPartitions {
				c.target[t.TopicID] = t.Partitions
			}
		}
	case wire.UnknownMemberID, wire.FencedMemberEpoch:
		c.epoch, c.owned, c.target = 0, nil, nil
	case wire.FencedInstanceID:
		c.restart()
	case wire.UnreleasedInstanceID, wire.GroupIDNotFound, wire.CoordinatorLoadInProgress:
		if code == wire.GroupIDNotFound {
			c.epoch, c.owned, c.target = 0, nil, nil
		}
	default:
		w.checkRejection(code, fmt.Errorf("%s: heartbeat: %v %s", c.clientName, code, textOf(r.ErrorMessage)))
		c.full = true
	}
}

func (c *consumerActor) leave(w *simulation) {
	if c.epoch > 0 {
		epoch := int32(leaveEpoch)
		if c.instance != nil && w.IntN(2) == 0 {
			epoch = leaveStaticEpoch
		}
		r := wire.NewConsumerGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch, r.InstanceID = c.group, c.id, epoch, c.instance
		w.send(1, r, c.clientName, func(any, error) {})
	}
	c.restart()
	c.dead, c.deadUntil = true, w.restartTime()
}
