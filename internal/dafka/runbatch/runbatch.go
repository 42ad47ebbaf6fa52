// Package runbatch stores Dafka records in Kafka's record batches, for stores and bridges alike. It must not depend on logs or
// sockets.
package runbatch

import (
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/record"
)

const (
	// MaxBytes and maxRecords limit the size of a batch, because fetching one record reads its whole batch. A single record larger
	// than MaxBytes gets a batch of its own.
	MaxBytes   = 128 << 10
	maxRecords = 1 << 14
	// epochHeader is the header of a batch's first record that has the epoch of all its records.
	epochHeader = "dafka.epoch"
)

// Length returns how many of contents go into the next batch.
func Length(contents [][]byte) int {
	size := 0
	for i, c := range contents {
		if size += len(c); i > 0 && (size > MaxBytes || i == maxRecords) {
			return i
		}
	}
	return len(contents)
}

// Append appends a batch to buf, and also returns the batch alone. The builder must be empty, and sets the batch's header.
func Append(buf []byte, b *record.Builder, timestamp int64, e rfc46.Epoch, contents [][]byte) ([]byte, record.Batch, error) {
	var headers []record.Header
	if e.ID != 0 {
		headers = []record.Header{{Key: epochHeader, Value: e.Append(nil)}}
	}
	for _, c := range contents {
		if c == nil {
			c = []byte{} // A null value would be a tombstone.
		}
		if err := b.Add(record.Record{Timestamp: timestamp, Value: c, Headers: headers}); err != nil {
			return buf, nil, err
		}
		headers = nil
	}
	return b.Build(buf)
}

// EpochOf returns the epoch of a batch's records, or the zero Epoch.
func EpochOf(b record.Batch) rfc46.Epoch {
	for r, err := range b.Records(0) {
		if err == nil && len(r.Headers) == 1 && r.Headers[0].Key == epochHeader {
			return rfc46.ParseEpoch(r.Headers[0].Value, uint64(r.Offset))
		}
		break
	}
	return rfc46.Epoch{}
}
