package registryclient

// A decoded value may take memory in proportion to its encoding and its schema, up to a fixed amount. The limits
// apply to estimates, which are made before anything is allocated.
const (
	// decodedBytesPerByte allows a few nested records with long field names around each byte of data.
	decodedBytesPerByte = 2048
	// decodedBytesPerSchemaByte and minDecodedBytes allow even an empty value to have every field of its schema.
	decodedBytesPerSchemaByte = 16
	minDecodedBytes           = 256 << 10
	// MaxGrowthBytes is the most that decoding may add. A conversion holds about three copies at its peak.
	MaxGrowthBytes = 64 << 20
)

// DecodedLimit returns how much memory a decoded value may take, in bytes.
func DecodedLimit(dataBytes, schemaBytes int) int64 {
	growth := minDecodedBytes + decodedBytesPerByte*int64(dataBytes) + decodedBytesPerSchemaByte*int64(schemaBytes)
	return int64(dataBytes) + min(growth, MaxGrowthBytes)
}
