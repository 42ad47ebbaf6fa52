package repair

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/background"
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
	offsets map[background.Dir]datadir.Offsets
	savedAt time.Time
	// resumed is set if the pass was begun before the node started.
	resumed bool
}

func loadScrubProgress(disks []background.Dir) *scrubProgress {
	p := &scrubProgress{offsets: map[background.Dir]datadir.Offsets{}, savedAt: time.Now()}
	for _, d := range disks {
		p.offsets[d] = datadir.Offsets{}
		if d.Failure() == nil {
			stored, _ := d.Data().Checkpoint(scrubbedFile)
			maps.Copy(p.offsets[d], stored)
			p.resumed = p.resumed || len(stored) > 0
		}
	}
	return p
}

// advance records that a log is intact below an offset.
func (p *scrubProgress) advance(x *Replica, end model.Offset) {
	p.offsets[x.Dir][x.ID] = end
	if time.Since(p.savedAt) < scrubSaveInterval {
		return
	}
	p.savedAt = time.Now()
	for d, offsets := range p.offsets {
		if len(offsets) > 0 && d.Failure() == nil && !d.Data().RejectsAppends() {
			d.CheckError(d.Data().WriteCheckpoint(scrubbedFile, offsets))
		}
	}
}

// finish removes the files of a complete pass.
func (p *scrubProgress) finish() {
	for d := range p.offsets {
		path := filepath.Join(d.Data().Path(), scrubbedFile)
		if d.Failure() != nil {
			continue
		}
		if _, err := d.Data().FS().Stat(path); !errors.Is(err, fs.ErrNotExist) {
			d.CheckError(d.Data().FS().Remove(path))
		}
	}
}
