package tiering

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/objstore"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/storage/remote/catalog"
	"github.com/barnabas-log/barnabas/model"
)

// recheckInterval is how often a damaged object is read again, to notice that an operator has restored it.
const recheckInterval = 5 * time.Minute

// damageList holds the segments that a replica has found damaged. No eviction relies on them, reads prefer other segments,
// and their records are uploaded again if they are local. It need not be durable, because each eviction reads its objects.
type damageList struct {
	mu       sync.Mutex // No other lock is taken while it is held.
	segments map[catalog.Segment]damage
}

type damage struct {
	// from is the offset from which the segment must not be relied on.
	from    model.Offset
	err     *remote.DamageError
	checked time.Time
}

// add records an error of a read from an offset. It reports false if the error does not show damage.
func (l *damageList) add(err error, from model.Offset) bool {
	e, ok := errors.AsType[*remote.DamageError](err)
	if !ok {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.segments == nil {
		l.segments = map[catalog.Segment]damage{}
	}
	if known, ok := l.segments[e.Segment]; !ok || from < known.from {
		l.segments[e.Segment] = damage{from, e, time.Now()}
	}
	return true
}

func (l *damageList) all() map[catalog.Segment]damage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.segments)
}

// markIn returns a catalog that knows of the damage.
func (l *damageList) markIn(c catalog.Catalog) catalog.Catalog {
	c.Damaged = map[catalog.Segment]model.Offset{}
	for s, d := range l.all() {
		c.Damaged[s] = d.from
	}
	return c
}

// explain returns why no intact segment has an offset.
func (l *damageList) explain(o model.Offset) error {
	for s, d := range l.all() {
		if s.Base <= o && o < s.End {
			return d.err
		}
	}
	return errGap(o)
}

func (l *damageList) endRecheck(s catalog.Segment, isOver bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d := l.segments[s]; isOver {
		delete(l.segments, s)
	} else {
		d.checked = time.Now()
		l.segments[s] = d
	}
}

// recheckDamage forgets the damage of segments that have been restored or deleted.
func (t *task) recheckDamage(ctx context.Context) {
	for s, d := range t.damage.all() {
		if time.Since(d.checked) < recheckInterval {
			continue
		}
		err := d.err.Recheck(ctx)
		isRestored := err == nil
		if errors.Is(err, objstore.ErrNotFound) {
			_, err = t.objects.Manifest(ctx, s)
		}
		if t.damage.endRecheck(s, isRestored || errors.Is(err, objstore.ErrNotFound)); isRestored {
			t.view.Store(nil)
			t.relist.Store(true)
		}
		if err != nil && !errors.As(err, new(*remote.DamageError)) {
			return // The store is failing, and each further request could wait for its timeout.
		}
	}
}
