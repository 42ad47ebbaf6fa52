package consume

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// batchAt returns a batch of n records from an offset.
func batchAt(t testing.TB, base model.Offset, n int) []byte {
	b := record.NewBuilder(record.BuilderOptions{})
	for range n {
		if err := b.Add(record.Record{Value: []byte("v")}); err != nil {
			t.Fatal(err)
		}
	}
	_, batch, err := b.Build(nil)
	if err != nil {
		t.Fatal(err)
	}
	batch.SetBaseOffset(base)
	return batch
}

func acquiredRange(first, last int64, count int16) wire.ShareFetchResponseAcquiredRecords {
	return wire.ShareFetchResponseAcquiredRecords{FirstOffset: first, LastOffset: last, DeliveryCount: count}
}

// readAcquired reads a response in the smallest possible steps.
func readAcquired(p model.Partition, batches []byte, acquired []wire.ShareFetchResponseAcquiredRecords) (deliveries []Delivery, missing []pendingAck, err error) {
	for r := newAcquiredReader(p, batches, acquired); !r.done(); {
		d, m, e := r.read(1)
		deliveries, missing, err = append(deliveries, d...), append(missing, m...), errors.Join(err, e)
	}
	return deliveries, missing, err
}

// A small response can decompress to any size, so a Poll must decode only a part of it.
func TestSharePollDecodesAtMostMaxBytes(t *testing.T) {
	const batches, valueBytes, perPoll = 12, 10_000, 3
	data := &wire.ShareFetchResponsePartitionData{AcquiredRecords: []wire.ShareFetchResponseAcquiredRecords{acquiredRange(0, batches, 1)}}
	data.Records = compressedBatches(t, batches, valueBytes)
	c := NewShare(nil, ShareOptions{Group: "workers", Topics: []string{"jobs"}, Explicit: true, MaxBytes: perPoll * valueBytes})
	defer c.stop()
	s := &shareSession{consumer: c, lockDuration: time.Hour}
	c.bufferLocked(s, sharePartition{}, data)
	for next := model.Offset(0); next < batches; next += perPoll {
		got, _, err := c.takeDeliveries(t.Context(), batches, batches)
		if err != nil || len(got) != perPoll || got[0].Offset != next || len(c.mu.buffered) > 0 {
			t.Fatalf("from offset %d: %d records, %d more decoded, %v", next, len(got), len(c.mu.buffered), err)
		}
	}
	if s.held != batches || len(s.acks) != 1 || s.acks[0].first != batches || s.acks[0].how != gap {
		t.Errorf("%d locks are held, with the acknowledgements %+v", s.held, s.acks)
	}
}

func TestReadAcquired(t *testing.T) {
	low, high := batchAt(t, 0, 4), batchAt(t, 10, 3)
	corrupt := slices.Clone(high)
	corrupt[len(corrupt)-2] ^= 1
	acquired := []wire.ShareFetchResponseAcquiredRecords{acquiredRange(1, 1, 3), acquiredRange(3, 5, 2), acquiredRange(8, 10, 1), acquiredRange(12, 1<<40, 1)}
	for name, c := range map[string]struct {
		second []byte
		want   string
		err    error
	}{
		"holes are gaps":                {high, "1x3 3x2 10x1 12x1 4-5:0 8-9:0 13-1099511627776:0 ", nil},
		"a corrupt batch is released":   {corrupt, "1x3 3x2 4-5:2 8-10:2 12-1099511627776:2 ", record.ErrCorrupt},
		"a truncated batch is released": {high[:len(high)-1], "1x3 3x2 4-5:2 8-10:2 12-1099511627776:2 ", nil},
	} {
		deliveries, missing, err := readAcquired(model.Partition{Topic: "jobs"}, slices.Concat(low, c.second), acquired)
		got := ""
		for _, d := range deliveries {
			got += fmt.Sprintf("%dx%d ", d.Offset, d.Count)
		}
		for _, a := range missing {
			got += fmt.Sprintf("%d-%d:%d ", a.first, a.last, a.how)
		}
		if got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %s%v\nwant %s%v", name, got, err, c.want, c.err)
		}
	}
}

// Each acquired offset must be delivered or acknowledged exactly once. Otherwise it would hold up the start offset.
func FuzzReadAcquired(f *testing.F) {
	f.Add(slices.Concat(batchAt(f, 0, 4), batchAt(f, 10, 3)), uint8(1), uint8(4), uint8(2), uint8(9))
	f.Fuzz(func(t *testing.T, batches []byte, first, n, skip, m uint8) {
		a := acquiredRange(int64(first), int64(first)+int64(n), 1)
		b := acquiredRange(a.LastOffset+1+int64(skip), a.LastOffset+1+int64(skip)+int64(m), 1)
		deliveries, missing, _ := readAcquired(model.Partition{}, batches, []wire.ShareFetchResponseAcquiredRecords{a, b})
		covered := len(deliveries)
		for _, x := range missing {
			covered += int(x.last-x.first) + 1
		}
		if want := int(n) + int(m) + 2; covered != want {
			t.Errorf("%d offsets are covered, want %d", covered, want)
		}
	})
}
