package datadir

import (
	"errors"
	"math/rand/v2"
	"strings"
	"syscall"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// A future replica durably becomes the log, and records its source directory until the move is complete.
func TestPromoteFutureIsDurable(t *testing.T) {
	mem := vfs.NewMem()
	random := rand.NewChaCha8([32]byte{9})
	d, err := Open(mem, "/d", Identity{Node: 1}, random)
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ok(err)
	p, id, from := model.Partition{Topic: "x", Index: 3}, model.TopicID{7}, model.UUID{8}
	name, err := d.CreateFuture(p, id, random)
	ok(err)
	if l, found := ParseLogDir(name); !found || l.Kind != Future || l.Partition != p {
		t.Errorf("%q is %+v", name, l)
	}
	if got, known, err := d.TopicID(name); got != id || !known || err != nil {
		t.Error(got, known, err)
	}
	moved := func(fs vfs.FS) (model.UUID, bool) {
		t.Helper()
		d := &Dir{fs: fs, path: "/d"}
		got, moved, err := d.MovedFrom(p)
		ok(err)
		return got, moved
	}
	if _, is := moved(mem); is {
		t.Error("a missing log is reported as moved")
	}
	ok(d.PromoteFuture(name, p, from))
	lost := mem.CrashClone(rand.New(rand.NewPCG(seeds.One(t), 1)))
	if got, is := moved(lost); got != from || !is {
		t.Error("a crash lost the rename or the barnabas-moved file", got, is)
	}
	ok(d.DemoteToFuture(p, name))
	ok(d.PromoteFuture(name, p, from))
	ok(d.ClearMovedFrom(p))
	ok(d.ClearMovedFrom(p))
	if _, is := moved(mem); is {
		t.Error("the log is still reported as moved")
	}
}

// Kafka does not move a partition if the name of its future replica would be too long.
func TestFutureNameFits(t *testing.T) {
	f := func(length int, want bool) {
		t.Helper()
		p := model.Partition{Topic: strings.Repeat("n", length)}
		whole := strings.HasPrefix(DirName(p, Future, model.UUID{}), p.String()+".") // The topic name was not shortened.
		if got := FutureNameFits(p); got != want || got != whole {
			t.Errorf("%d: fits %v, whole %v", length, got, whole)
		}
	}
	f(1, true)
	f(213, true)
	f(214, false)
	f(249, false)
}

// Check detects a directory that has failed, was replaced or was removed.
func TestCheckDetectsFailedOrReplacedDirectory(t *testing.T) {
	mem := vfs.NewMem()
	random := rand.NewChaCha8([32]byte{9})
	var broken error
	d, err := Open(vfs.NewFaulty(mem, func(o vfs.Op) error {
		if o.Kind == vfs.OpRead {
			return broken
		}
		return nil
	}), "/d", Identity{Node: 1}, random)
	if err != nil {
		t.Fatal(err)
	}
	f := func(want error) {
		t.Helper()
		if err := d.Check(); !errors.Is(err, want) || (err == nil) != (want == nil) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	f(nil)
	broken = syscall.EIO
	f(syscall.EIO)
	broken = nil
	other := d.Meta()
	other.Directory = model.UUID{1}
	if err := vfs.WriteFile(mem, "/d/meta.properties", other.Format()); err != nil {
		t.Fatal(err)
	}
	f(ErrIdentity)
	if err := mem.RemoveAll("/d"); err != nil {
		t.Fatal(err)
	}
	if d.Check() == nil {
		t.Error("Check passed on a removed directory")
	}
}
