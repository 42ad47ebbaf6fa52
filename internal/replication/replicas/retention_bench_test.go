package replicas

import (
	"fmt"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/record"
)

// BenchmarkRetention measures retention with 100,000 segments in 10,000 partitions, over two hours of checks five
// minutes apart. The metric core-% is the share of one core used. The metric first-ms is the duration of the first
// check, which examines every partition. In the first case each partition loses a segment a day. In the second,
// every partition is written to between any two checks.
func BenchmarkRetention(b *testing.B) {
	for _, shape := range []struct {
		name    string
		written bool
		options []string
	}{
		{"age", false, []string{"log.retention.ms=864000000"}},
		{"written", true, []string{"log.retention.ms=-1", "log.retention.bytes=1000000"}},
		{"percent", false, []string{"log.retention.ms=-1", "log.retention.disk.percent=90"}},
	} {
		b.Run(shape.name, func(b *testing.B) { benchRetention(b, shape.written, shape.options) })
	}
}

const (
	benchTopics   = 10
	benchParts    = 1000 // Partitions per topic.
	benchSegments = 10   // Segments per partition.
)

func benchRetention(b *testing.B, written bool, options []string) {
	var t testing.T
	w := newFixture(&t, vfs.NewMem(), append(options, "num.recovery.threads.per.data.dir=1")...)
	b.Cleanup(w.kill)
	w.start()
	for i := range benchTopics {
		w.create(fmt.Sprint("t", i), benchParts, "internal.segment.bytes=100", "durability=os", "file.delete.delay.ms=0")
	}
	w.fillForBench()
	d := w.disks[0]
	began := time.Now()
	w.checkAll(b)
	first, deleted := time.Since(began), d.retention.Deleted().Segments.Load()
	b.ResetTimer()
	const checks = 2 * 12
	took := time.Duration(0)
	for range b.N {
		for range checks {
			w.now = w.now.Add(5 * time.Minute)
			if written {
				w.each(func(x *replica) { d.retention.Schedule(x.Partition) })
			}
			began := time.Now()
			w.checkAll(b)
			took += time.Since(began)
		}
	}
	b.ReportMetric(100*took.Hours()/2/float64(b.N), "core-%")
	b.ReportMetric(float64(first.Microseconds())/1000, "first-ms")
	b.ReportMetric(float64(d.retention.Deleted().Segments.Load()-deleted)/float64(b.N), "deleted")
	if t.Failed() {
		b.Fatal("the fixture failed")
	}
}

// checkAll runs the periodic retention check and the trimmer.
func (w *fixture) checkAll(b *testing.B) {
	for d, more := w.disks[0], true; more; more = d.retention.TakeUnfinished() {
		if err := d.retention.Check(); err != nil {
			b.Fatal(err)
		}
		d.trimmer.EnforceLimit(b.Context())
		if err := d.retention.Remove(); err != nil {
			b.Fatal(err)
		}
	}
}

// fillForBench gives every partition ten segments a day apart, staggered by a few seconds between partitions. The
// oldest expires within a day.
func (w *fixture) fillForBench() {
	now := w.now
	n := 0
	w.each(func(x *replica) {
		for i := range benchSegments {
			at := now.Add(-time.Duration(benchSegments-i)*24*time.Hour + time.Duration(n)*8*time.Second)
			bld := record.NewBuilder(record.BuilderOptions{})
			w.ok(bld.Add(record.Record{Timestamp: at.UnixMilli(), Value: make([]byte, 20)}))
			_, batch, err := bld.Build(nil)
			w.ok(err)
			_, err = x.Append(batch, false, at)
			w.ok(err)
		}
		n++
	})
	w.now = now
}
