package simulation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// maxOutage is long enough for a node to be fenced, and for its replicas to be rebuilt.
const maxOutage = 15 * time.Second

// changes returns what may happen during a move. Those that are listed twice are twice as likely.
func (s *combinationRun) changes() []func() {
	all := []func(){s.reassign, s.electPreferred, s.restartCleanly, s.demoteOrPromote}
	if len(s.dirs) > 1 {
		all = append(all, s.moveToOtherDir)
	}
	if s.diskPercent {
		all = append(all, s.exceedDiskLimit)
	}
	if s.faults {
		crash := func(count int) func() { return func() { s.crashAndRestart(s.victims()[:count]) } }
		all = append(all, crash(1), crash(1), crash(2), crash(combinationNodes), s.crashBesideStaleReplica, s.partitionNetwork, s.partitionNetwork, s.slowDownLinks)
	}
	return all
}

// writeBack does the kernel's periodic writeback on some nodes.
func (s *combinationRun) writeBack() {
	for _, n := range s.nodes {
		if s.rng.IntN(3) == 0 {
			must(s.t, n.disk.SyncFS("/"))
		}
	}
}

// administer sends an operator's request about a partition. The cluster may reject it in its present state.
func (s *combinationRun) administer(what string, index int32, request func(context.Context, *admin.Client, model.Partition) error) {
	p := model.Partition{Topic: combinationTopic, Index: index}
	err := s.try(func(ctx context.Context, a *admin.Client) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		return request(ctx, a, p)
	})
	s.logf("%s of %s: %v", what, p, err)
}

func (s *combinationRun) randomIndex() int32 { return s.rng.Int32N(combinationPartitions) }

func (s *combinationRun) reassign() {
	s.reassignTo(s.randomIndex(), s.rng.Perm(combinationNodes)[:s.replicas])
}

func (s *combinationRun) reassignTo(index int32, nodes []int) {
	var to []model.NodeID
	for _, i := range nodes {
		to = append(to, model.NodeID(i+1))
	}
	s.administer("reassignment", index, func(ctx context.Context, a *admin.Client, p model.Partition) error {
		return a.Reassign(ctx, map[model.Partition][]model.NodeID{p: to})
	})
}

func (s *combinationRun) electPreferred() {
	s.administer("preferred election", s.randomIndex(), func(ctx context.Context, a *admin.Client, p model.Partition) error {
		if replicas := s.partitions()[p.Index].Replicas; len(replicas) == s.replicas {
			if err := a.Reassign(ctx, map[model.Partition][]model.NodeID{p: slices.Concat(replicas[1:], replicas[:1])}); err != nil {
				return err
			}
		}
		return a.ElectLeaders(ctx, p)
	})
}

func (s *combinationRun) moveToOtherDir() {
	s.administer("move between directories", s.randomIndex(), func(ctx context.Context, a *admin.Client, p model.Partition) error {
		id, to := oneOf(s.rng, s.partitions()[p.Index].Replicas...), s.dirs[0]
		if _, err := s.nodes[id-1].disk.Stat(to + "/" + p.String()); err == nil {
			to = s.dirs[1]
		}
		return a.MoveToDir(ctx, id, to, p)
	})
}

// demoteOrPromote demotes a node by hand, or ends that demotion. Other changes happen in between.
func (s *combinationRun) demoteOrPromote() {
	if s.hasDemoted {
		s.promote()
		return
	}
	id := s.victims()[0] + 1
	s.logf("demoting node %d", id)
	s.setNodes("cluster.demoted", fmt.Sprint(id))
	s.hasDemoted = true
}

func (s *combinationRun) promote() {
	if s.hasDemoted {
		s.logf("ending the demotion")
		s.setNodes("cluster.demoted", "")
		s.hasDemoted = false
	}
}

// restartCleanly is a step of a rolling restart. If it is planned, it waits for the previous node to catch up.
func (s *combinationRun) restartCleanly() {
	if !s.faults {
		s.promote()
		s.awaitPartitions("the previous restart", func(p *metadata.Partition) bool {
			return !slices.ContainsFunc(p.Replicas, func(id model.NodeID) bool { return !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id) })
		})
	}
	i := s.victims()[0]
	s.stopNode(i)
	s.sleepRandom(maxOutage)
	s.startNodes(i)
}

func (s *combinationRun) stopNode(i int) {
	s.logf("stopping node %d", i+1)
	must(s.t, s.nodes[i].stop())
}

// victims returns all nodes in random order, but often with the leader of a moving partition first.
func (s *combinationRun) victims() []int {
	order := s.rng.Perm(combinationNodes)
	for _, p := range s.partitions() {
		if at := slices.Index(order, int(p.Leader)-1); at >= 0 && isAddingReplicas(p) && s.rng.IntN(2) == 0 {
			order[0], order[at] = order[at], order[0]
		}
	}
	return order
}

// crashBesideStaleReplica stops a replica, moves the partition's other replicas, and crashes their nodes. The stale
// replica returns first.
func (s *combinationRun) crashBesideStaleReplica() {
	index := s.randomIndex()
	stale := int(oneOf(s.rng, s.partitions()[index].Replicas...)) - 1
	s.stopNode(stale)
	time.Sleep(5 * time.Second) // The others append and compact.
	others := slices.DeleteFunc(s.rng.Perm(combinationNodes), func(i int) bool { return i == stale })[:s.replicas-1]
	nodes := append([]int{stale}, others...)
	s.reassignTo(index, nodes)
	s.awaitMoment()
	for _, i := range others {
		s.crashNode(i, oneOf(s.rng, kill, powerCut), 0)
	}
	s.startNodes(nodes...)
}

func (s *combinationRun) crashAndRestart(nodes []int) {
	how, operations := oneOf(s.rng, kill, powerCut), s.rng.IntN(20)
	for _, i := range nodes {
		s.crashNode(i, how, operations)
		operations = 0 // The others crash at the same moment as the first.
	}
	s.sleepRandom(maxOutage)
	s.startNodes(nodes...)
}

func (s *combinationRun) crashNode(i int, how stopKind, operations int) {
	s.nodes[i].crash(how, operations)
	s.stores[i].detached.Store(true)
	if how == kill {
		s.logf("killed node %d", i+1)
		return
	}
	s.logf("cut the power of node %d", i+1)
	s.ledger.locked(func() { s.ledger.mu.powerCutUntil = time.Now() })
}

// startNodes starts nodes with pauses between them, and waits until all of them serve.
func (s *combinationRun) startNodes(nodes ...int) {
	for k, i := range nodes {
		if k > 0 {
			s.sleepRandom(maxOutage / 2)
		}
		s.logf("starting node %d", i+1)
		if s.stores[i] = (&attachedStore{Store: s.auditor.bucket}); s.tiered {
			s.nodes[i].remoteStore = s.stores[i]
		}
		s.nodes[i].start(s.rng.Uint64())
	}
	for _, i := range nodes {
		select {
		case <-s.nodes[i].current.started:
			must(s.t, s.nodes[i].await())
		case <-time.After(recoveryTimeout):
			s.t.Fatalf("node %d does not start", i+1)
		}
	}
}

func (s *combinationRun) partitionNetwork() {
	cuts := s.randomCuts(s.rng)
	s.logf("cutting the links %v", cuts)
	for _, l := range cuts {
		s.net.cut(l)
		defer s.net.heal(l)
	}
	s.sleepRandom(maxOutage)
	s.logf("healing the links")
}

func (s *combinationRun) slowDownLinks() {
	i := s.victims()[0]
	s.logf("slowing down the links of node %d", i+1)
	s.net.setDelay(s.nodes[i].name, 200*time.Millisecond+10*s.latency)
	time.Sleep(6 * time.Second)
	s.net.setDelay(s.nodes[i].name, 0)
}

// exceedDiskLimit lets other files take a node over log.retention.disk.percent for a while.
func (s *combinationRun) exceedDiskLimit() {
	const duration = 2 * time.Second
	i := s.rng.IntN(combinationNodes)
	s.logf("node %d exceeds its disk limit", i+1)
	s.ledger.locked(func() { s.ledger.mu.overLimitUntil = time.Now().Add(duration) })
	s.leaveRoom(i, -2000)
	time.Sleep(duration)
	s.otherBytes[i].Clear()
}

// outageWithoutRoom takes a node down while no disk has room for its replicas. Nothing is written, so nothing may be deleted.
func (s *combinationRun) outageWithoutRoom() {
	s.logf("all disks are just below their limit")
	room := int64(500)
	if s.compacts() {
		room += combinationSegmentBytes // Compaction may delete records to get this much.
	}
	for i := range s.nodes {
		s.leaveRoom(i, room)
	}
	before := s.partitions()
	s.setNodes("cluster.drained", "")
	i := int(oneOf(s.rng, s.partitions()...).Replicas[0]) - 1
	s.crashNode(i, kill, 0)
	for end := time.Now().Add(3 * s.rebuildDelay); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if s.compacts() && !slices.EqualFunc(before, s.partitions(), hasNoNewLog) {
			break // A small partition has fitted into the room for compaction.
		}
	}
	for i := range s.nodes {
		s.otherBytes[i].Clear()
	}
	s.startNodes(i)
	s.awaitRest()
}

// hasNoNewLog reports whether all in-sync replicas are in directories that had the partition before.
func hasNoNewLog(before, after *metadata.Partition) bool {
	return !slices.ContainsFunc(after.ISR, func(n model.NodeID) bool {
		return !slices.Contains(before.Directories, after.Directories[slices.Index(after.Replicas, n)])
	})
}
