package tiering

import (
	"errors"
	"fmt"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/model"
)

// Clients retry a failed remote read without telling the application, so the node must report it.

const (
	// unreadableAfter is how long reads must keep failing before the partition counts as unreadable, unless they find damage.
	unreadableAfter = 5 * time.Second
	// keepReadFailure is how long a failed read counts if no client repeats it.
	keepReadFailure = 2 * time.Minute
)

// readFailure describes a partition's failing reads. It is immutable.
type readFailure struct {
	offset      model.Offset
	err         error
	since, last time.Time
}

// errGap means that no segment has an offset.
func errGap(o model.Offset) error {
	return fmt.Errorf("no segment has offset %d: %w", o, objstore.ErrNotFound)
}

// readFailed returns the error of a read from an offset. If an object was missing or damaged, the view is listed again,
// because another segment may have replaced it, or another leader's retention may have deleted it.
func (t *task) readFailed(err error, from model.Offset, w remote.Waker) error {
	if err == nil || errors.Is(err, remote.ErrPending) {
		return err
	}
	v, isMissing := t.view.Load(), errors.Is(err, objstore.ErrNotFound)
	if isMissing && v != nil && (from < t.partition.Start() || from < v.catalog.Start(v.history)) {
		if from >= t.partition.Start() {
			t.requestRelist()
		}
		return errDeleted
	}
	isLost := t.damage.add(err, from) || isMissing
	if isLost && v != nil && !v.suspect && time.Since(v.listed) >= v.relistAfter {
		suspect := *v
		suspect.suspect = true
		t.view.CompareAndSwap(v, &suspect)
		t.requestRelist()
		if w != nil {
			w.Wake()
		}
		return remote.ErrPending
	}
	now := time.Now()
	f := &readFailure{from, err, now, now}
	if isLost {
		f.since = now.Add(-unreadableAfter)
	} else if earlier := t.readFailure.Load(); earlier != nil && now.Sub(earlier.last) < keepReadFailure {
		f.since = earlier.since
	}
	t.readFailure.Store(f)
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.mu.lastReadWarning) >= warnInterval {
		t.mu.lastReadWarning = now
		t.logger().Warn("cannot read from remote storage; showing one of the failed reads", "offset", from, "err", err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}

// readSucceeded forgets the failure of a read in [from, end). Reads of other records say nothing about it.
func (t *task) readSucceeded(from, end model.Offset) {
	if f := t.readFailure.Load(); f != nil && from <= f.offset && f.offset < end {
		t.readFailure.CompareAndSwap(f, nil)
	}
}

// unreadable returns why consumers cannot read the partition, or nil.
func (t *task) unreadable() error {
	f := t.readFailure.Load()
	if f == nil || f.last.Sub(f.since) < unreadableAfter || time.Since(f.last) >= keepReadFailure || f.offset < t.partition.Start() {
		return nil
	}
	return fmt.Errorf("%s at offset %d: %w", t.partition.ID, f.offset, f.err)
}
