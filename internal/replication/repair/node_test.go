package repair_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/replication/background"
	"github.com/barnabas-log/barnabas/internal/replication/cleaner"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/repair"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// A node's log has 50 batches of one record. Its segments begin at 0, 12, 24, 36 and 48.
const logEnd, segmentBatches, batchBytes = 50, 12, 80

type response = wire.FetchResponsePartitionData

// node is node 1, with a scrubber. It implements [repair.Host], and responds for the other replicas of x-0.
type node struct {
	*fixture
	scrubber *repair.Scrubber
	x        *partition.Partition
	image    *metadata.Image
	logged   strings.Builder
	// original has the batches of x-0 as they were before any damage. The other replicas respond with them.
	original []byte
	// alter, unless nil, changes the response of another replica. asked lists the requests as node@offset.
	alter func(from model.NodeID, offset int64, r *response)
	asked []string
	// second, unless nil, responds for node 2.
	second func() (wire.Response, error)
	// cleaned is the cleaner checkpoint.
	cleaned    model.Offset
	reassigned int
}

// newNode returns a node whose partition has three replicas, all in the ISR.
func newNode(t *testing.T, settings ...string) *node {
	w := &node{fixture: newFixture(t, logEnd, 7, settings...), cleaned: model.NoOffset}
	w.x = w.Partitions[0]
	for base := 0; base < logEnd; base += segmentBatches {
		w.original = append(w.original, w.read(w.mem, segmentOf(base))...)
	}
	w.assign([]int32{1, 2, 3}, 1, 2, 3)
	w.restartScrubber()
	return w
}

func topicID() model.TopicID { return model.TopicID{'x'} }

func (w *node) assign(replicas []int32, isr ...int32) {
	topic, p := wire.NewTopicRecord(), wire.NewPartitionRecord()
	topic.Name, topic.TopicID = "x", topicID()
	p.TopicID, p.PartitionID, p.Leader, p.Replicas, p.Isr = topicID(), 0, isr[0], replicas, isr
	tracker := metadata.NewTracker(metadata.Empty())
	_, err := tracker.Apply(0, []metadata.Record{{Message: topic}, {Message: p}})
	w.OK(err)
	w.image = tracker.Image()
}

func (w *node) restartScrubber() {
	dir, settings := logDirectory{w}, func() *config.Broker { return w.Config }
	replica := func(p *partition.Partition) *repair.Replica {
		if p == nil {
			return nil
		}
		return &repair.Replica{Partition: p, Topic: topicID(), Dir: dir, Host: w}
	}
	w.scrubber = repair.NewScrubber(repair.Options{
		Self: 1, Dirs: []background.Dir{dir}, Cleaner: cleaner.New(cleaner.Options{}), Peers: repair.Peers{Send: w.respond, Config: settings},
		Config: settings, Now: w.Now, Log: slog.New(slog.NewTextHandler(&w.logged, nil)),
		All: func() (all []*repair.Replica) {
			for _, p := range w.Partitions {
				all = append(all, replica(p))
			}
			return all
		},
		Lookup: func(model.Partition) *repair.Replica { return replica(w.x) },
		DirOf:  func(*partition.Partition) background.Dir { return dir },
		Pause:  func(time.Duration, iosched.Debt) time.Duration { return 0 },
		Image:  func() *metadata.Image { return w.image },
	})
}

func (w *node) respond(_ context.Context, to model.NodeID, _ int, q wire.Request) (wire.Response, error) {
	offset, all := q.(*wire.FetchRequest).Topics[0].Partitions[0].FetchOffset, new(wire.FetchResponse)
	w.asked = append(w.asked, fmt.Sprint(to, "@", offset))
	if to == 2 && w.second != nil {
		return w.second()
	}
	r := wire.Extend(&wire.Extend(&all.Responses).Partitions)
	r.Records, r.LogStartOffset, r.CleanedEndOffset, r.RemovedEndOffset = slices.Clone(w.original[offset*batchBytes:]), 0, 0, 0
	if w.alter != nil {
		w.alter(to, offset, r)
	}
	return all, nil
}

func (w *node) RecoveryPoint() commitlog.RecoveryPoint { return w.RecoveryPoints.Written(w.x.ID) }
func (w *node) CleanedOffset() model.Offset            { return w.cleaned }
func (w *node) SetCleanedOffset(o model.Offset) error  { w.cleaned = o; return nil }
func (w *node) StoreRecoveryPoint() error              { w.Checkpoint(); return nil }
func (w *node) Reassign()                              { w.reassigned++ }
func (*node) ScheduleFileRemoval()                     {}
func (*node) MarkChanged()                             {}
func (*node) ScheduleRetention()                       {}
func (*node) ProbeDir()                                {}

type logDirectory struct{ node *node }

func (d logDirectory) Data() *datadir.Dir   { return d.node.Data }
func (d logDirectory) Failure() error       { return d.node.Failed }
func (d logDirectory) CheckError(err error) { d.node.OK(err) }

func segmentOf(offset int) string {
	return fmt.Sprintf("%s/%020d.log", logDir, offset-offset%segmentBatches)
}

// corrupt changes the value of a record on a disk.
func (w *node) corrupt(disk vfs.FS, offset int) {
	w.overwrite(disk, segmentOf(offset), int64(offset%segmentBatches*batchBytes+70), "damage")
}

// damage corrupts a record, and has a pass of the scrubber find it.
func (w *node) damage(offset int) {
	w.corrupt(w.mem, offset)
	w.scrubber.ScrubOnce(w.t.Context())
}

func (w *node) repair(failures int) (done bool) {
	return w.scrubber.VerifyAndRepair(w.t.Context(), w.Partitions[0].ID, failures)
}

// expectRepaired checks that the log has no damage, and has the original batches except for some.
func (w *node) expectRepaired(what string, without ...int) {
	w.t.Helper()
	if len(w.x.Log().Damaged()) > 0 || len(w.scrubber.Damage()) > 0 || w.x.Err() != nil {
		w.t.Fatalf("%s: damage %v, error %v, after the requests %v", what, w.x.Log().Damaged(), w.x.Err(), w.asked)
	}
	var got []byte
	for from := w.x.Log().Start(); from < logEnd; {
		r, err := commitlog.NewRepairer(w.x.Log()).ReadReplacement(from, 1<<20)
		w.OK(err)
		got, from = append(got, r.Batches...), r.End
	}
	if string(got) != string(w.batches(int64(w.x.Log().Start()), without...)) {
		w.t.Errorf("%s: the log has %d batches, which are not the original ones without %v", what, len(got)/batchBytes, without)
	}
}

// batches returns the original batches from an offset on, except for some.
func (w *node) batches(from int64, without ...int) (b []byte) {
	for i := int(from); i < logEnd; i++ {
		if !slices.Contains(without, i) {
			b = append(b, w.original[i*batchBytes:][:batchBytes]...)
		}
	}
	return b
}

// expectAsked checks the requests since its last call, and ignores immediate repetitions.
func (w *node) expectAsked(what, want string) {
	w.t.Helper()
	if got := strings.Join(slices.Compact(w.asked), " "); got != want {
		w.t.Errorf("%s: the requests were %q, want %q", what, got, want)
	}
	w.asked = nil
}

func (w *node) expectLogged(text string, times int) {
	w.t.Helper()
	if log := w.logged.String(); strings.Count(log, text) != times {
		w.t.Errorf("want %q %d times in:\n%s", text, times, log)
	}
}

func unavailable(_ model.NodeID, _ int64, r *response) { r.ErrorCode = int16(wire.NotLeaderOrFollower) }

func deleted(_ model.NodeID, _ int64, r *response) {
	r.ErrorCode, r.LogStartOffset = int16(wire.OffsetOutOfRange), 30
}
