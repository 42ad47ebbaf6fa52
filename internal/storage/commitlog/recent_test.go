package commitlog

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// Whatever happens to a log, and however many copies other logs make, a copy is what the file holds.
func TestRecentAppendsMatchTheFile(t *testing.T) {
	seeds.Run(t, 5, func(t *testing.T, seed uint64) {
		random, files := rand.New(rand.NewPCG(seed, 0)), NewFiles(vfs.NewMem(), 0)
		l, hits := mustOpen(t, files, Options{}), 0
		nearEnd := func() model.Offset { return max(0, l.End()-model.Offset(random.IntN(4))) }
		for step := range 2000 {
			var err error
			switch random.IntN(30) {
			case 0:
				err = l.Truncate(max(nearEnd(), l.Start()), "test")
			case 1:
				err = l.TruncateFullyAndStartAt(nearEnd(), "test")
			case 2:
				err = l.SetStart(max(nearEnd(), l.Start()))
			case 3:
				err = l.Roll()
			case 4:
				for range recentSlots - random.IntN(3) {
					files.recent.add([]byte("of another log"))
				}
			case 5:
				mustAppend(t, l, makeBatch(1, maxRecentBytes, 1, 0), 0)
			default:
				mustAppend(t, l, makeBatch(1+random.IntN(2), random.IntN(100), 1, byte(step)), 0)
			}
			if err != nil {
				t.Fatal(err)
			}
			from, limit, maxBytes := nearEnd(), nearEnd(), random.IntN(1000)
			if v, ok := l.ReadRecent(from, limit, maxBytes); ok {
				if hits++; v.Size() > maxBytes || v.End() != limit || !bytes.Equal(v.Memory(), readAll(t, l, from, limit, maxBytes)) {
					t.Fatalf("step %d: the copy of offsets %d to %d differs from the file", step, from, limit)
				}
			}
		}
		if hits == 0 {
			t.Error("no read found a copy")
		}
	})
}

func TestLogWithoutReadersStopsCopying(t *testing.T) {
	files := NewFiles(vfs.NewMem(), 0)
	l := mustOpen(t, files, Options{})
	l.ReadRecent(0, 0, 0)
	for range 3 * maxRecentAppends {
		mustAppend(t, l, makeBatch(1, 10, 1, 0), 0)
	}
	if n := files.recent.added.Load(); n != maxRecentAppends {
		t.Errorf("%d copies, want %d", n, maxRecentAppends)
	}
}
