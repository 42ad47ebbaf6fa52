package metadata

// SchemasVersion is a feature that a broker registers if its schema registry tells apart the numberings of nested
// Protobuf messages.
const SchemasVersion = "barnabas.schemas.version"

// HasLegacyRegistry reports whether a broker, even a fenced one, runs a release from before [SchemasVersion].
func (i *Image) HasLegacyRegistry() bool {
	for _, b := range i.brokers {
		if b.predates(SchemasVersion) {
			return true
		}
	}
	return false
}
