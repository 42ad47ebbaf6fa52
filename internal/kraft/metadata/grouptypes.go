package metadata

// ShareVersion is the feature that enables share groups (KIP-932) at level 1, and their dead-letter topics (KIP-1191)
// at level 2. StreamsVersion enables streams groups (KIP-1071).
const (
	ShareVersion   = "share.version"
	StreamsVersion = "streams.version"
)
