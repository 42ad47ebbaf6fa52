package partition

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// appendInTransaction appends a transactional batch, as a broker does after a successful verification.
func appendInTransaction(t testing.TB, p *Partition, pr record.Producer, values ...string) Appended {
	t.Helper()
	g, err := p.VerifyTransaction(pr, false, now)
	if err != nil {
		t.Fatal(err)
	}
	a, err := p.AppendWith(transactionalBatch(t, pr, values...), AppendOptions{AcksAll: true, Guard: g}, now)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func transactionalBatch(t testing.TB, pr record.Producer, values ...string) record.Batch {
	t.Helper()
	return batch(t, record.BuilderOptions{Producer: &pr, Transactional: true}, values...)
}

func endTransaction(t testing.TB, p *Partition, m Marker) Appended {
	t.Helper()
	a, err := p.AppendMarker(m, now)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// read_committed fetches wait while a transaction is open, and are woken when its marker is committed.
func TestReadCommittedWaitsForOpenTransaction(t *testing.T) {
	p := open(t, vfs.NewMem(), topicConfig(t))
	stable := awaitData(t, p, 1, ReadCommitted)
	appendInTransaction(t, p, record.Producer{ID: 7}, "t")
	appendValues(t, p, "plain")
	flush(t, p)
	if stable.wasWoken() || state(t, p).LastStable != 0 || state(t, p).HighWatermark != 2 {
		t.Errorf("open transaction: %+v", state(t, p))
	}
	// This fetch needs more bytes than the marker has, so the transaction's records must count too.
	much := awaitData(t, p, 100, ReadCommitted)
	endTransaction(t, p, Marker{ProducerID: 7, Committed: true})
	if stable.wasWoken() || much.wasWoken() || state(t, p).LastStable != 0 || state(t, p).End != 3 {
		t.Errorf("the marker is not committed: %+v", state(t, p))
	}
	flush(t, p)
	if !stable.wasWoken() || !much.wasWoken() || state(t, p).LastStable != 3 {
		t.Errorf("ended: %+v", state(t, p))
	}
}

// A replay that skips a damaged commit marker takes the next abort marker for the end of the committed transaction. The
// records of the aborted one are gone, as after compaction, so the replay after the repair has no entry to put in its place.
func TestReplayAfterRepairForgetsGuessedAbort(t *testing.T) {
	p := open(t, vfs.NewMem(), topicConfig(t, "durability", "os", "cleanup.policy", "compact"))
	committed := keyedBatch(t, record.BuilderOptions{Producer: &record.Producer{ID: 1}, Transactional: true}, "a=1")
	g, err := p.VerifyTransaction(record.Producer{ID: 1}, false, now)
	if err == nil {
		_, err = p.AppendWith(committed, AppendOptions{Guard: g}, now)
	}
	endTransaction(t, p, Marker{ProducerID: 1, Committed: true})
	endTransaction(t, p, Marker{ProducerID: 1, ProducerEpoch: 1})
	if err = errors.Join(err, p.Log().AppendAborted(commitlog.AbortedTxn{ProducerID: 1, First: 0, Last: 2, LastStable: 3})); err != nil {
		t.Fatal(err)
	}
	p.mu.integrity.Repairing = true
	if _, _, _, mayCompact := p.cleanScope(0, commitlog.RecoveryPoint{}); mayCompact {
		t.Error("the cleaner may act on the guess")
	}
	repaired, err := p.Repaired(t.Context())
	if list, listErr := p.Aborted(0, 3); !repaired || len(list) > 0 || errors.Join(err, listErr) != nil {
		t.Errorf("repaired: %v, %v; aborted transactions: %v, %v", repaired, err, list, listErr)
	}
}

func TestAbortedTransactionsAreIndexed(t *testing.T) {
	p := open(t, vfs.NewMem(), topicConfig(t, "durability", "os"))
	appendInTransaction(t, p, record.Producer{ID: 1}, "a", "b")
	appendInTransaction(t, p, record.Producer{ID: 2}, "c")
	endTransaction(t, p, Marker{ProducerID: 1})
	appendInTransaction(t, p, record.Producer{ID: 2, Sequence: 1}, "d")
	endTransaction(t, p, Marker{ProducerID: 2, Committed: true})
	list, err := p.Aborted(0, 6)
	want := []commitlog.AbortedTxn{{ProducerID: 1, First: 0, Last: 3, LastStable: 2}}
	if diff := cmp.Diff(want, list); err != nil || diff != "" {
		t.Errorf("%v (-want +got)\n%s", err, diff)
	}
	if s := state(t, p); s.LastStable != 6 {
		t.Errorf("%+v", s)
	}
}

// The first write of a transaction needs verification by the coordinator, and a marker invalidates that
// verification.
func TestFirstTransactionalWriteNeedsVerification(t *testing.T) {
	p := open(t, vfs.NewMem(), topicConfig(t, "durability", "os"))
	pr := record.Producer{ID: 7}
	try := func(g producerstate.Guard) error {
		_, err := p.AppendWith(transactionalBatch(t, pr, "x"), AppendOptions{Guard: g}, now)
		return err
	}
	if err := try(producerstate.NoGuard); !errors.Is(err, producerstate.ErrInvalidTxnState) {
		t.Error(err)
	}
	g, err := p.VerifyTransaction(pr, false, now)
	if err != nil || g == producerstate.NoGuard {
		t.Fatal(g, err)
	}
	endTransaction(t, p, Marker{ProducerID: 7})
	if err := try(g); !errors.Is(err, producerstate.ErrInvalidTxnState) {
		t.Errorf("a late write: %v", err)
	}
	appendInTransaction(t, p, pr, "x")
	if g, err := p.VerifyTransaction(record.Producer{ID: 7, Sequence: 1}, false, now); err != nil || g != producerstate.NoGuard {
		t.Errorf("in a transaction: %v %v", g, err)
	}
	endTransaction(t, p, Marker{ProducerID: 7, ProducerEpoch: 1})
	if _, err := p.VerifyTransaction(pr, false, now); !errors.Is(err, producerstate.ErrInvalidEpoch) {
		t.Errorf("an old epoch: %v", err)
	}
	p.SetUnverified(true)
	pr.Epoch = 1
	if g, err := p.VerifyTransaction(pr, false, now); err != nil || g != producerstate.NoGuard {
		t.Errorf("verification is off: %v %v", g, err)
	}
	if err := try(producerstate.NoGuard); err != nil {
		t.Errorf("verification is off: %v", err)
	}
	p.Resign()
	if _, err := p.VerifyTransaction(pr, false, now); !errors.Is(err, ErrNotLeader) {
		t.Error(err)
	}
}

func TestInvalidMarkersAreRejected(t *testing.T) {
	p := open(t, vfs.NewMem(), topicConfig(t, "durability", "os"))
	f := func(m Marker, want error) {
		t.Helper()
		was := state(t, p).End
		if err := p.CheckMarker(m); !errors.Is(err, want) && want != ErrNotEnoughReplicas {
			t.Errorf("check: %v", err)
		}
		if _, err := p.AppendMarker(m, now); !errors.Is(err, want) || state(t, p).End != was+model.Offset(len("x")) == (want == nil) {
			t.Errorf("%v, end %d after %d", err, state(t, p).End, was)
		}
	}
	appendInTransaction(t, p, record.Producer{ID: 7, Epoch: 3}, "t")
	f(Marker{ProducerID: 7, ProducerEpoch: 2, CoordinatorEpoch: 5}, producerstate.ErrInvalidEpoch)
	f(Marker{ProducerID: 7, ProducerEpoch: 3, CoordinatorEpoch: 5, TransactionVersion: 2}, producerstate.ErrInvalidEpoch)
	f(Marker{ProducerID: 7, ProducerEpoch: 4, CoordinatorEpoch: 5, TransactionVersion: 2}, nil)
	f(Marker{ProducerID: 7, ProducerEpoch: 4, CoordinatorEpoch: 5, TransactionVersion: 2}, nil)
	f(Marker{ProducerID: 7, ProducerEpoch: 5, CoordinatorEpoch: 4, TransactionVersion: 2}, producerstate.ErrCoordinatorFenced)
	f(Marker{ProducerID: 99, CoordinatorEpoch: 1}, nil) // A marker of an unknown producer is accepted.
	p.Assign(isr.Assignment{Epoch: 2, Leader: 1, ISR: []model.NodeID{1, 2}, Replicas: []model.NodeID{1, 2}})
	p.Configure(topicConfig(t, "min.insync.replicas", "2"))
	p.Assign(isr.Assignment{Epoch: 3, Leader: 1, ISR: []model.NodeID{1}, Replicas: []model.NodeID{1, 2}})
	f(Marker{ProducerID: 99, CoordinatorEpoch: 1}, ErrNotEnoughReplicas)
}

// The oldest open transaction is reported, and the last stable offset is never below the log start offset.
func TestOldestOpenTransactionIsReported(t *testing.T) {
	p := open(t, vfs.NewMem(), topicConfig(t, "durability", "os"))
	if _, ok := p.mu.producers.OldestOpen(); ok || p.Stats().OldestTxn != 0 {
		t.Error("nothing is open")
	}
	appendInTransaction(t, p, record.Producer{ID: 7}, "t", "u")
	appendInTransaction(t, p, record.Producer{ID: 8}, "v")
	o, ok := p.mu.producers.OldestOpen()
	if want := (producerstate.OpenTxn{ProducerID: 7, First: 0, Since: now.UnixMilli()}); !ok || o != want || p.Stats().OldestTxn != now.UnixMilli() {
		t.Errorf("%+v %v", o, ok)
	}
	appendValues(t, p, "w")
	if _, err := p.DeleteRecords(2); err != nil || state(t, p).LastStable != 2 {
		t.Errorf("%v %+v", err, state(t, p))
	}
	endTransaction(t, p, Marker{ProducerID: 7})
	if o, _ := p.mu.producers.OldestOpen(); o.ProducerID != 8 || state(t, p).LastStable != 2 {
		t.Errorf("%+v %+v", o, state(t, p))
	}
}

func TestTransactionsSurviveRestart(t *testing.T) {
	mem := vfs.NewMem()
	p := open(t, mem, topicConfig(t, "durability", "os"))
	appendInTransaction(t, p, record.Producer{ID: 1}, "a")
	appendInTransaction(t, p, record.Producer{ID: 2}, "b")
	endTransaction(t, p, Marker{ProducerID: 2})
	if err := p.Roll(); err != nil { // Part of the transaction is now in a snapshot.
		t.Fatal(err)
	}
	appendInTransaction(t, p, record.Producer{ID: 1, Sequence: 1}, "c")
	p.Close()
	p = open(t, mem, topicConfig(t, "durability", "os"))
	if o, ok := p.mu.producers.OldestOpen(); !ok || o.ProducerID != 1 || o.First != 0 || state(t, p).LastStable != 0 {
		t.Errorf("%+v %+v", o, state(t, p))
	}
	endTransaction(t, p, Marker{ProducerID: 1, Committed: true})
	list, err := p.Aborted(0, 5)
	if err != nil || len(list) != 1 || list[0].ProducerID != 2 || state(t, p).LastStable != 5 {
		t.Errorf("%v %+v %+v", err, list, state(t, p))
	}
}

// A coordinator can append only in its own leader epoch, and replays uncommitted records too.
func TestCoordinatorAppendsOnlyInOwnEpoch(t *testing.T) {
	p := open(t, vfs.NewMem(), topicConfig(t, "cleanup.policy", "compact"))
	in := func(e model.Epoch, b record.Batch) error {
		_, err := p.AppendInEpoch(e, b, now)
		return err
	}
	plain := func() record.Batch { return batch(t, record.BuilderOptions{}, "v") }
	offsets := func(epoch int16) record.Batch {
		return transactionalBatch(t, record.Producer{ID: 7, Epoch: epoch, Sequence: record.NoSequence}, "o")
	}
	f := func(err, want error) {
		t.Helper()
		if !errors.Is(err, want) || (err == nil) != (want == nil) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	f(in(1, plain()), nil)
	f(in(0, plain()), ErrFencedEpoch)
	f(in(2, plain()), ErrUnknownEpoch)
	f(in(1, offsets(0)), producerstate.ErrInvalidTxnState)
	pr := record.Producer{ID: 7, Sequence: record.NoSequence}
	f(p.CheckCoordinatorBatch(pr), producerstate.ErrInvalidTxnState)
	g, err := p.VerifyTransaction(pr, false, now)
	f(err, nil)
	f(in(1, offsets(0)), producerstate.ErrInvalidTxnState)
	p.ConfirmTransaction(7, 0, g)
	f(p.CheckCoordinatorBatch(pr), nil)
	f(in(1, offsets(0)), nil)
	f(in(1, offsets(0)), nil)
	f(p.CheckCoordinatorBatch(pr), nil)
	f(in(1, record.EndTxnMarker(7, 1, 3, record.Commit, 0)), nil)
	f(p.CheckCoordinatorBatch(pr), producerstate.ErrInvalidEpoch)
	f(in(1, offsets(0)), producerstate.ErrInvalidEpoch)
	var bases []model.Offset
	until, err := p.Replay(func(b record.Batch) error {
		bases = append(bases, b.BaseOffset())
		return nil
	})
	if diff := cmp.Diff([]model.Offset{0, 1, 2, 3}, bases); err != nil || until != 4 || diff != "" || state(t, p).HighWatermark != 0 {
		t.Errorf("%v, end %d, batches at %v", err, until, bases)
	}
	stop := errors.New("stop")
	if _, err := p.Replay(func(record.Batch) error { return stop }); !errors.Is(err, stop) {
		t.Error(err)
	}
	p.Assign(soleLeader(5))
	f(in(1, plain()), ErrFencedEpoch)
	f(in(5, plain()), nil)
	p.Retire()
	f(in(5, plain()), ErrNotLeader)
}

// The hot path does not allocate more with a guard than without.
func BenchmarkTransactionalAppend(b *testing.B) {
	p := open(b, vfs.NewMem(), topicConfig(b, "durability", "os"))
	pr := record.Producer{ID: 7}
	appendInTransaction(b, p, pr, "x")
	x := transactionalBatch(b, pr, "x")
	b.ReportAllocs()
	for i := int32(1); b.Loop(); i++ {
		pr.Sequence = i
		x.SetBaseOffset(0)
		x[53], x[54], x[55], x[56] = byte(i>>24), byte(i>>16), byte(i>>8), byte(i)
		x.UpdateCRC()
		g, err := p.VerifyTransaction(pr, false, now)
		if err != nil {
			b.Fatal(err)
		}
		if _, err := p.AppendWith(x, AppendOptions{Guard: g}, now.Add(time.Duration(i))); err != nil {
			b.Fatal(err)
		}
	}
}
