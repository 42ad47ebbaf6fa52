package commitlog

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Scan calls the callback with every batch from the one that holds offset `from` up to the current log end offset, after
// verifying it as [Log.ReadVerified] does. The batch is valid only during the call. An error from the callback ends the
// scan and is returned unchanged.
func (l *Log) Scan(from model.Offset, each func(record.Batch) error) error {
	return l.ScanBelow(from, l.End(), each)
}

// ScanBelow is [Log.Scan] for the batches below end.
func (l *Log) ScanBelow(from, end model.Offset, each func(record.Batch) error) error {
	return l.scan(&from, end, l.readBlock, each)
}

// ScanScheduled is [Log.ScanBelow] for a reader of much data, which must hold no lock. It reads from the disk in a class.
func (l *Log) ScanScheduled(ctx context.Context, class iosched.Class, from, end model.Offset, each func(record.Batch) error) error {
	return l.scan(&from, end, func(from, end model.Offset) (View, error) { return l.ReadScheduled(ctx, class, from, end, copyBlock) }, each)
}

func (l *Log) readBlock(from, end model.Offset) (View, error) {
	return l.ReadVerified(from, end, copyBlock, true)
}

// Replay is like [Log.ScanBelow], but calls skipped in place of each range of damaged records.
func (l *Log) Replay(ctx context.Context, from, to model.Offset, skipped func(), each func(record.Batch) error) error {
	for scrubbedAt := model.NoOffset; ; {
		err := l.scan(&from, to, l.readBlock, each)
		if !errors.Is(err, ErrDamaged) {
			return err
		}
		if damage, ok := errors.AsType[*damageAfterGap](err); ok && damage.from > from {
			from = damage.from
			continue
		}
		if end, ok := l.damagedEnd(from); ok {
			from = end
			skipped()
			continue
		}
		if scrubbedAt == from {
			return err
		}
		// Find out how far the damage reaches.
		if scrubbedAt, err = from, NewScrubber(l).Scrub(ctx, ScrubOptions{SuspectOnly: true}); err != nil {
			return err
		}
	}
}

// ReportReplay raises [EventReplaying].
func (l *Log) ReportReplay(at, end model.Offset) {
	l.event(Event{Kind: EventReplaying, Offset: at, End: end, Bytes: l.BytesFrom(at)})
}

// scan is ScanBelow, but also advances *from past the batches that it has passed to the callback.
func (l *Log) scan(from *model.Offset, end model.Offset, read func(from, end model.Offset) (View, error), each func(record.Batch) error) error {
	if *from >= end {
		return nil // Most logs have nothing to replay when they open, and need no buffer.
	}
	buf := *copyBuffers.Get().(*[]byte)
	defer func() { copyBuffers.Put(&buf) }()
	for *from < end {
		v, err := read(*from, end)
		if err != nil {
			return err
		}
		if v.Size() == 0 {
			return nil
		}
		b, err := v.Bytes(buf)
		v.Close()
		if err != nil {
			return l.wrap("scan", err)
		}
		if err := eachBatch(b, each); err != nil {
			return err
		}
		*from = v.End()
	}
	return nil
}

func eachBatch(b []byte, each func(record.Batch) error) error {
	for len(b) > 0 {
		batch, rest, err := record.Next(b)
		if err != nil {
			return err
		}
		if err := each(batch); err != nil {
			return err
		}
		b = rest
	}
	return nil
}
