package dafka

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// The epochs A and B are branches of the partition P from sequence 2 on. The records of Q have no epoch.
var (
	partitionP = rfc46.Partition{Subject: "t", Address: "P"}
	partitionQ = rfc46.Partition{Subject: "t", Address: "Q"}
	epochA     = rfc46.Epoch{ID: rfc46.ProducerEpochID(0, time.Time{}, "a")}
	epochB     = rfc46.Epoch{ID: rfc46.ProducerEpochID(epochA.ID, time.Time{}, "b"), Base: 2, Parent: epochA.ID}
)

func stretch(e rfc46.Epoch, to uint64) rfc46.Stretch {
	return rfc46.Stretch{Epoch: e.ID, From: e.Base, To: to, IsLeaf: true}
}

func positionAt(next uint64, history ...rfc46.Stretch) position {
	return position{next: next, history: history}
}

func deliveries(of rfc46.Partition, e rfc46.Epoch, first, end uint64) (all []rfc46.Delivery) {
	for sequence := first; sequence < end; sequence++ {
		all = append(all, rfc46.Delivery{Partition: of, Sequence: sequence, Epoch: e})
	}
	return all
}

func expectPositions(t *testing.T, what string, got, want positions) {
	t.Helper()
	if !cmp.Equal(got, want, cmp.Comparer(position.equal)) {
		t.Errorf("%s: %v, want %v", what, got, want)
	}
}

// newTestConsumer returns a consumer that meets no node. It has a positions file if one is named.
func newTestConsumer(t *testing.T, file string, o ConsumerOptions) (*Consumer, error) {
	o.Config = configWithoutTower()
	o.Config.Consumer.Positions = file
	c, err := NewConsumer(o)
	if err == nil {
		t.Cleanup(func() { _ = c.Close(t.Context()) })
	}
	return c, err
}

func TestStoredPositionHasOnlyProcessedRecords(t *testing.T) {
	file := filepath.Join(t.TempDir(), "positions")
	c, err := newTestConsumer(t, file, ConsumerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	all := append(deliveries(partitionP, epochA, 1, 5), deliveries(partitionP, epochB, 2, 3)...)
	all = append(append(all, deliveries(partitionQ, rfc46.Epoch{}, 7, 9)...), deliveries(partitionP, epochB, 3, 4)...)
	c.deliver(newBatch(all))
	for _, step := range []struct {
		records           int
		stored, delivered positions
	}{
		{2, positions{partitionP: positionAt(1, stretch(epochA, 1))}, positions{partitionP: positionAt(3, stretch(epochA, 3))}},
		{
			4,
			positions{partitionP: positionAt(3, stretch(epochA, 3)), partitionQ: positionAt(7)},
			positions{partitionP: positionAt(3, stretch(epochA, 5), stretch(epochB, 3)), partitionQ: positionAt(8)},
		},
		{
			0,
			positions{partitionP: positionAt(3, stretch(epochA, 5), stretch(epochB, 3)), partitionQ: positionAt(8)},
			positions{partitionP: positionAt(4, stretch(epochA, 5), stretch(epochB, 4)), partitionQ: positionAt(9)},
		},
	} {
		_, err := c.ReceiveMost(t.Context(), step.records)
		errSave := c.savePositions(t.Context())
		stored, errLoad := positionsFile(file).load(t.Context())
		delivered, errDecode := decodeProgress(c.Checkpoint())
		if err := errors.Join(err, errSave, errLoad, errDecode); err != nil {
			t.Fatal(err)
		}
		expectPositions(t, "stored", stored.positions, step.stored)
		expectPositions(t, "checkpoint", delivered.positions, step.delivered)
	}
}

func TestStoredGapsHaveTheLateRecordsThatAreNotProcessed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "positions")
	c, err := newTestConsumer(t, file, ConsumerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	gap := func(from, to uint64) rfc46.Gap { return rfc46.Gap{Range: rfc46.Range{From: from, To: to}} }
	c.deliver(newBatch([]rfc46.Delivery{
		{Partition: partitionQ, Sequence: 9, Gaps: &rfc46.Gaps{gap(2, 9)}},
		{Partition: partitionQ, Sequence: 2},
		{Partition: partitionQ, Sequence: 5},
		{Partition: partitionQ, Sequence: 6},
	}))
	for i, want := range []position{{next: 9, gaps: rfc46.Gaps{gap(2, 9)}}, {next: 10, gaps: rfc46.Gaps{gap(2, 9)}}, {next: 10, gaps: rfc46.Gaps{gap(3, 5), gap(6, 9)}}} {
		_, err := c.ReceiveMost(t.Context(), i+1)
		errSave := c.savePositions(t.Context())
		stored, errLoad := positionsFile(file).load(t.Context())
		if err := errors.Join(err, errSave, errLoad); err != nil {
			t.Fatal(err)
		}
		expectPositions(t, "stored", stored.positions, positions{partitionQ: want})
	}
}

func TestCheckpointIgnoresRecordsThatOnlyTheStateMachineHas(t *testing.T) {
	since := time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)
	checkpoint := progress{positions{partitionP: positionAt(3, stretch(epochA, 3))}, map[string]time.Time{"t": since}}.encode()
	c, err := newTestConsumer(t, "", ConsumerOptions{Checkpoint: checkpoint, Positions: map[Partition]uint64{{"t", "P"}: 9}})
	if err == nil {
		err = c.Subscribe("t")
	}
	if err != nil {
		t.Fatal(err)
	}
	c.mu.Lock()
	c.machine.Handle(time.Now(), &rfc46.Message{Kind: rfc46.Record, Subject: []byte("t"), Address: []byte("P"), Sequence: 3, Epoch: epochA}, nil, "P")
	b, _ := c.applyEffectsLocked()
	c.mu.Unlock()
	if got := c.Checkpoint(); len(b.records) != 1 || string(got) != string(checkpoint) {
		t.Errorf("with %d records on their way: %s, want %s", len(b.records), got, checkpoint)
	}
}

func TestMalformedEpochsAreAnError(t *testing.T) {
	file, text := filepath.Join(t.TempDir(), "positions"), []byte(`[{"topic":"t","producer":"P","next":1,"epochs":"AAAA"}]`)
	if err := os.WriteFile(file, text, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := newTestConsumer(t, file, ConsumerOptions{}); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), file) {
		t.Errorf("in a file: %v", err)
	}
	if _, err := newTestConsumer(t, "", ConsumerOptions{Checkpoint: text}); !errors.Is(err, ErrConfig) {
		t.Errorf("in a checkpoint: %v", err)
	}
}

func TestCheckpointEncodesAnyTime(t *testing.T) {
	done := progress{positions{partitionP: positionAt(1)}, map[string]time.Time{"t": time.Unix(1<<40, 0), "u": time.Unix(-1<<40, 0)}}
	if kept, err := decodeProgress(done.encode()); err != nil || len(kept.since) != 2 {
		t.Errorf("%v: %v", kept, err)
	}
}

func TestNextAllocatesNothing(t *testing.T) {
	const runs = 1000
	if b := newBatch(deliveries(partitionQ, rfc46.Epoch{}, 0, 2)); b.epochs != nil {
		t.Error("records without epochs got a list of them")
	}
	c, err := newTestConsumer(t, filepath.Join(t.TempDir(), "positions"), ConsumerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	c.deliver(newBatch(deliveries(partitionP, epochA, 0, runs+1)))
	if n := testing.AllocsPerRun(runs, func() { _, err = c.Next(t.Context()) }); n != 0 || err != nil {
		t.Errorf("%v allocations per record: %v", n, err)
	}
}
