package commitlog

import "slices"

// pacedSyncBytes is how much SyncPaced hands to the disk at a time. It takes about a millisecond.
const pacedSyncBytes = 512 << 10

// SyncPaced is Sync for background work. It writes the data out in small pieces first, because a sync that producers wait
// for queues behind everything that the disk has already been given.
func (l *Log) SyncPaced() error {
	s, err := l.BeginSync()
	if err != nil {
		return l.wrap("sync", err)
	}
	s.each(func(t *syncTarget) {
		if err == nil {
			err = awaitDescriptor(func() error { return s.writeOut(t) })
		}
	})
	if err == nil {
		err = s.Flush()
	}
	return l.FinishSync(s, err) // The kernel reports a write error once, so one from writeOut fails the sync.
}

// writeOut writes all but the last piece of a segment's unsynced data to the disk.
func (s *PendingSync) writeOut(t *syncTarget) error {
	h, err := s.open(t.segment)
	if h == nil || err != nil {
		return err
	}
	defer h.release()
	s.log.mu.Lock()
	from := t.segment.synced
	s.log.mu.Unlock()
	for ; from+pacedSyncBytes < t.size; from += pacedSyncBytes {
		if err := s.log.syncGuard.Do(func() error { return h.WriteOut(from, pacedSyncBytes, true) }); err != nil {
			return err
		}
	}
	return nil
}

// UnsyncedBytes returns how many bytes a sync would have to write.
func (l *Log) UnsyncedBytes() (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range slices.Backward(l.mu.segments) {
		if s.size > 0 && s.synced == s.size {
			break // Segments are synced in order.
		}
		bytes += s.size - s.synced
	}
	return bytes
}
