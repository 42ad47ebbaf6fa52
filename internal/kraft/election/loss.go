package election

// Loss is what a replica may have lost since it was last in the ISR. Later values are worse.
type Loss int8

const (
	// NoLoss follows a clean shutdown, or the death of the process alone.
	NoLoss Loss = iota
	// PowerFailure follows a power failure of a replica that had synced what it acknowledged. It has lost nothing, unless
	// its disk dropped synced writes.
	PowerFailure
	// UnsyncedLoss follows a power failure of a replica that may not have synced what it acknowledged.
	UnsyncedLoss
	// Rollback means that the log is known to be older than it was, for example because it was restored from a copy.
	Rollback
	// LogGone means that the log's directory is gone.
	LogGone
)

// Restart is what a returning broker's registration shows about one of its replicas.
type Restart struct {
	// DirectoryGone says that the data directory that held the replica is no longer there.
	DirectoryGone bool
	// Intact says that the broker was shut down cleanly, or has evidence that only its process died.
	Intact bool
	// Restored says that the directories are a copy, or are from an earlier incarnation.
	Restored bool
	// WasStopping says that the broker had begun a controlled shutdown. If it is not intact, it either lost power before
	// it had finished, or was rolled back since.
	WasStopping bool
	// SyncedAcks says that the replica synced its records before it acknowledged them.
	SyncedAcks bool
}

// Loss returns what the replica may have lost.
func (r Restart) Loss() Loss {
	switch {
	case r.DirectoryGone:
		return LogGone
	case r.Intact:
		return NoLoss
	case r.Restored:
		return Rollback
	case r.WasStopping || !r.SyncedAcks:
		return UnsyncedLoss
	}
	return PowerFailure
}
