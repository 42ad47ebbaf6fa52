package commitlog

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"
	"sort"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// AbortedTxn is one entry of a .txnindex.
type AbortedTxn struct {
	ProducerID model.ProducerID
	// First is the transaction's first offset, Last that of its abort marker.
	First, Last model.Offset
	// LastStable is the last stable offset when the marker was written. No transaction that aborts later begins
	// below it.
	LastStable model.Offset
}

const (
	txnWidth = 34
	// maxTxnIndex limits how many bytes of a transaction index are read. It allows for all markers that fit into a
	// segment.
	maxTxnIndex = 1 << 30
	// A transaction index is held in memory whole, so segment.index.bytes limits it like the other indexes. Kafka does not do
	// that. minTxnIndexLimit keeps a small setting from causing more segments than there.
	minTxnIndexLimit = 1 << 20
	// txnChunk is how many entries are encoded or decoded at once.
	txnChunk = 1024
)

var errTxnVersion = errors.New("commitlog: transaction index: unsupported version")

// ParseAborted reads a .txnindex. A torn entry at the end is left out.
func ParseAborted(b []byte) ([]AbortedTxn, error) {
	return appendParsed(make([]AbortedTxn, 0, len(b)/txnWidth), b)
}

func appendParsed(list []AbortedTxn, b []byte) ([]AbortedTxn, error) {
	for ; len(b) >= txnWidth; b = b[txnWidth:] {
		if v := binary.BigEndian.Uint16(b); v != 0 {
			return list, fmt.Errorf("%w %d", errTxnVersion, v)
		}
		list = append(list, AbortedTxn{
			ProducerID: model.ProducerID(binary.BigEndian.Uint64(b[2:])),
			First:      model.Offset(binary.BigEndian.Uint64(b[10:])),
			Last:       model.Offset(binary.BigEndian.Uint64(b[18:])),
			LastStable: model.Offset(binary.BigEndian.Uint64(b[26:])),
		})
	}
	return list, nil
}

// FormatAborted is the reverse of ParseAborted.
func FormatAborted(list []AbortedTxn) (b []byte) {
	for _, t := range list {
		b = appendAborted(b, t)
	}
	return b
}

// encodeAborted writes what FormatAborted returns, without a second copy of the list in memory.
func encodeAborted(w io.Writer, list []AbortedTxn) error {
	b := make([]byte, 0, min(len(list), txnChunk)*txnWidth)
	for some := range slices.Chunk(list, txnChunk) {
		b = b[:0]
		for _, t := range some {
			b = appendAborted(b, t)
		}
		if _, err := w.Write(b); err != nil {
			return err
		}
	}
	return nil
}

// findMarker is a binary search for the entry of an abort marker.
func findMarker(list []AbortedTxn, marker model.Offset) (i int, found bool) {
	return slices.BinarySearchFunc(list, marker, func(e AbortedTxn, o model.Offset) int { return cmp.Compare(e.Last, o) })
}

func appendAborted(b []byte, t AbortedTxn) []byte {
	b = binary.BigEndian.AppendUint16(b, 0)
	b = binary.BigEndian.AppendUint64(b, uint64(t.ProducerID))
	b = binary.BigEndian.AppendUint64(b, uint64(t.First))
	b = binary.BigEndian.AppendUint64(b, uint64(t.Last))
	return binary.BigEndian.AppendUint64(b, uint64(t.LastStable))
}

// LoadAborted reads the transaction index of the segment that holds an offset, so that an append of an abort marker or a
// truncation finds it in memory. It holds no lock meanwhile, because rebuilding a damaged index reads the segment.
func (l *Log) LoadAborted(at model.Offset) error {
	_, err := retryIfReplaced(l, func() ([]AbortedTxn, error) { return l.abortedIn(l.segmentsFrom(at)[0]) })
	return l.wrap("aborted", err)
}

// AppendAborted adds an aborted transaction to the transaction index of the segment that holds its marker. If the marker
// is already indexed, its entry is replaced, because a replay that skipped damaged records may have written a wrong one.
//
// The marker is in the log already, and a repeated marker ends no transaction, so the caller cannot try again later. If space or
// file descriptors are short, a new entry therefore stays in memory until the next recovery point.
func (l *Log) AppendAborted(t AbortedTxn) error {
	l.append.Lock()
	defer l.append.Unlock()
	if err := l.Err(); err != nil {
		return err
	}
	s := l.segmentsFrom(t.Last)[0]
	list, err := l.abortedIn(s)
	if isShortage(err) {
		err = l.fail(err) // Only the replay after the next Open can add the entry.
	}
	if err != nil {
		return l.wrap("aborted", err)
	}
	i, found := findMarker(list, t.Last)
	switch {
	case i == len(list):
		// Appending in place is safe: readers see only the length they captured, and truncated entries are never
		// overwritten.
		list = append(list, t)
		if err = l.writeAborted(s, list, i); isShortage(err) {
			l.deferAborted(s, list)
			return nil
		}
	case !found:
		err = l.writeAborted(s, slices.Insert(slices.Clone(list), i, t), 0)
	case list[i] != t && list[i].First >= l.Start():
		// Keep an entry that begins below the log start offset: a replay cannot see those records, so its entry would be incomplete.
		err = l.writeAborted(s, slices.Replace(slices.Clone(list), i, i+1, t), 0)
	}
	return l.wrap("aborted", err)
}

func isShortage(err error) bool {
	return err != nil && (vfs.IsNoSpace(err) || vfs.Classify(err) == vfs.Transient)
}

// deferAborted installs entries that flushAborted has yet to write. The caller holds append.
func (l *Log) deferAborted(s *segment, list []AbortedTxn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.aborted, s.hasTxns, s.txnsKnown, s.txnsUnsummed, s.txnsDeferred = list, true, true, true, true
	s.txnChanges++
}

// ForgetAborted removes the index entry, if any, of an abort marker that turns out to end no transaction. An earlier
// replay may have written that entry because it skipped a damaged commit marker. The entry would then hide the records
// of a committed transaction.
func (l *Log) ForgetAborted(marker model.Offset) error {
	l.append.Lock()
	defer l.append.Unlock()
	s := l.segmentsFrom(marker)[0]
	list, err := l.abortedIn(s)
	// Keep an entry that begins below the log start offset, because a replay cannot see that transaction's records.
	if i, found := findMarker(list, marker); found && list[i].First >= l.Start() {
		err = l.writeAborted(s, slices.Delete(slices.Clone(list), i, i+1), 0)
	}
	return l.wrap("aborted", err)
}

// writeAborted writes the entries of list from index at on to the transaction index, and installs list as the
// segment's entries. The caller holds append.
func (l *Log) writeAborted(s *segment, list []AbortedTxn, at int) error {
	l.mu.Lock()
	isDamaged := s.txnsUnwritten
	if s.txnsDeferred {
		at = 0
	}
	l.mu.Unlock()
	err := l.writeAbortedFile(s, list, at, isDamaged)
	if vfs.IsUnreadable(err) {
		err = l.writeAbortedFile(s, list, 0, true)
	}
	return err
}

// writeAbortedFile implements writeAborted. A damaged file is emptied first: to overwrite part of a page, the kernel reads
// that page, and reports a failure as that of the write.
func (l *Log) writeAbortedFile(s *segment, list []AbortedTxn, at int, isDamaged bool) error {
	path := l.path(s.base, txnSuffix)
	open := l.fs.OpenWrite
	if isDamaged {
		open, at = l.fs.Create, 0
	}
	f, err := open(path)
	created := isDamaged || errors.Is(err, fs.ErrNotExist)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = l.fs.Create(path)
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if err := encodeAborted(io.NewOffsetWriter(f, int64(at*txnWidth)), list[at:]); err != nil {
		return err
	}
	if at == 0 && !created {
		if err := f.Truncate(int64(len(list) * txnWidth)); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if created || s.txnsDeferred { // A write that failed may have created the file.
		l.mu.dirChanges++
	}
	s.aborted, s.hasTxns, s.txnsKnown, s.txnsDirty = list, true, true, true
	s.txnsUnsummed, s.txnsUnwritten, s.txnsDeferred, s.txnIndexBytes = true, false, false, len(list)*txnWidth
	s.txnChanges++
	return nil
}

// flushAborted writes a transaction index that was rebuilt or extended in memory. The caller holds append.
func (l *Log) flushAborted(s *segment) error {
	l.mu.Lock()
	list, unwritten := s.aborted, s.txnsUnwritten || s.txnsDeferred
	l.mu.Unlock()
	if !unwritten {
		return nil
	}
	return l.writeAborted(s, list, 0)
}

// abortedIn returns the entries of a segment's transaction index. It reads the file on first use, and rebuilds the
// entries if the file is damaged.
func (l *Log) abortedIn(s *segment) ([]AbortedTxn, error) {
	l.mu.Lock()
	list, known, generation, changes := s.aborted, !s.hasTxns || s.txnsKnown, l.mu.generation, s.txnChanges
	s.used = true
	l.mu.Unlock()
	if known {
		return list, nil
	}
	list, intact, err := l.readAborted(s)
	if err == nil && !intact {
		list, err = l.rebuildAborted(s)
	}
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	first := !s.txnsKnown && l.mu.generation == generation && s.txnChanges == changes
	if first {
		s.used = true // A rebuild may have outlasted a call of Idle.
		s.aborted, s.txnsKnown, s.txnsUnwritten, s.txnsUnsummed = list, true, !intact, !intact || len(abortedBelow(list, l.state.Load().TxnsEnd)) < len(list)
	}
	if first && !intact {
		s.txnChanges++
	}
	l.mu.Unlock()
	if !first {
		return l.abortedIn(s)
	}
	if !intact {
		l.rebuilt.Store(true)
		l.event(Event{Kind: EventFileRebuilt, Segment: s.base, File: FileName(s.base, txnSuffix), Err: errIndex})
	}
	return list, nil
}

// uncacheAborted frees the memory of a segment's transaction index, if the file can be read and verified again.
func (l *Log) uncacheAborted(s *segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !s.txnsUnsummed && !s.swapping {
		s.aborted, s.txnsKnown = nil, false
	}
}

// readAborted reads and verifies a segment's transaction index. The list is nil if its checksum cannot be confirmed.
func (l *Log) readAborted(s *segment) (list []AbortedTxn, intact bool, err error) {
	list, torn, err := l.readAbortedEntries(s, 0, math.MaxInt)
	if l.isGone(s) {
		return nil, false, errGone // The file that was read may belong to a replacement segment.
	}
	if err != nil && !errors.Is(err, errTxnVersion) {
		return nil, false, unlessDamage(err)
	}
	list, intact = l.state.Load().checkedAborted(s.base, list)
	return list, intact && !torn && err == nil, nil
}

// readAbortedEntries skips some entries of a segment's transaction index, and reads at most n. After an error it returns
// those before it. torn is set if the file ends inside an entry. A missing file is empty.
func (l *Log) readAbortedEntries(s *segment, skip, n int) (list []AbortedTxn, torn bool, err error) {
	f, err := l.fs.Open(l.path(s.base, txnSuffix))
	if err != nil {
		return []AbortedTxn{}, false, unlessMissing(err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size > maxTxnIndex {
		return nil, false, cmp.Or(err, fmt.Errorf("%s has more than %d bytes", FileName(s.base, txnSuffix), maxTxnIndex))
	}
	n = max(0, min(n, int(size/txnWidth)-skip))
	list = make([]AbortedTxn, 0, n)
	for buf := make([]byte, min(n, txnChunk)*txnWidth); len(list) < n && err == nil; {
		b := buf[:min(n-len(list), txnChunk)*txnWidth]
		got, readErr := f.ReadAt(b, int64(skip+len(list))*txnWidth)
		if list, err = appendParsed(list, b[:got]); got < len(b) {
			err = noEOF(readErr)
		}
	}
	return list, size%txnWidth != 0, err
}

// Aborted returns the aborted transactions that overlap [from, upper), for read_committed consumers.
func (l *Log) Aborted(from, upper model.Offset) ([]AbortedTxn, error) {
	list, err := retryIfReplaced(l, func() ([]AbortedTxn, error) { return l.abortedBetween(from, upper) })
	return list, l.wrap("aborted", err)
}

func (l *Log) abortedBetween(from, upper model.Offset) ([]AbortedTxn, error) {
	segments := l.segmentsFrom(from)
	var out []AbortedTxn
	for {
		s, lacksAborts := l.nextWithTxns(&segments)
		if s == nil {
			return out, nil
		}
		list, err := l.abortedBefore(s, upper)
		if err != nil {
			return nil, err
		}
		past := sort.Search(len(list), func(i int) bool { return list[i].Last >= from })
		for _, t := range list[past:] {
			if t.First < upper {
				out = append(out, t)
			}
			if t.LastStable >= upper {
				return out, nil
			}
		}
		if lacksAborts { // A transaction in the range may end among the missing records.
			return nil, l.markSuspect(s, errMissing)
		}
	}
}

// nextWithTxns returns the first segment in list that has a transaction index, or after which one is lost (lacksAborts).
// It advances list past that segment, and returns nil if there is none. It skips the other segments under one lock,
// because compaction calls Aborted for every segment and most logs have no aborted transactions.
func (l *Log) nextWithTxns(list *[]*segment) (_ *segment, lacksAborts bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(*list) > 0 {
		s := (*list)[0]
		*list = (*list)[1:]
		if lacksAborts = len(*list) > 0 && l.lacksAbortsLocked(s, (*list)[0].base); s.hasTxns || lacksAborts {
			return s, lacksAborts
		}
	}
	return nil, false
}

// lacksAbortsLocked reports whether a segment that had aborted transactions is missing between s and the offset next.
// The evidence is that the state still has the checksum of that segment's transaction index.
func (l *Log) lacksAbortsLocked(s *segment, next model.Offset) bool {
	if s.size > 0 && len(s.health.damage) == 0 {
		return false
	}
	state := l.state.Load()
	// The empty placeholder for lost first segments begins where the uploaded records end. That may be above the lost
	// segment's base offset, so checksums of lower base offsets count too.
	isPlaceholder := s.size == 0 && state.IsPlaceholder(s.base)
	lacksTail := slices.ContainsFunc(s.health.damage, func(d DamagedRange) bool { return errors.Is(d.Err, errMissing) })
	return slices.ContainsFunc(state.TxnSums, func(x txnSum) bool { return x.Base < next && (isPlaceholder || lacksTail && x.Base > s.base) })
}

// truncateTxns durably drops the entries whose marker lies at or after an offset. It must be durable because another
// marker may reuse a removed entry's offset, and after a crash that marker must not be mistaken for an abort.
func (l *Log) truncateTxns(s *segment, end model.Offset) error {
	if !s.hasTxns {
		return nil
	}
	list, err := l.abortedIn(s)
	if err != nil {
		return err
	}
	if kept := abortedBelow(list, end); len(kept) < len(list) {
		return l.replaceAborted(s, kept)
	}
	return nil
}

// recoverTxns is truncateTxns after a crash, which may have torn the entries from end on.
func (o *opener) recoverTxns(s *segment, end model.Offset) error {
	if !s.hasTxns {
		return nil
	}
	list, intact, err := o.readAborted(s)
	switch kept := abortedBelow(list, end); {
	case err != nil:
		return err
	case end <= s.base:
		return o.replaceAborted(s, nil)
	case list == nil:
		return o.truncateTxns(s, end) // An entry that the checksum covers is damaged.
	case !intact || len(kept) < len(list):
		o.lowerTxnsEnd(s, list, end)
		return o.replaceAborted(s, kept)
	}
	_, err = o.abortedIn(s)
	return err
}

func (l *Log) replaceAborted(s *segment, list []AbortedTxn) error {
	if err := l.writeAborted(s, list, 0); err != nil {
		return err
	}
	return vfs.SyncFile(l.fs, l.path(s.base, txnSuffix))
}
