package controller

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ControllerRegistration takes note of a controller (KIP-919): one of Kafka's, which asks until
// somebody does, or a node of ours that only keeps the metadata. Such a node is no broker from then
// on. Our others say all that it tells when they register as brokers.
func (r Rules) ControllerRegistration(image *metadata.Image, q *wire.ControllerRegistrationRequest) ([]metadata.Record, *wire.ControllerRegistrationResponse) {
	m := wire.NewRegisterControllerRecord()
	m.ControllerID, m.IncarnationID, m.ZkMigrationReady = q.ControllerID, q.IncarnationID, q.ZkMigrationReady
	for _, l := range q.Listeners {
		m.EndPoints = append(m.EndPoints, wire.RegisterControllerRecordControllerEndpoint(l))
	}
	var features []metadata.Feature
	for _, f := range q.Features {
		m.Features = append(m.Features, wire.RegisterControllerRecordControllerFeature(f))
		features = append(features, metadata.Feature{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
	}
	records, answer := []metadata.Record{{Message: m}}, wire.NewControllerRegistrationResponse()
	if !slices.ContainsFunc(features, func(f metadata.Feature) bool { return f.Name == metadata.ControllerVersion }) {
		return records, answer
	}
	switch was := image.Broker(model.NodeID(q.ControllerID)); {
	case !servesAll(image, features):
		answer.ErrorCode = int16(wire.UnsupportedVersion)
		return nil, answer
	case was != nil && Copies(image, was.ID) > 0:
		answer.ErrorCode = int16(wire.InvalidRegistration)
		return nil, answer
	case was != nil:
		gone := wire.NewUnregisterBrokerRecord()
		gone.BrokerID, gone.BrokerEpoch = q.ControllerID, was.Epoch
		records = append(records, metadata.Record{Message: gone})
	}
	return records, answer
}

// servesAll reports whether a node with some features can serve what the cluster has finalised.
func servesAll(image *metadata.Image, features []metadata.Feature) bool {
	for name, level := range image.Features() {
		if !slices.ContainsFunc(features, func(f metadata.Feature) bool { return f.Name == name && f.Min <= level && level <= f.Max }) {
			return false
		}
	}
	return true
}

// Copies is of how many partitions a node has a copy, or is getting one.
func Copies(image *metadata.Image, id model.NodeID) (n int) {
	image.Topics("", func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, id) {
				n++
			}
		}
		return true
	})
	return n
}

// UnregisterController forgets a node of ours that only kept the metadata.
func (r Rules) UnregisterController(image *metadata.Image, id model.NodeID) ([]metadata.Record, error) {
	if err := requireLevel(image, unregisterControllerLevel, "The current MetadataVersion is too old to support controller unregistration."); err != nil {
		return nil, err
	}
	switch {
	case id == model.NodeID(r.Config.NodeID):
		return nil, refuse(ErrInvalidRequest, "Controller cannot unregister itself while it is active.")
	case image.Controller(id) == nil:
		return nil, refuse(wire.ControllerIDNotRegistered, "Controller ID %d is not currently registered.", id)
	}
	return []metadata.Record{unregisteredController(id)}, nil
}

func unregisteredController(id model.NodeID) metadata.Record {
	m := wire.NewUnregisterControllerRecord()
	m.ControllerID = int32(id)
	return metadata.Record{Message: m}
}

// LetInSilent lets a broker in that is the only one and sends no heartbeats for that reason, though it
// is not the controller: see [CountsBrokersOnly]. Nobody else could lead in its place.
func (r Rules) LetInSilent(image *metadata.Image) []metadata.Record {
	all := image.Brokers()
	if len(all) != 1 || !CountsBrokersOnly(all[0]) {
		return nil
	}
	next := *all[0]
	next.Fenced = false
	return r.amend(image, &next)
}

// CountsBrokersOnly reports whether a broker is of a release of ours that takes the brokers for all
// nodes there are. As the only one it sends no heartbeats; as the active controller it would secure
// the cluster and leave nodes that only keep the metadata without the key.
func CountsBrokersOnly(b *metadata.Broker) bool {
	return b != nil && !b.Supports(metadata.ControllerVersion) &&
		slices.ContainsFunc(b.Features, func(f metadata.Feature) bool { return strings.HasPrefix(f.Name, "barnabas.") })
}
