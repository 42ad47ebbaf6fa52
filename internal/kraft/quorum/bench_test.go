package quorum

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// BenchmarkPropose measures the cost of a change on a single node, excluding the disk.
func BenchmarkPropose(b *testing.B) {
	for _, many := range []int{1, 64} {
		b.Run(fmt.Sprint(many), func(b *testing.B) {
			n, err := start(vfs.NewMem(), func(o *Options) { o.SnapshotBytes = 1 << 40 })
			if err != nil {
				b.Fatal(err)
			}
			defer n.stop()
			ctx, cancel := context.WithCancel(b.Context())
			ended := make(chan error, 1)
			go func() { ended <- n.Run(ctx) }()
			var created atomic.Int64
			b.SetParallelism(many)
			b.ReportAllocs()
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := n.Propose(ctx, createTopic(fmt.Sprint("t", created.Add(1)), 1)); err != nil {
						b.Error(err)
						return
					}
				}
			})
			cancel()
			if err := <-ended; err != nil {
				b.Error(err)
			}
		})
	}
}

// BenchmarkOpen measures startup with a log of ten thousand changes.
func BenchmarkOpen(b *testing.B) {
	disk := vfs.NewMem()
	n, err := start(disk, func(o *Options) { o.SnapshotBytes = 1 << 40 })
	if err != nil {
		b.Fatal(err)
	}
	for i := range 10_000 {
		if err, fatal := n.propose(createTopic(fmt.Sprint("t", i), 3)); err != nil || fatal != nil {
			b.Fatal(err, fatal)
		}
	}
	n.stop()
	b.ReportAllocs()
	for b.Loop() {
		n, err := start(disk)
		if err != nil {
			b.Fatal(err)
		}
		n.stop()
	}
}
