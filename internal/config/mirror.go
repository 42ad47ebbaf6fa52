package config

// Mirroring says what a mirror allows a topic's partitions to do. It comes from the mirror's state, not from a setting.
type Mirroring struct {
	Mode MirrorMode
	// FollowsLogStart means that the source's log start offset takes the place of local retention.
	FollowsLogStart bool
}

// MirrorMode says who may append to a partition.
type MirrorMode int8

// The modes of a partition.
const (
	NeverMirrored MirrorMode = iota
	MirrorCopies             // The mirror appends the source's batches.
	MirrorHolds              // Nothing is appended.
	MirrorSeals              // The mirror ends the source's transactions and producers.
	FormerMirror             // Clients append again.
)

// IsReadOnly reports whether clients and coordinators must not change the log.
func (m Mirroring) IsReadOnly() bool { return m.Mode != NeverMirrored && m.Mode != FormerMirror }
