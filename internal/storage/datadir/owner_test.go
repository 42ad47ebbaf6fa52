package datadir

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

func TestKilledEpoch(t *testing.T) {
	identity := Identity{Node: 1}
	for name, tc := range map[string]struct {
		end  func(*Dir, *vfs.Mem) (*vfs.Mem, error)
		want int64
	}{
		"killed": {func(_ *Dir, fs *vfs.Mem) (*vfs.Mem, error) { return fs.KillClone(), nil }, 7},
		"killed after a checkpoint": {func(d *Dir, fs *vfs.Mem) (*vfs.Mem, error) {
			err := d.WriteCheckpoint(HighWatermarkFile, Offsets{{Topic: "t"}: 3})
			return fs.KillClone(), err
		}, 7},
		"killed after a second broker has registered": {func(d *Dir, fs *vfs.Mem) (*vfs.Mem, error) {
			err := errors.Join(d.RecordOwner(8, false), d.RecordOwner(8, true))
			return fs.KillClone(), err
		}, 8},
		"power failure": {func(_ *Dir, fs *vfs.Mem) (*vfs.Mem, error) { return fs.CrashClone(rand.New(rand.NewPCG(1, 1))), nil }, -1},
		"detached volume": {func(_ *Dir, fs *vfs.Mem) (*vfs.Mem, error) {
			fs.Remount()
			return fs.KillClone(), nil
		}, -1},
		"failed write": {func(d *Dir, fs *vfs.Mem) (*vfs.Mem, error) {
			d.Disown()
			return fs.KillClone(), nil
		}, -1},
		"checkpoint after a failed write": {func(d *Dir, fs *vfs.Mem) (*vfs.Mem, error) {
			d.Disown()
			err := d.WriteRecoveryPoints(nil, false)
			return fs.KillClone(), err
		}, -1},
		"another program wrote since": {func(_ *Dir, fs *vfs.Mem) (*vfs.Mem, error) {
			fs = fs.KillClone()
			err := mustOpen(t, fs, identity).WriteRecoveryPoints(nil, false)
			return fs.KillClone(), err
		}, -1},
	} {
		fs := vfs.NewMem()
		d := mustOpen(t, fs, identity)
		if err := d.WriteRecoveryPoints(nil, false); err != nil {
			t.Fatal(err)
		}
		if err := d.RecordOwner(7, true); err != nil {
			t.Fatal(err)
		}
		after, err := tc.end(d, fs)
		if got := mustOpen(t, after, identity).KilledEpoch(); got != tc.want || err != nil {
			t.Errorf("%s: got %d, want %d: %v", name, got, tc.want, err)
		}
	}
}
