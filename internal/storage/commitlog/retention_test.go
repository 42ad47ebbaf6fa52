package commitlog

import (
	"errors"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
)

// The hook closes the log as Close would between two segments.
func TestDeleteExpiredEndsWhenTheLogIsClosed(t *testing.T) {
	var l *Log
	mem, removed := vfs.NewMem(), 0
	err := mem.MkdirAll("/log")
	if err == nil {
		l, err = Open(vfs.NewFaulty(mem, func(o vfs.Op) error {
			if o.Kind == vfs.OpRemove && strings.HasSuffix(o.Path, logSuffix+deletedSuffix) {
				removed, l.mu.err = removed+1, ErrClosed
			}
			return nil
		}), "/log", Options{})
	}
	if err != nil {
		t.Fatal(err)
	}
	for range 5 {
		put(t, l, "a=1")
		seal(t, l)
	}
	if n, err := l.Retain(testNow, Retention{All: true, Limit: l.End()}); n != 5 {
		t.Fatal(n, err)
	}
	if _, err := l.DeleteExpired(testNow, 0); !errors.Is(err, ErrClosed) || removed != 1 {
		t.Errorf("removed %d segments: %v", removed, err)
	}
}
