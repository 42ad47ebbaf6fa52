package quorum

// A record stays on the disk until a snapshot covers its segment, which can take hours. For a secret that was deleted,
// each node writes that snapshot at once.

// noteDroppedSecrets runs for each committed change, also for those that Open replays.
func (q *Quorum) noteDroppedSecrets(s pendingChange) {
	if s.delta != nil && s.delta.DropsExposedCredentials(s.image) {
		_ = q.log.Roll() // The snapshot tries again, and reports the error.
		q.eraseBefore.Store(int64(q.log.End()))
	}
}

// takeErasure reports once that a snapshot of the published image would delete the segments with such a secret.
func (q *Quorum) takeErasure() bool {
	end := q.eraseBefore.Load()
	return end > 0 && int64(q.lastPublished.image.End()) >= end && q.eraseBefore.CompareAndSwap(end, 0)
}
