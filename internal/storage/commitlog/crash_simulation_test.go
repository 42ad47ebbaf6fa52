package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

var crashSeeds = flag.Int("crash.seeds", 3000, "number of seeds for TestCrashSimulation, multiplied by $BARNABAS_WORLDS")

var errCrash = errors.New("crashed")

// modelBatch is one batch as it was appended.
type modelBatch struct {
	b     []byte
	abort bool // An abort marker: has an entry in the transaction index.
}

func (m modelBatch) first() model.Offset { return record.Batch(m.b).BaseOffset() }
func (m modelBatch) end() model.Offset   { return record.Batch(m.b).End() }

// crashSim is a log on a disk that will crash, and a model of its expected contents.
type crashSim struct {
	t     *testing.T
	rng   *rand.Rand
	trace bool
	mem   *vfs.Mem
	l     *Log
	opts  Options

	// crashAt is the number of durable operations until the crash, and clone is the disk after it.
	crashAt int
	clone   *vfs.Mem
	full    bool // Writes occasionally fail with ENOSPC.

	batches []modelBatch
	start   model.Offset
	synced  model.Offset
	end     model.Offset
	epoch   model.Epoch
	now     int64

	recoveryPoint RecoveryPoint // The recovery point that the caller stored.
	storedStart   model.Offset  // The log start offset that the caller stored.
	snapshotLost  bool          // A producer snapshot was lost.
	// pending is what a crashed operation may have done to the log end offset or log start offset.
	pending struct {
		truncate model.Offset // The offset of a truncation in progress, or -1.
		restart  model.Offset // The offset of a restart in progress, or -1.
		start    model.Offset // If retention was interrupted, the highest possible log start offset.
	}
}

func (w *crashSim) logf(format string, args ...any) {
	if w.trace {
		w.t.Logf(format, args...)
	}
}

func (w *crashSim) fatalf(format string, args ...any) {
	w.t.Helper()
	w.t.Fatalf("%s (end %d synced %d start %d recovery point %+v pending %+v)", fmt.Sprintf(format, args...), w.end, w.synced, w.start, w.recoveryPoint, w.pending)
}

// hook crashes the disk at one of its durable operations.
func (w *crashSim) hook(o vfs.Op) error {
	if w.clone != nil {
		return errCrash
	}
	if w.full && o.Kind == vfs.OpWrite && w.rng.IntN(4) == 0 {
		return vfs.ShortWrite{N: w.rng.IntN(800), Err: syscall.ENOSPC}
	}
	if !o.Durable() {
		return nil
	}
	w.crashAt--
	if w.crashAt > 0 {
		return nil
	}
	w.logf("crash before %s %s", o.Kind, o.Path)
	w.clone = w.mem.CrashClone(w.rng)
	return errCrash
}

func (w *crashSim) open() {
	w.opts = Options{
		SegmentBytes: 2000, IndexInterval: 200, SegmentAge: 50 * time.Millisecond,
		RecoveryPoint: w.recoveryPoint, Snapshot: w.snapshot,
	}
	if w.trace {
		w.opts.Events = func(e Event) { w.t.Logf("event %+v", e) }
	}
	l, err := Open(vfs.NewFaulty(w.mem, w.hook), "/d", w.opts)
	if w.clone != nil {
		return // Crashed again during recovery.
	}
	if err != nil {
		w.fatalf("open: %v", err)
	}
	w.l = l
}

// snapshot simulates the producer state. It holds the offset and a checksum of all batches below it, and is empty
// while no batch has a producer.
func (w *crashSim) snapshot() Snapshot { return frozen(string(w.snapshotAt(w.l.End()))) }

func (w *crashSim) snapshotAt(at model.Offset) []byte {
	sum, producers := uint32(0), false
	for _, m := range w.batches {
		if m.end() > at {
			break
		}
		sum = crc32.Update(sum, castagnoli, m.b)
		producers = producers || isProducer(m)
	}
	if !producers {
		return nil
	}
	b := binary.BigEndian.AppendUint64(nil, uint64(at))
	b = binary.BigEndian.AppendUint32(b, sum)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

func isProducer(m modelBatch) bool { return m.abort || record.Batch(m.b).Count() == 7 }

// step does one operation.
func (w *crashSim) step() {
	switch w.rng.IntN(30) {
	case 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11:
		w.append()
	case 12, 13, 14:
		w.appendAt()
	case 15, 16, 17:
		w.logf("sync to %d", w.end)
		if err := w.l.Sync(); w.succeeded(err, "sync") {
			w.synced = w.l.SyncedEnd()
			if w.synced != w.end {
				w.fatalf("synced end %d after sync", w.synced)
			}
		}
	case 18:
		w.splitSync()
	case 19, 20:
		w.checkpoint()
	case 21:
		w.truncate()
	case 22:
		w.setStart()
	case 23, 24:
		w.retain()
	case 25:
		w.logf("roll")
		w.succeeded(w.l.Roll(), "roll")
	case 26:
		w.logf("epoch %d at %d", w.epoch+1, w.end)
		w.epoch++
		w.succeeded(w.l.AssignEpoch(w.epoch, w.end), "epoch")
	case 27:
		w.l.Idle()
		w.succeeded(w.l.WriteSnapshots(), "write snapshots")
	case 28:
		w.logf("close and open")
		if w.succeeded(w.l.Close(), "close") {
			w.reopen()
		}
	case 29:
		if w.rng.IntN(4) == 0 {
			w.restart()
		}
	}
}

// succeeded reports whether an operation succeeded. Any error must come from the crash.
func (w *crashSim) succeeded(err error, what string) bool {
	w.t.Helper()
	if w.clone != nil {
		return false
	}
	if err != nil {
		w.fatalf("%s: %v", what, err)
	}
	return true
}

func (w *crashSim) batch() (b record.Batch, abort bool) {
	w.now += w.rng.Int64N(20) - 3
	n := 1 + w.rng.IntN(4)
	size := w.rng.IntN(300)
	if w.rng.IntN(3) == 0 {
		size = 100 // Equal sizes, so that a stale batch may follow a new one.
	}
	switch w.rng.IntN(12) {
	case 0:
		n = 7
	case 1:
		n, abort = 1, true
	}
	return makeBatch(n, size, w.now, byte(w.rng.IntN(256))), abort
}

func (w *crashSim) append() {
	var b []byte
	var appended []modelBatch
	for range 1 + w.rng.IntN(3) {
		one, abort := w.batch()
		appended = append(appended, modelBatch{one, abort && w.end > 0})
		b = append(b, one...)
	}
	before := w.end
	if w.rng.IntN(10) == 0 {
		w.full = true
	}
	base, end, err := w.l.Append(b, w.epoch, time.UnixMilli(w.now))
	w.full = false
	w.logf("append %d bytes at %d: end %d, %v", len(b), before, end, err)
	if w.clone == nil && errors.Is(err, syscall.ENOSPC) {
		if w.l.End() != before {
			w.fatalf("end %d after a full disk", w.l.End())
		}
		return
	}
	// The batches may be on disk even if the crash came in between.
	w.addToModel(b, appended, before)
	if !w.succeeded(err, "append") {
		return
	}
	if base != before || end != w.end {
		w.fatalf("append gave [%d,%d)", base, end)
	}
	w.aborts(appended)
}

func (w *crashSim) addToModel(b []byte, appended []modelBatch, base model.Offset) {
	for i := range appended {
		batch, rest, err := record.Next(b)
		if err != nil {
			w.fatalf("%v", err)
		}
		if batch.BaseOffset() != base {
			return // The batch was rejected before it got an offset.
		}
		appended[i].b = slices.Clone(batch)
		base, b = batch.End(), rest
	}
	w.batches = append(w.batches, appended...)
	w.end = base
}

func (w *crashSim) aborts(appended []modelBatch) {
	for _, m := range appended {
		if m.abort && w.clone == nil {
			w.succeeded(w.l.AppendAborted(abortOf(m)), "aborted")
		}
	}
}

func abortOf(m modelBatch) AbortedTxn {
	last := m.end() - 1
	return AbortedTxn{ProducerID: 5, First: max(0, last-3), Last: last, LastStable: last}
}

func (w *crashSim) appendAt() {
	b, abort := w.batch()
	abort = abort && w.end > 0
	base := w.end
	if w.rng.IntN(3) == 0 {
		base += model.Offset(w.rng.IntN(5))
	}
	b.SetBaseOffset(base)
	if w.rng.IntN(10) == 0 {
		w.epoch++
	}
	b.SetLeaderEpoch(w.epoch)
	w.batches = append(w.batches, modelBatch{slices.Clone(b), abort})
	w.end = b.End()
	w.logf("append at %d", base)
	if end, err := w.l.AppendAt(b); w.succeeded(err, "append at") {
		if end != w.end {
			w.fatalf("append at: end %d", end)
		}
		w.aborts(w.batches[len(w.batches)-1:])
	}
}

// splitSync runs another operation between BeginSync and FinishSync.
func (w *crashSim) splitSync() {
	s, err := w.l.BeginSync()
	if !w.succeeded(err, "begin sync") {
		return
	}
	w.logf("begin sync to %d", s.End())
	w.step()
	if w.clone != nil {
		return
	}
	// The step, which may have reopened the log, may have invalidated the sync.
	ferr := s.Flush()
	if w.clone == nil && ferr == nil && s.log == w.l {
		w.succeeded(w.l.FinishSync(s, nil), "finish sync")
		w.synced = max(w.synced, w.l.SyncedEnd())
	}
	w.logf("finish sync: %d", w.synced)
}

func (w *crashSim) checkpoint() {
	m, err := w.l.BeginRecoveryPoint(w.snapshot())
	if !w.succeeded(err, "begin recovery point") {
		return
	}
	end := w.end
	w.logf("begin recovery point at %d", end)
	l := w.l
	switch w.rng.IntN(6) {
	case 0, 1:
		w.append()
	case 2:
		w.truncate()
		end = min(end, w.end)
	}
	if w.clone != nil {
		return
	}
	rp, err := w.finishRecoveryPoint(m)
	if !w.succeeded(err, "recovery point") || l != w.l {
		return
	}
	w.synced = max(w.synced, w.l.SyncedEnd())
	if m.recoveryPoint.Generation == l.mu.generation && w.synced < end {
		w.fatalf("recovery point at %d, synced %d", end, w.synced)
	}
	if w.rng.IntN(5) > 0 {
		w.recoveryPoint = rp
		w.l.RecoveryPointStored(rp)
		w.storedStart = max(w.storedStart, min(rp.Start, w.start))
	}
	w.logf("recovery point %+v, stored %+v", rp, w.recoveryPoint)
	if w.rng.IntN(4) == 0 {
		w.logf("roll at the recovery point")
		w.succeeded(w.l.Roll(), "roll")
	}
}

// finishRecoveryPoint finishes a recovery point alone or through FinishAll, during which the log may grow.
func (w *crashSim) finishRecoveryPoint(m *PendingRecoveryPoint) (RecoveryPoint, error) {
	if w.rng.IntN(2) == 0 {
		return m.Finish()
	}
	points, errs := FinishAll([]*PendingRecoveryPoint{m}, &device.Pacer{}, func() error {
		if w.rng.IntN(3) == 0 && w.clone == nil {
			w.appendAt()
		}
		if w.rng.IntN(6) == 0 && w.clone == nil {
			w.truncate()
		}
		return w.l.fs.SyncFS(w.l.dir)
	})
	return points[0], errs[0]
}

func (w *crashSim) truncate() {
	if w.end == w.start {
		return
	}
	to := w.end - model.Offset(w.rng.Int64N(min(40, int64(w.end-w.start))+1))
	w.logf("truncate %d", to)
	w.pending.truncate = to
	if !w.succeeded(w.l.Truncate(to, ReasonElection), "truncate") {
		return
	}
	w.pending.truncate = -1
	for len(w.batches) > 0 && w.batches[len(w.batches)-1].end() > to {
		w.batches = w.batches[:len(w.batches)-1]
	}
	end := w.l.End()
	if to < w.end && end > to || len(w.batches) > 0 && end < w.batches[len(w.batches)-1].end() {
		w.fatalf("truncate to %d: end %d", to, end)
	}
	w.end, w.start = end, w.l.Start()
	w.storedStart = min(w.storedStart, w.start)
	w.synced = w.l.SyncedEnd()
	if to < w.end && w.synced != w.end {
		w.fatalf("truncate: synced %d", w.synced)
	}
}

func (w *crashSim) restart() {
	o := w.end + model.Offset(w.rng.IntN(200)-100)
	o = max(o, 0)
	w.logf("restart at %d", o)
	w.pending.restart = o
	if !w.succeeded(w.l.TruncateFullyAndStartAt(o, ReasonElection), "restart") {
		return
	}
	w.pending.restart = -1
	w.batches = nil
	w.start, w.end, w.synced = o, o, o
	w.storedStart = o
}

func (w *crashSim) setStart() {
	if w.end == w.start {
		return
	}
	o := w.start + model.Offset(w.rng.Int64N(int64(w.end-w.start)/4+1))
	w.logf("start %d", o)
	w.start = max(w.start, o)
	w.succeeded(w.l.SetStart(o), "set start")
}

func (w *crashSim) retain() {
	r := Retention{Limit: w.synced, Bytes: int64(2000 + w.rng.IntN(20000))}
	r.All = w.rng.IntN(3) == 0
	w.logf("retain %+v", r)
	w.pending.start = w.synced
	if !w.succeeded(w.l.RollExpired(time.UnixMilli(w.now), r), "roll expired") {
		return
	}
	n, err := w.l.Retain(time.UnixMilli(w.now), r)
	if !w.succeeded(err, "retain") {
		return
	}
	w.pending.start = -1
	w.start = w.l.Start()
	if n > 0 {
		w.storedStart = max(w.storedStart, w.l.mu.segments[0].base) // The first segment's file name persists the log start offset.
		w.logf("retained: start %d", w.start)
	}
	_, err = w.l.DeleteExpired(time.UnixMilli(w.now), 0)
	w.succeeded(err, "delete")
}

// reopen opens the disk as it is, without a crash.
func (w *crashSim) reopen() {
	w.start = max(w.storedStart, w.l.mu.segments[0].base, w.l.state.Load().Start)
	if w.open(); w.clone != nil {
		return
	}
	w.replay()
	if w.clone != nil {
		return
	}
	if w.l.End() != w.end || w.l.Start() != w.start {
		w.fatalf("reopened as [%d,%d)", w.l.Start(), w.l.End())
	}
	w.synced = w.l.SyncedEnd()
	w.check()
}

// loseSnapshot deletes or corrupts the newest producer snapshot. A disk may lose synced data, and operators delete
// files.
func (w *crashSim) loseSnapshot() {
	infos, err := w.mem.ReadDir("/d")
	if err != nil {
		w.fatalf("%v", err)
	}
	for _, info := range slices.Backward(infos) {
		if _, suffix, ok := ParseFileName(info.Name); !ok || suffix != snapshotSuffix {
			continue
		}
		w.snapshotLost = true
		w.logf("%s is lost", info.Name)
		if w.rng.IntN(2) == 0 {
			w.succeeded(w.mem.Remove("/d/"+info.Name), "lose")
		} else {
			w.succeeded(vfs.WriteFile(w.mem, "/d/"+info.Name, nil), "empty")
		}
		return
	}
}

// replay re-adds the aborted transactions after the newest valid snapshot, as the owner of the producer state does.
func (w *crashSim) replay() {
	loaded := model.NoOffset
	at, err := w.l.ReplayFrom(func(b []byte) error {
		if len(b) != 16 || binary.BigEndian.Uint32(b[12:]) != crc32.Checksum(b[:12], castagnoli) {
			return errors.New("bad snapshot")
		}
		loaded = model.Offset(binary.BigEndian.Uint64(b))
		if loaded >= w.l.Start() && !bytes.Equal(b, w.snapshotAt(loaded)) {
			w.fatalf("snapshot at %d is of another history", loaded)
		}
		return nil
	})
	if !w.succeeded(err, "replay from") {
		return
	}
	if loaded != at && at > w.l.Start() && w.snapshotAt(at) != nil {
		w.fatalf("empty until %d, but there were producers", at)
	}
	if !w.snapshotLost && w.l.recoveryPoint == w.recoveryPoint && at < w.recoveryPoint.Offset {
		w.fatalf("replay from %d: the snapshot of the recovery point is gone", at)
	}
	w.logf("replay from %d", at)
	err = w.l.Scan(at, func(b record.Batch) error {
		for _, m := range w.batches {
			if m.abort && m.first() == b.BaseOffset() && m.end() > at {
				return w.l.AppendAborted(abortOf(m))
			}
		}
		return nil
	})
	w.succeeded(err, "replay")
}

// crash reopens the log from the crashed disk and compares it with the model.
func (w *crashSim) crash() {
	if w.clone == nil {
		w.clone = w.mem.CrashClone(w.rng)
	}
	for w.clone != nil { // Recovery may crash, too.
		w.mem, w.clone = w.clone, nil
		if w.rng.IntN(8) == 0 {
			w.loseSnapshot()
		}
		w.crashAt = 1 << 30
		if w.rng.IntN(3) == 0 {
			w.crashAt = 1 + w.rng.IntN(6)
		}
		if w.open(); w.clone != nil {
			w.logf("crashed during recovery")
			continue
		}
		w.recovered()
		if w.clone == nil {
			w.replay()
		}
	}
	w.crashAt = 1 << 30
	w.check()
}

func (w *crashSim) recovered() {
	start, end := w.l.Start(), w.l.End()
	w.logf("recovered [%d,%d)", start, end)
	p := w.pending
	w.pending.truncate, w.pending.restart, w.pending.start = -1, -1, -1
	least := w.synced
	if p.truncate >= 0 {
		least = min(least, w.floorBatch(p.truncate))
	}
	lowest := w.storedStart
	if p.truncate >= 0 && p.truncate <= w.firstModelOffset() {
		p.restart = p.truncate // The truncation would have emptied the log.
	}
	if p.restart >= 0 && start == p.restart && end == p.restart {
		w.batches = nil
		w.start, w.end, w.synced, w.storedStart = start, end, end, start
		return
	}
	if p.truncate >= 0 {
		lowest = min(lowest, w.floorBatch(p.truncate)) // Truncated at a batch boundary, perhaps below the log start offset.
	}
	if end < least || end > w.end {
		w.fatalf("recovered end %d, at least %d", end, least)
	}
	highest := max(w.start, p.start)
	if start < lowest || start > max(highest, lowest) {
		w.fatalf("recovered start %d, want %d to %d", start, lowest, highest)
	}
	for len(w.batches) > 0 && w.batches[len(w.batches)-1].end() > end {
		w.batches = w.batches[:len(w.batches)-1]
	}
	w.start, w.end, w.synced = start, end, w.l.SyncedEnd()
	w.storedStart = min(w.storedStart, start)
	if w.synced > end {
		w.fatalf("synced %d after recovery to %d", w.synced, end)
	}
	w.epoch = max(w.epoch, 0)
}

// firstModelOffset returns the offset of the model's first batch, an upper bound on the first segment's base offset.
func (w *crashSim) firstModelOffset() model.Offset {
	if len(w.batches) == 0 {
		return w.end
	}
	return max(w.start, w.batches[0].first())
}

// floorBatch is the end of the last batch wholly below an offset.
func (w *crashSim) floorBatch(o model.Offset) model.Offset {
	end := model.Offset(0)
	for _, m := range w.batches {
		if m.end() <= o {
			end = m.end()
		}
	}
	return end
}

// check compares the log with the model.
func (w *crashSim) check() {
	w.t.Helper()
	var want []byte
	var aborted []AbortedTxn
	for _, m := range w.batches {
		if m.end() > w.start {
			want = append(want, m.b...)
		}
		if m.abort && m.end() > w.start {
			aborted = append(aborted, abortOf(m))
		}
	}
	got := readAll(w.t, w.l, w.start, w.end, 1+w.rng.IntN(3000))
	if !bytes.Equal(got, want) {
		w.fatalf("log has %d bytes, model %d: %s", len(got), len(want), firstDifference(got, want))
	}
	verify(w.t, w.l)
	for rest := got; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil {
			w.fatalf("%v", err)
		}
		if e, err := w.l.EpochAt(max(b.BaseOffset(), w.start)); err != nil || e != b.LeaderEpoch() {
			w.fatalf("epoch at %d is %d, the batch has %d: %v", b.BaseOffset(), e, b.LeaderEpoch(), err)
		}
		rest = tail
	}
	has, err := w.l.Aborted(w.start, w.end)
	if err != nil || !slices.Equal(has, aborted) {
		w.fatalf("aborted %v, want %v: %v", has, aborted, err)
	}
}

func firstDifference(got, want []byte) string {
	i := 0
	for i < len(got) && i < len(want) && got[i] == want[i] {
		i++
	}
	return fmt.Sprintf("first difference at byte %d", i)
}

func runCrashSim(t *testing.T, seed uint64, trace bool) {
	rng := rand.New(rand.NewPCG(seed, 7))
	w := &crashSim{t: t, rng: rng, trace: trace, mem: vfs.NewMem(), now: 1000}
	w.pending.truncate, w.pending.restart, w.pending.start = -1, -1, -1
	if err := w.mem.MkdirAll("/d"); err != nil {
		t.Fatal(err)
	}
	w.mem.SyncDir("/")
	w.crashAt = 1 << 30
	w.open()
	for range 3 {
		w.crashAt = 1 + rng.IntN(60)
		for range 10 + rng.IntN(60) {
			if w.step(); w.clone != nil {
				break
			}
		}
		if w.clone == nil {
			w.check()
		}
		w.crash()
	}
}

// TestCrashSimulation runs random operations on a disk that loses power at a sync, a rename, a removal or a
// truncation, or between operations. After recovery, everything below the synced end must be present, the log must
// be a prefix of what was appended, and indexes, epochs, snapshots and aborted transactions must agree with it.
func TestCrashSimulation(t *testing.T) {
	for seed := range seeds.Each(t, *crashSeeds) {
		t.Run("", func(t *testing.T) { runCrashSim(t, seed, seeds.Single()) })
	}
}
