package partition

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/test/iocount"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// appendAroundFiller appends a producer's batch, about that many bytes without a producer, and the producer's next batch.
func appendAroundFiller(t *testing.T, p *Partition, bytes int64) {
	appendSequence(t, p, 0)
	for p.Log().Size() < bytes {
		appendValues(t, p, strings.Repeat("v", 50_000))
	}
	appendSequence(t, p, 1)
}

func expectProducerAt(t *testing.T, p *Partition, last model.Offset) {
	t.Helper()
	if got, err := p.Producers(); len(got) != 1 || got[0].LastOffset != last {
		t.Errorf("producers %+v, want one at offset %d: %v", got, last, err)
	}
}

func TestLongTruncationTakesStepsAndReportsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var count iocount.Counter
		var reported []model.Offset
		p := open(t, count.Wrap(vfs.NewMem()), topicConfig(t), func(o *Options) {
			o.Log.Events = func(e commitlog.Event) {
				if e.Kind == commitlog.EventReplaying {
					reported = append(reported, e.Offset)
				}
			}
		})
		appendAroundFiller(t, p, 5*replayStepBytes/2)
		at := follow(t, p)
		for step := range 3 {
			expectProducerAt(t, p, at.End-1)
			var err error
			c := count.Measure(func() { err = p.TruncateDiverged(at, EpochEnd{Epoch: 1, End: at.End - 1}) })
			if err != nil || c.SegmentBytes > 3*replayStepBytes {
				t.Fatalf("step %d read %d bytes: %v", step, c.SegmentBytes, err)
			}
			time.Sleep(progressInterval)
		}
		if expectProducerAt(t, p, 0); p.End() != at.End-1 || len(reported) != 2 || reported[0] >= reported[1] {
			t.Errorf("truncated from %d to %d, and reported %v", at.End, p.End(), reported)
		}
	})
}

// If the replay holds the partition's lock, this test deadlocks.
func TestReplayAfterRepairLetsThePartitionWork(t *testing.T) {
	for _, event := range []string{"append", "truncate", "cancel", "resign"} {
		t.Run(event, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			fs := &probingFS{FS: vfs.NewMem()}
			p := open(t, fs, topicConfig(t))
			appendAroundFiller(t, p, 1<<20)
			p.mu.integrity.Repairing = true
			last := model.NoOffset
			fs.probe = func() {
				switch fs.probe = nil; event {
				case "append":
					last = p.End()
					appendSequence(t, p, 2)
				case "truncate":
					last = 0
					dropLastRecord(t, p)
				case "cancel":
					cancel()
				case "resign":
					p.Resign()
				}
			}
			isComplete, err := p.Repaired(ctx)
			if isComplete != (last != model.NoOffset) || isComplete == p.mu.integrity.Repairing || !errors.Is(err, ctx.Err()) {
				t.Fatalf("complete: %t, %v", isComplete, err)
			}
			if isComplete {
				expectProducerAt(t, p, last)
			}
		})
	}
}

// A truncation also removes the damaged batches that would end the log.
func TestTruncationAwaitsARepairOnlyOfDamageThatRemains(t *testing.T) {
	for beforeEnd, remains := range map[int64]bool{10_000: false, 500_000: true} {
		fs := vfs.NewMem()
		p := open(t, fs, topicConfig(t))
		appendAroundFiller(t, p, 1<<20)
		f, err := fs.OpenWrite("/data/x-0/" + commitlog.FileName(0, ".log"))
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte("x"), p.Log().Size()-beforeEnd)
		at := follow(t, p)
		err = errors.Join(err, f.Close(), p.TruncateDiverged(at, EpochEnd{Epoch: 1, End: at.End - 1}))
		if expectProducerAt(t, p, 0); err != nil || p.mu.integrity.Repairing != remains {
			t.Errorf("%d bytes before the end: repairing is %t: %v", beforeEnd, p.mu.integrity.Repairing, err)
		}
	}
}

func TestReplayAfterRepairBeginsWhereTheIncompleteOneDid(t *testing.T) {
	var count iocount.Counter
	fs, cfg := count.Wrap(vfs.NewMem()), topicConfig(t)
	cfg.SegmentBytes = oldSegmentBytes
	p := open(t, fs, cfg)
	appendAroundFiller(t, p, 10*oldSegmentBytes)
	dropLastRecord(t, p)
	p.mu.integrity.Repairing = true
	c := count.Measure(func() {
		if isComplete, err := p.Repaired(t.Context()); !isComplete {
			t.Error(err)
		}
	})
	if expectProducerAt(t, p, 0); c.SegmentBytes > 2*oldSegmentBytes {
		t.Errorf("read %d bytes", c.SegmentBytes)
	}
}
