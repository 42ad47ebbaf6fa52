package replicas

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// scrubbedFile exists while a long pass of the scrubber is unfinished. It has the format of Kafka's checkpoint files, and
	// holds the offset up to which the pass has found each log intact.
	scrubbedFile = "barnabas-scrubbed"
	// scrubSaveInterval is how often a pass stores its progress. A pass that takes less time stores nothing.
	scrubSaveInterval = time.Minute
)

// scrubProgress lets a pass continue after a restart, because a pass over a large disk takes days. Losing it only repeats work.
type scrubProgress struct {
	offsets map[*disk]datadir.Offsets
	savedAt time.Time
	// resumed is set if the pass was begun before the node started.
	resumed bool
}

func loadScrubProgress(disks []*disk) *scrubProgress {
	p := &scrubProgress{offsets: map[*disk]datadir.Offsets{}, savedAt: time.Now()}
	for _, d := range disks {
		p.offsets[d] = datadir.Offsets{}
		if d.failure() == nil {
			stored, _ := d.dir.Checkpoint(scrubbedFile)
			maps.Copy(p.offsets[d], stored)
			p.resumed = p.resumed || len(stored) > 0
		}
	}
	return p
}

// advance records that a log is intact below an offset.
func (p *scrubProgress) advance(x *replica, end model.Offset) {
	p.offsets[x.disk][x.ID] = end
	if time.Since(p.savedAt) < scrubSaveInterval {
		return
	}
	p.savedAt = time.Now()
	for d, offsets := range p.offsets {
		if len(offsets) > 0 && d.failure() == nil && !d.dir.RejectsAppends() {
			d.checkDiskError(d.dir.WriteCheckpoint(scrubbedFile, offsets))
		}
	}
}

// finish removes the files of a complete pass.
func (p *scrubProgress) finish() {
	for d := range p.offsets {
		path := filepath.Join(d.dir.Path(), scrubbedFile)
		if d.failure() != nil {
			continue
		}
		if _, err := d.dir.FS().Stat(path); !errors.Is(err, fs.ErrNotExist) {
			d.checkDiskError(d.dir.FS().Remove(path))
		}
	}
}
