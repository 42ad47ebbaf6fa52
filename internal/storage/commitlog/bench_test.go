package commitlog

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

func benchLog(b *testing.B, opts Options) *Log {
	b.Helper()
	l, err := Open(vfs.OS{}, b.TempDir(), opts)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { l.Close() })
	return l
}

// BenchmarkAppend measures writes into the page cache. Retention keeps the log small.
func BenchmarkAppend(b *testing.B) {
	for _, size := range []int{1 << 10, 16 << 10, 256 << 10} {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			l := benchLog(b, Options{SegmentBytes: 64 << 20})
			batch := makeBatch(10, size-61, 1, 1)
			now := time.Now()
			b.SetBytes(int64(size))
			b.ReportAllocs()
			n := 0
			for b.Loop() {
				if _, _, err := l.Append(batch, 1, now); err != nil {
					b.Fatal(err)
				}
				if n += size; n > 128<<20 {
					n = 0
					l.Retain(now, Retention{Bytes: 1, Limit: l.End()})
					l.DeleteExpired(now, 0)
				}
			}
		})
	}
}

// BenchmarkRead measures 1 MiB reads, both sequential and at random offsets of a sealed segment, which need index
// lookups.
func BenchmarkRead(b *testing.B) {
	l := benchLog(b, Options{SegmentBytes: 128 << 20})
	batch := makeBatch(10, 16<<10, 1, 1)
	for range 8192 {
		if _, _, err := l.Append(batch, 1, time.Now()); err != nil {
			b.Fatal(err)
		}
	}
	read := func(b *testing.B, from model.Offset) model.Offset {
		v, err := l.Read(from, l.End(), 1<<20, true)
		if err != nil || v.Size() == 0 {
			b.Fatal(v.Size(), err)
		}
		v.Close()
		return v.End()
	}
	b.Run("sequential", func(b *testing.B) {
		b.ReportAllocs()
		at := model.Offset(0)
		for b.Loop() {
			if at = read(b, at); at >= l.End() {
				at = 0
			}
		}
	})
	b.Run("random", func(b *testing.B) {
		b.ReportAllocs()
		at := model.Offset(0)
		for b.Loop() {
			at = (at + 31_337) % l.End()
			read(b, at)
		}
	})
}

// BenchmarkView sends views over loopback with sendfile and by copying. sendfileMin is the size at which sendfile
// becomes cheaper.
func BenchmarkView(b *testing.B) {
	l := benchLog(b, Options{})
	if _, _, err := l.Append(makeBatch(10, 1<<20, 1, 1), 1, time.Now()); err != nil {
		b.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer ln.Close()
	go func() {
		c, err := ln.Accept()
		if err == nil {
			io.Copy(io.Discard, c)
		}
	}()
	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	v, err := l.Read(0, 10, 1<<20, true)
	if err != nil {
		b.Fatal(err)
	}
	defer v.Close()
	for _, size := range []int{4 << 10, 16 << 10, 64 << 10, 1 << 20} {
		part := v
		part.size = size
		send := func(name string, f func() error) {
			b.Run(fmt.Sprintf("%s/%dKiB", name, size>>10), func(b *testing.B) {
				b.SetBytes(int64(size))
				b.ReportAllocs()
				for b.Loop() {
					if err := f(); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
		send("sendfile", func() error { _, _, err := part.sendFile(c); return err })
		send("copy", func() error { _, err := part.copyTo(c, 0); return err })
	}
}

// BenchmarkOpen opens 10,000 idle logs, with and without recovery points.
func BenchmarkOpen(b *testing.B) {
	const logs = 10_000
	root := b.TempDir()
	points := make([]RecoveryPoint, logs)
	dir := func(i int) string { return filepath.Join(root, fmt.Sprint("t-", i)) }
	for i := range logs {
		if err := os.Mkdir(dir(i), 0o755); err != nil {
			b.Fatal(err)
		}
		l, err := Open(vfs.OS{}, dir(i), Options{})
		if err != nil {
			b.Fatal(err)
		}
		if i%10 == 0 { // Every tenth log has data.
			if _, _, err := l.Append(makeBatch(10, 1000, 1, 1), 0, time.Now()); err != nil {
				b.Fatal(err)
			}
		}
		m, err := l.BeginRecoveryPoint(nil)
		if err != nil {
			b.Fatal(err)
		}
		points[i] = m.recoveryPoint
		l.FinishSync(m.sync, nil)
		l.Close()
	}
	for _, marked := range []bool{true, false} {
		b.Run(fmt.Sprintf("marked=%v", marked), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				for i := range logs {
					o := Options{}
					if marked {
						o.RecoveryPoint = points[i]
					}
					l, err := Open(vfs.OS{}, dir(i), o)
					if err != nil {
						b.Fatal(err)
					}
					l.Close()
				}
			}
		})
	}
}

// BenchmarkRecover measures crash recovery of a 256 MiB segment without a recovery point.
func BenchmarkRecover(b *testing.B) {
	root := b.TempDir()
	l, err := Open(vfs.OS{}, root, Options{})
	if err != nil {
		b.Fatal(err)
	}
	for range 16 << 10 {
		if _, _, err := l.Append(makeBatch(10, 16<<10, 1, 1), 0, time.Now()); err != nil {
			b.Fatal(err)
		}
	}
	size := l.Size()
	l.Close()
	b.SetBytes(size)
	for b.Loop() {
		l, err := Open(vfs.OS{}, root, Options{})
		if err != nil {
			b.Fatal(err)
		}
		l.Close()
	}
}

// BenchmarkAppendAborted indexes the aborted transactions of one segment, as a replay at startup does. The time per
// transaction must not grow with their number.
func BenchmarkAppendAborted(b *testing.B) {
	for _, n := range []int{1000, 10_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				l := mustOpen(b, vfs.NewMem(), Options{})
				for i := range model.Offset(n) {
					if err := l.AppendAborted(AbortedTxn{1, 2 * i, 2*i + 1, 2*i + 2}); err != nil {
						b.Fatal(err)
					}
				}
				l.Close()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/txn")
		})
	}
}
