package replicas

import (
	"context"
	"log/slog"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// logEventHandler returns the handler that logs a partition's commitlog events.
func (d *logDir) logEventHandler(p model.Partition) func(commitlog.Event) {
	return func(e commitlog.Event) {
		switch e.Kind {
		case commitlog.EventRolled:
			d.hasRolled.Store(true)
			d.trimmer.SegmentRolled(p)
			if m := d.owner.tiering; m != nil {
				m.Wake(p)
			}
		case commitlog.EventSuspect:
			d.owner.scrubber.Schedule(p)
		case commitlog.EventDeleted:
			d.retention.Deleted().Segments.Add(1)
			d.retention.Deleted().Bytes.Add(e.Bytes)
		}
		d.owner.opts.Log.Log(context.Background(), levelOf(e), string(e.Kind), attrsOf(p, e)...)
	}
}

func levelOf(e commitlog.Event) slog.Level {
	switch e.Kind {
	case commitlog.EventOffline, commitlog.EventSyncedDataLost:
		return slog.LevelError
	case commitlog.EventTornTail, commitlog.EventDropped, commitlog.EventIndexRebuilt, commitlog.EventFileRebuilt, commitlog.EventStartRaised:
		return slog.LevelWarn
	case commitlog.EventTruncated, commitlog.EventDeleted, commitlog.EventAsideExpired, commitlog.EventReplaying:
		if e.Err != nil {
			return slog.LevelWarn
		}
		return slog.LevelInfo
	}
	return slog.LevelDebug // The scrubber logs what it finds in a suspect segment.
}

func attrsOf(p model.Partition, e commitlog.Event) []any {
	attrs := []any{"topic", p.Topic, "partition", p.Index, "offset", e.Offset, "bytes", e.Bytes}
	if e.End > 0 {
		attrs = append(attrs, "end_offset", e.End)
	}
	if e.Reason != "" {
		attrs = append(attrs, "reason", string(e.Reason))
	}
	switch {
	case e.File != "" && e.Reason != "":
		attrs = append(attrs, "set_aside", filepath.Join(e.Dir, e.File))
	case e.File != "":
		attrs = append(attrs, "file", filepath.Join(e.Dir, e.File))
	}
	if e.Err != nil {
		attrs = append(attrs, "err", e.Err)
	}
	return attrs
}
