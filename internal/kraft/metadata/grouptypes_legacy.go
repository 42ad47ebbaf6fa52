package metadata

// GroupTypesVersion is a Barnabas feature, registered by nodes that implement share groups and streams groups. Earlier
// releases register [ShareVersion] and [StreamsVersion], and store their levels, without implementing them. Those two
// features therefore say nothing about what a Barnabas node can do.
const GroupTypesVersion = "barnabas.group.types.version"

// NeedsGroupTypes reports whether a feature works only if no node predates [GroupTypesVersion].
func NeedsGroupTypes(feature string) bool {
	return feature == ShareVersion || feature == StreamsVersion
}

// PredatesGroupTypes reports whether a node runs a Barnabas release without share groups and streams groups. The
// earliest releases registered no features at all.
func (b *Broker) PredatesGroupTypes() bool { return b.predates(GroupTypesVersion) }

// predates reports whether the broker runs a release of Barnabas that lacks a feature. It is false for Kafka.
func (b *Broker) predates(feature string) bool {
	return len(b.Features) == 0 ||
		!b.Supports(feature) && b.IsBarnabas()
}

// supportsGroupTypes reports whether all registered nodes implement share groups and streams groups.
func (i *Image) supportsGroupTypes() bool {
	for _, b := range i.brokers {
		if b.PredatesGroupTypes() {
			return false
		}
	}
	for _, c := range i.controllers {
		if c.PredatesGroupTypes() {
			return false
		}
	}
	return true
}
