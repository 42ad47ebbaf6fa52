package quorum

// A metadata record stays on the disk until a snapshot covers its segment, which can take hours. When a secret is
// deleted, each node therefore writes a snapshot at once.

// noteDroppedSecrets requests a snapshot if a change has removed unencrypted credentials. It runs for each committed
// change, including those that Open replays.
func (q *Quorum) noteDroppedSecrets(s pendingChange) {
	if s.delta != nil && s.delta.DropsExposedCredentials(s.image) {
		_ = q.log.Roll() // If this fails, the snapshot rolls the log again and reports the error.
		q.eraseBefore.Store(int64(q.log.End()))
	}
}

// takeErasure reports whether a snapshot is due to erase a deleted secret, and the published image is new enough for
// that. It reports true only once for each request.
func (q *Quorum) takeErasure() bool {
	end := q.eraseBefore.Load()
	return end > 0 && int64(q.lastPublished.image.End()) >= end && q.eraseBefore.CompareAndSwap(end, 0)
}
