package replicas

import (
	"fmt"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// BenchmarkPlace places the partitions of one CreateTopics request.
func BenchmarkPlace(b *testing.B) {
	for _, partitions := range []int32{1000, 10_000} {
		b.Run(fmt.Sprint(partitions), func(b *testing.B) {
			var t testing.T
			w := newFixture(&t, vfs.NewMem())
			b.Cleanup(w.kill)
			w.start()
			for b.Loop() {
				for i := range partitions {
					w.Place(model.Partition{Topic: "x", Index: i})
				}
				w.expirePlans()
			}
		})
	}
}

// BenchmarkCheckpoint measures the high watermark checkpoint of 10,000 idle partitions.
func BenchmarkCheckpoint(b *testing.B) {
	var t testing.T
	w := newFixture(&t, vfs.NewMem())
	b.Cleanup(w.kill)
	w.start()
	w.create("x", 10_000)
	w.ok(w.disks[0].checkpoints.WriteHighWatermarks())
	for b.Loop() {
		w.ok(w.disks[0].checkpoints.WriteHighWatermarks())
	}
}
