package consume

import (
	"testing"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// compressedBatches returns n batches from offset 0, each with one value of zeros.
func compressedBatches(t *testing.T, n model.Offset, valueBytes int) (batches []byte) {
	for offset := range n {
		b := record.NewBuilder(record.BuilderOptions{Codec: record.Gzip})
		if err := b.Add(record.Record{Value: make([]byte, valueBytes)}); err != nil {
			t.Fatal(err)
		}
		_, batch, err := b.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		batch.SetBaseOffset(offset)
		batches = append(batches, batch...)
	}
	return batches
}

func TestChunkDecompressesWithinItsBudget(t *testing.T) {
	const valueBytes = 10_000
	k := &chunk{partition: &partition{stopOffset: model.NoOffset}, rest: compressedBatches(t, 8, valueBytes)}
	for poll, want := range []int{3, 3, 2} {
		records, empty, err := k.read(nil, 500, new(3*valueBytes))
		if err != nil || len(records) != want || records[0].Offset != model.Offset(3*poll) || empty != (poll == 2) {
			t.Fatalf("poll %d: %d records, want %d; empty: %t; %v", poll, len(records), want, empty, err)
		}
	}
}
