package mirroring

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
)

func TestOffsetsHaveNoLeaderEpochAndDoNotExpire(t *testing.T) {
	layout{}.run(t, func(t *testing.T, source, target *site) {
		mirrorOrders(source, target)
		c := consume.New(source.brokers, consume.Options{Group: "g", Topics: []string{"orders"}})
		records, err := c.Poll(source.ctx)
		must(t, cmp.Or(err, c.CommitRecords(source.ctx, records...), c.Close(source.ctx)))
		eventually(t, func() error { return target.hasCommit("g", orders, 3) })
		for s, want := range map[*site]model.Epoch{source: 0, target: model.NoEpoch} {
			commits, err := s.admin.Commits(s.ctx, "g", false)
			must(t, cmp.Or(err, differ("leader epoch", commits[orders].Epoch, want)))
		}
		source.Kill(0)
		target.Kill(0)
		target.start(0)
		time.Sleep(6 * time.Minute)
		must(t, cmp.Or(target.try(mirror.Failover), target.try(mirror.Delete)))
		time.Sleep(4 * time.Minute)
		must(t, target.hasCommit("g", orders, 3))
		eventually(t, func() error { return target.hasCommit("g", orders, 0) })
	})
}

func TestOffsetsDoNotOvertakeRecords(t *testing.T) {
	layout{targetNodes: 3}.run(t, func(t *testing.T, source, target *site) {
		source.createTopic("results", 1)
		mirrorOrders(source, target)
		must(t, target.try(mirror.Pause, "results"))
		source.write(results, "A", "B")
		source.commit("processor", orders, 2)
		eventually(t, func() error { return lacks(target.status().Errors, "results-0 is at offset 0, and the source at 2") })
		must(t, cmp.Or(target.hasCommit("processor", orders, 0), target.try(mirror.Resume, "results")))
		eventually(t, func() error { return target.hasCommit("processor", orders, 2) })

		must(t, source.admin.DeleteTopics(source.ctx, "results")) // A lost topic holds nothing up.
		source.commit("processor", orders, 3)
		eventually(t, func() error { return target.hasCommit("processor", orders, 3) })
	})
}

func TestOffsetsWaitForATopicThatCannotBeAdded(t *testing.T) {
	layout{}.run(t, func(t *testing.T, source, target *site) {
		mirrorOrders(source, target)
		target.createTopic("results", 1)
		source.createTopic("results", 1)
		source.commit("processor", orders, 2)
		time.Sleep(20 * time.Second)
		must(t, cmp.Or(target.hasCommit("processor", orders, 0), lacks(target.status().Errors, "has a topic of that name")))
		must(t, target.admin.DeleteTopics(target.ctx, "results"))
		eventually(t, func() error { return target.hasCommit("processor", orders, 2) })
	})
}

func TestLocalGroupsAreNotOverwritten(t *testing.T) {
	layout{}.run(t, func(t *testing.T, source, target *site) {
		mirrorOrders(source, target)
		target.commit("committed", orders, 1)
		member := consume.New(target.brokers, consume.Options{Group: "joined", Topics: []string{"orders"}, CommitEvery: -1})
		defer member.Close(target.ctx)
		_, err := member.Poll(target.ctx)
		must(t, err)
		for _, name := range []string{"committed", "joined", "remote"} {
			source.commit(name, orders, 2)
		}
		r := target.do(mirror.Command{Op: mirror.Promote})
		must(t, cmp.Or(lacks(r.Warnings, `"committed" is in use`), lacks(r.Warnings, `"joined" is in use`)))
		must(t, cmp.Or(target.hasCommit("committed", orders, 1), target.hasCommit("joined", orders, 0), target.hasCommit("remote", orders, 2)))
	})
}

func TestShareGroupsGetTheirStartOffsets(t *testing.T) {
	layout{}.run(t, func(t *testing.T, source, target *site) {
		mirrorOrders(source, target)
		move := func(start model.Offset) {
			must(t, source.admin.SetShareOffsets(source.ctx, "jobs", map[model.Partition]model.Offset{orders: start}))
			time.Sleep(15 * time.Second)
		}
		move(1)
		move(2)
		c := consume.NewShare(target.brokers, consume.ShareOptions{Group: "jobs", Topics: []string{"orders"}})
		deliveries, err := c.Poll(target.ctx)
		must(t, cmp.Or(err, differ("deliveries", len(deliveries), 1), c.Close(target.ctx)))
		move(0)
		must(t, differ("local groups", target.status().LocalGroups, "[jobs]"))
	})
}

func TestManyGroupsAndAGroupLargerThanABatch(t *testing.T) {
	layout{}.run(t, func(t *testing.T, source, target *site) {
		const groups, partitions = 200, 50
		source.createTopic("results", partitions)
		large := strings.Repeat("g", 30_000) // Each offset's record repeats the name.
		for i := range int32(partitions) {
			source.commit(large, model.Partition{Topic: "results", Index: i}, 0)
		}
		mirrorOrders(source, target)
		for i := range groups {
			source.commit(fmt.Sprint(i), orders, 2)
		}
		must(t, target.try(mirror.Promote))
		listed, listErr := target.admin.Groups(target.ctx)
		offsets, err := target.admin.Committed(target.ctx, large, false)
		must(t, cmp.Or(listErr, err, differ("groups", len(listed), groups+1), differ("offsets", len(offsets), partitions)))
	})
}

func TestGroupDeletedHereGetsItsOffsetsAgain(t *testing.T) {
	layout{}.run(t, func(t *testing.T, source, target *site) {
		mirrorOrders(source, target)
		source.commit("g", orders, 2)
		eventually(t, func() error { return target.hasCommit("g", orders, 2) })
		must(t, target.admin.DeleteGroups(target.ctx, "g"))
		eventually(t, func() error { return target.hasCommit("g", orders, 2) })
	})
}

func TestPromoteWaitsOnlyForTheOffsetsOfItsOwnGroups(t *testing.T) {
	layout{}.run(t, func(t *testing.T, source, target *site) {
		source.createTopic("results", 1)
		mirrorOrders(source, target)
		source.commit("g", orders, 1)
		p, next := source.producer("processor"), produce.GroupOffsets{Group: "g", Next: map[model.Partition]model.Offset{orders: 2}}
		must(t, cmp.Or(p.Begin(source.ctx), p.SendOffsets(source.ctx, next)))
		must(t, cmp.Or(target.try(mirror.Promote, "results"), lacks(target.try(mirror.Promote), "nothing was promoted")))
		must(t, cmp.Or(p.Commit(source.ctx), target.try(mirror.Promote), target.hasCommit("g", orders, 2)))
	})
}
