package simulation

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const auditedLog = "/data/" + combinationTopic + "-0"

func (s *combinationRun) moveLogAway(i int) { must(s.t, s.nodes[i].disk.Rename(auditedLog, "/away")) }

// putLogsBack stops nodes, replaces their logs with those that were moved away, and starts them.
func (s *combinationRun) putLogsBack(nodes ...int) {
	for _, i := range nodes {
		s.stopNode(i)
		disk := s.nodes[i].disk
		must(s.t, disk.RemoveAll(auditedLog))
		must(s.t, disk.Rename("/away", auditedLog))
		must(s.t, disk.SyncFS("/"))
	}
	s.startNodes(nodes...)
}

// The recovery point of the replacement falls on different bytes of the original log.
func TestAuditOfALogThatIsPutBack(t *testing.T) {
	c := plainCombination()
	c.replicas, c.swapsLogs = 1, true
	for _, shorterBy := range []int{5, 40, 200} {
		directedRun(t, c, func(s *combinationRun) {
			s.write(5)
			s.stopNode(0)
			original, err := s.nodes[0].disk.Stat(auditedLog + "/" + commitlog.FileName(0, ".log"))
			must(t, err)
			s.moveLogAway(0)
			s.startNodes(0)
			const overhead = record.HeaderSize + 9
			batch := s.batchOf(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, int(original.Size)-overhead-shorterBy)})
			client := s.newClient()
			s.eventually("writing to an empty log", func() error {
				s.administer("unclean election", 0, func(ctx context.Context, a *admin.Client, p model.Partition) error { return a.ElectUnclean(ctx, p) })
				r, err := client.sendTo(s.seeds[0], 0, batch, -1, nil)
				return errors.Join(err, errorOf(r.ErrorCode))
			})
			s.putLogsBack(0)
			time.Sleep(severalChecks)
		})
	}
}

func TestAuditOfALogThatIsMissingOnAllReplicas(t *testing.T) {
	const leader, follower = 3, 2
	c := plainCombination()
	c.replicas = 2
	directedRun(t, c, func(s *combinationRun) {
		s.lead(leader, follower)
		s.write(50)
		time.Sleep(severalChecks) // The logs get recovery points.
		for _, i := range []int{leader, follower} {
			s.crashNode(i, powerCut, 0)
			s.moveLogAway(i)
		}
		s.startNodes(follower)
		s.startNodes(leader)
		if time.Sleep(time.Minute); s.partitions()[0].Leader != model.NoNode {
			s.checkPartitions() // The partition may be offline, but not empty.
		}
		s.putLogsBack(leader, follower)
		s.checkPartitions()
	})
}

func TestAuditOfAWideLogThatLosesASegment(t *testing.T) {
	const step = 3_000_000_000
	c := plainCombination()
	c.cleanupPolicy = "compact"
	directedRun(t, c, func(s *combinationRun) {
		for i := range model.Offset(3) {
			s.write(20)
			s.skipTo((i + 1) * step)
		}
		s.write(20)
		time.Sleep(severalChecks)
		s.stopNode(1)
		files, err := s.nodes[1].disk.ReadDir(auditedLog)
		must(t, err)
		must(t, s.nodes[1].disk.Remove(auditedLog+"/"+commitlog.FileName(step, ".log")))
		for _, f := range files {
			if strings.HasPrefix(f.Name, commitlog.FileName(step, ".")) {
				must(t, s.nodes[1].disk.RemoveAll(auditedLog+"/"+f.Name))
			}
		}
		s.startNodes(1)
		s.lead(1, 0, 2)
		s.checkPartitions()
	})
}

func (s *combinationRun) batchOf(r record.Record) record.Batch {
	b := record.NewBuilder(record.BuilderOptions{})
	must(s.t, b.Add(r))
	_, batch, err := b.Build(nil)
	must(s.t, err)
	return batch
}

// skipTo continues the idle partition 0 at an offset, as if compaction had removed all records up to there.
func (s *combinationRun) skipTo(offset model.Offset) {
	p, batch := s.partitions()[0], s.batchOf(s.ledger.nextRecord(s.rng))
	replica, err := s.nodes[p.Leader-1].current.broker.Replicas().Partition(model.Partition{Topic: combinationTopic})
	must(s.t, err)
	batch.SetBaseOffset(offset)
	batch.SetLeaderEpoch(p.LeaderEpoch)
	_, err = replica.Log().AppendAt(batch)
	must(s.t, err)
}
