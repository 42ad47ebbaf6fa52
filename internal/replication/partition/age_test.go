package partition

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

const oldSegmentBytes = 256 << 10

// formerMirror has ten and a half segments without producers. If byRelease08 is set, it lacks their snapshots.
func formerMirror(t *testing.T, fs vfs.FS, byRelease08 bool) *Partition {
	cfg := topicConfig(t)
	cfg.SegmentBytes, cfg.Mirror.Mode = oldSegmentBytes, config.FormerMirror
	p := open(t, fs, cfg)
	for p.Log().Size() < 21*oldSegmentBytes/2 {
		appendValues(t, p, strings.Repeat("v", 2000))
	}
	point, err := p.TakeRecoveryPoint()
	err = errors.Join(err, p.Close())
	files, _ := fs.ReadDir("/data/x-0")
	for _, f := range files {
		if byRelease08 && strings.HasSuffix(f.Name, ".snapshot") {
			err = errors.Join(err, fs.Remove("/data/x-0/"+f.Name))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return open(t, fs, cfg, func(o *Options) { o.Log.RecoveryPoint = point })
}

func appendSequence(t *testing.T, p *Partition, sequence int32) {
	t.Helper()
	b := batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7, Sequence: sequence}}, strings.Repeat("v", 2000))
	if _, err := p.Append(b, true, now); err != nil {
		t.Fatal(err)
	}
}

func follow(t *testing.T, p *Partition) Position {
	t.Helper()
	both := []model.NodeID{1, 2}
	p.Assign(isr.Assignment{Epoch: 2, PartitionEpoch: 2, Leader: 2, ISR: both, Replicas: both})
	at, err := p.Position()
	if err != nil {
		t.Fatal(err)
	}
	return at
}

// dropLastRecord makes p follow a leader that lacks its last record.
func dropLastRecord(t *testing.T, p *Partition) {
	t.Helper()
	at := follow(t, p)
	if err := p.TruncateDiverged(at, EpochEnd{Epoch: 1, End: at.End - 1}); err != nil || p.End() != at.End-1 {
		t.Fatalf("truncated from %d to %d: %v", at.End, p.End(), err)
	}
}

// If the replay holds the partition's lock, this test deadlocks.
func TestTruncationReadsOneSegmentOutsideTheLock(t *testing.T) {
	for _, byRelease08 := range []bool{false, true} {
		for _, sequences := range []int32{0, 100} {
			t.Run(fmt.Sprint("0.8.0=", byRelease08, "/sequences=", sequences), func(t *testing.T) {
				var all iocount.Counter
				fs, probes := &probingFS{FS: all.Wrap(vfs.NewMem())}, 0
				p := formerMirror(t, fs, byRelease08)
				for i := range sequences {
					appendSequence(t, p, i)
				}
				appendValues(t, p, "unreplicated")
				appendValues(t, p, "unreplicated")
				fs.probe = func() { p.Epoch(); probes++ }
				// A scan reads each batch twice: to verify it, and to copy it.
				if c := all.Measure(func() { dropLastRecord(t, p) }); c.SegmentBytes > 2*oldSegmentBytes || sequences > 0 && probes == 0 {
					t.Errorf("read %d bytes, with %d large reads", c.SegmentBytes, probes)
				}
				if got, _ := p.Producers(); sequences > 0 && (len(got) != 1 || got[0].LastOffset != p.End()-2) {
					t.Errorf("producers at %d: %+v", p.End(), got)
				}
			})
		}
	}
}

// probingFS calls probe, if it is not nil, during each large read of a segment.
type probingFS struct {
	vfs.FS
	probe func()
}

func (p *probingFS) Create(name string) (vfs.File, error) {
	f, err := p.FS.Create(name)
	return probingFile{f, p}, err
}

func (p *probingFS) OpenWrite(name string) (vfs.File, error) {
	f, err := p.FS.OpenWrite(name)
	return probingFile{f, p}, err
}

type probingFile struct {
	vfs.File
	fs *probingFS
}

func (f probingFile) ReadAt(b []byte, off int64) (int, error) {
	if f.fs.probe != nil && len(b) > 32<<10 {
		f.fs.probe()
	}
	return f.File.ReadAt(b, off)
}

func TestTruncatingAMirrorsSealRestoresItsProducers(t *testing.T) {
	p := formerMirror(t, vfs.NewMem(), true)
	appendSequence(t, p, 0)
	at := follow(t, p)
	reset, err := producerstate.ResetBatch(now.UnixMilli())
	if err != nil {
		t.Fatal(err)
	}
	reset.SetBaseOffset(at.End)
	reset.SetLeaderEpoch(1)
	if err := p.Replicate(at, reset, LeaderProgress{}, now); err != nil || p.Stats().Producers != 0 {
		t.Fatalf("%d producers after the seal: %v", p.Stats().Producers, err)
	}
	if dropLastRecord(t, p); p.Stats().Producers != 1 {
		t.Errorf("%d producers", p.Stats().Producers)
	}
}

func TestCopyOfAStoppedLogReadsOnlyItsLastBatches(t *testing.T) {
	for _, byRelease08 := range []bool{false, true} {
		var count iocount.Counter
		fs := count.Wrap(vfs.NewMem())
		p := formerMirror(t, fs, byRelease08)
		p.Resign()
		if err := p.Close(); err != nil {
			t.Fatal(err)
		}
		c := count.Measure(func() {
			open(t, fs, p.Config(), func(o *Options) { o.Log.Clean, o.Log.WrittenByKafka = true, true })
		})
		if c.SegmentBytes > 16<<10 {
			t.Errorf("0.8.0=%t: read %d bytes", byRelease08, c.SegmentBytes)
		}
	}
}

func TestShutdownEndsALongDeletion(t *testing.T) {
	var p *Partition
	p = open(t, vfs.NewFaulty(vfs.NewMem(), func(o vfs.Op) error {
		if o.Matches(vfs.OpRename, "*.log.deleted") {
			done := make(chan struct{}) // Another goroutine takes the lock, because this one holds locks of a lower rank.
			go func() { p.Resign(); close(done) }()
			<-done
		}
		return nil
	}), topicConfig(t, "retention.bytes", "1"))
	for range 2 * deletionStep {
		appendValues(t, p, "v")
		if err := p.Roll(); err != nil {
			t.Fatal(err)
		}
	}
	flush(t, p)
	if n, err := p.ApplyRetention(now); n != deletionStep || err != nil {
		t.Errorf("deleted %d segments: %v", n, err)
	}
}
