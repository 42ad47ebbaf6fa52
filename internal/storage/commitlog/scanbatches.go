package commitlog

import (
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Scan calls each with every batch from the one that holds offset `from` up to the current log end offset. The
// batch is valid only during the call. An error from each ends the scan and is returned unchanged.
func (l *Log) Scan(from model.Offset, each func(record.Batch) error) error {
	return l.scan(from, l.End(), l.Read, each)
}

// ScanBelow is [Log.Scan] for the batches below end.
func (l *Log) ScanBelow(from, end model.Offset, each func(record.Batch) error) error {
	return l.scan(from, end, l.Read, each)
}

// ScanChecked is [Log.Scan] with the verification of [Log.ReadChecked].
func (l *Log) ScanChecked(from model.Offset, each func(record.Batch) error) error {
	return l.scan(from, l.End(), l.ReadChecked, each)
}

func (l *Log) scan(from, end model.Offset, read func(from, limit model.Offset, maxBytes int, minOneBatch bool) (View, error), each func(record.Batch) error) error {
	buf := *copyBuffers.Get().(*[]byte)
	defer func() { copyBuffers.Put(&buf) }()
	for from < end {
		v, err := read(from, end, copyBlock, true)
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
		from = v.End()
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
