package commitlog

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// BenchmarkReadVerified measures what verification adds to a fetch of 1 MiB from the page cache, and what a fetch adds that
// may skip it. Sending the view costs the same in each case, and is left out.
func BenchmarkReadVerified(b *testing.B) {
	l, err := Open(vfs.OS{}, b.TempDir(), Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	for range 4096 {
		mustAppend(b, l, makeBatch(16, 16<<10, 1000, 0), 0)
	}
	fetch := func(from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error) {
		return l.Fetch(FetchRequest{From: from, Limit: limit, MaxBytes: maxBytes, MinOneBatch: minOneBatch})
	}
	for name, read := range map[string]func(from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error){"plain": l.Read, "verified": l.ReadVerified, "checked before": fetch} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(1 << 20)
			for from := model.Offset(0); b.Loop(); {
				v, err := read(from, l.End(), 1<<20, true)
				if err != nil {
					b.Fatal(err)
				}
				from = v.End() % l.End()
				v.Close()
			}
		})
	}
}
