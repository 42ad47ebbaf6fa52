package interbroker

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/private"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// loan is a node's view of the cluster, as a [Borrower] gets it.
//
// Its encoding is the controller's id (int32) and the image's end offset (int64). If the image is newer than the
// borrower's, the records of its snapshot follow, each after its size (int32). For [private.Placement] the lender sends
// only some of them, and the borrower keeps the others from the image that it has.
type loan struct {
	image      *metadata.Image
	controller model.NodeID
	askedAt    time.Time // By the borrower's clock.
}

const loanHeaderBytes = 4 + 8

var errTruncatedLoan = errors.New("interbroker: the borrowed image is truncated")

// encode returns the response to a borrower whose image ends at known.
func (l *loan) encode(message private.Message, known model.Offset) (out []byte, err error) {
	out = wire.AppendInt64(wire.AppendInt32(nil, int32(l.controller)), int64(l.image.End()))
	if l.image.End() <= known {
		return out, nil
	}
	for _, r := range l.image.SnapshotWithoutHistory() {
		if !isLent(message, r) {
			continue
		}
		frame, start := wire.BeginFrame(out)
		if frame, err = wire.AppendMetadataRecord(frame, r.Message, r.Version); err != nil {
			return nil, err
		}
		out = wire.EndFrame(frame, start)
	}
	return out, nil
}

// decodeLoan reads what encode wrote. The result has the known image, unless the lender's is newer.
func decodeLoan(message private.Message, b []byte, known *metadata.Image) (l *loan, err error) {
	if len(b) < loanHeaderBytes {
		return nil, errTruncatedLoan
	}
	l = &loan{image: known, controller: model.NodeID(binary.BigEndian.Uint32(b))}
	end := model.Offset(binary.BigEndian.Uint64(b[4:]))
	if end <= known.End() {
		return l, nil
	}
	var records []metadata.Record
	for b = b[loanHeaderBytes:]; len(b) > 0; {
		if len(b) < wire.FrameSizeBytes || int64(binary.BigEndian.Uint32(b)) > int64(len(b)-wire.FrameSizeBytes) {
			return nil, errTruncatedLoan
		}
		next := wire.FrameSizeBytes + int(binary.BigEndian.Uint32(b))
		m, version, err := wire.ReadMetadataRecord(b[wire.FrameSizeBytes:next])
		if err != nil {
			return nil, err
		}
		records, b = append(records, metadata.Record{Message: m, Version: version}), b[next:]
	}
	if message == private.Placement {
		records = slices.DeleteFunc(records, func(r metadata.Record) bool { return !isLent(message, r) })
		records = append(records, slices.DeleteFunc(known.SnapshotWithoutHistory(), func(r metadata.Record) bool { return isLent(message, r) })...)
	}
	if l.image, err = metadata.FromSnapshot(end, records); err != nil {
		return nil, err
	}
	return l, nil
}

// isLent reports whether the response to a message includes a record.
func isLent(message private.Message, r metadata.Record) bool {
	switch m := r.Message.(type) {
	case *wire.FeatureLevelRecord, *wire.RegisterBrokerRecord, *wire.RegisterControllerRecord, *wire.TopicRecord, *wire.PartitionRecord:
		return true
	case *wire.ConfigRecord:
		return message == private.Image || metadata.ResourceType(m.ResourceType) == metadata.ResourceTopic
	}
	return message == private.Image
}
