package consume

import (
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// With read_committed, only the records of the listed aborted transactions are dropped, from each first offset to
// its marker. The same producer's other records and those of other producers are kept. The position ends after the
// last batch.
func TestAbortedRecordsAreSkipped(t *testing.T) {
	batch := func(base model.Offset, producer model.ProducerID, transactional bool, count int) record.Batch {
		o := record.BuilderOptions{BaseOffset: base, Transactional: transactional}
		if producer >= 0 {
			o.Producer = &record.Producer{ID: producer}
		}
		b := record.NewBuilder(o)
		for range count {
			if err := b.Add(record.Record{Value: []byte("v")}); err != nil {
				t.Fatal(err)
			}
		}
		_, out, err := b.Build(nil)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	marker := func(base model.Offset, producer model.ProducerID, c record.ControlType) record.Batch {
		b := record.EndTxnMarker(producer, 0, 0, c, 0)
		b.SetBaseOffset(base)
		return b
	}
	var all []byte
	for _, b := range []record.Batch{
		batch(0, 1, true, 1), marker(1, 1, record.Commit),
		batch(2, 1, true, 2), batch(4, -1, false, 1), batch(5, 2, true, 1), batch(6, 3, true, 1), marker(7, 1, record.Abort),
		batch(8, 1, true, 1), marker(9, 1, record.Commit), batch(10, 2, true, 1), marker(11, 2, record.Abort),
		batch(12, 1, true, 1), marker(13, 1, record.Abort), marker(14, 3, record.Commit), batch(15, 2, false, 1), marker(16, 3, record.Abort),
	} {
		all = append(all, b...)
	}
	f := func(from model.Offset, limit int, want ...model.Offset) {
		t.Helper()
		p := newPartition(model.Partition{Topic: "t"}, model.TopicID{}, Earliest)
		p.seek(from, model.NoEpoch)
		k := &chunk{partition: p, rest: all, aborted: newAbortedTxns([]wire.FetchResponseAbortedTransaction{
			{ProducerID: 2, FirstOffset: 5}, {ProducerID: 1, FirstOffset: 2}, {ProducerID: 1, FirstOffset: 12}, // The list is unsorted.
		})}
		var seen []model.Offset
		for empty := false; !empty; {
			records, done, err := k.read(nil, limit, new(1))
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range records {
				seen = append(seen, r.Offset)
			}
			empty = done
		}
		if !slices.Equal(seen, want) || p.position != 17 {
			t.Errorf("from %d: %v, want %v; the next is %d", from, seen, want, p.position)
		}
	}
	f(0, 100, 0, 4, 6, 8, 15)
	f(0, 1, 0, 4, 6, 8, 15)
	f(3, 100, 4, 6, 8, 15)
}
