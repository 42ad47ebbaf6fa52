package controller

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/clustertls"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// SyncedVersion is a feature of ours that a broker registers if it answers no
// acks=all before the records are synced, where a topic does not say otherwise:
// then a crash takes nothing from it that counted.
const SyncedVersion = "barnabas.synced.version"

// DirectVersion is a feature of ours that a broker registers if other nodes reach it at
// an address of its own, with no proxy in between: then nobody listens there if a
// connection is refused. See [Liveness.Refused].
const DirectVersion = "barnabas.direct.version"

// Supported are the features that a broker registers with.
func Supported(b *config.Broker) []metadata.Feature {
	out := append(featuresOf(append(Features(), unserved()...)), metadata.Feature{Name: metadata.ControllerVersion, Max: 1},
		metadata.Feature{Name: LogReportsVersion, Max: 1})
	if b.Topic.FsyncAcks {
		out = append(out, metadata.Feature{Name: SyncedVersion, Max: 1})
	}
	if b.AllCordoned() {
		out = append(out, metadata.Feature{Name: CordonedVersion, Max: 1})
	}
	if b.NodeDoor().Plain() {
		out = append(out, metadata.Feature{Name: clustertls.Feature, Max: int16(clustertls.RefusePlain)})
	}
	return out
}

func featuresOf(list []Feature) []metadata.Feature {
	out := make([]metadata.Feature, len(list))
	for i, f := range list {
		out[i] = metadata.Feature{Name: f.Name, Min: f.Min, Max: f.Max}
	}
	return out
}

// BrokerRegistration decides about a broker that joins or comes back. heard
// reports whether the session of the incarnation that is registered still runs
// ([Liveness.Heard]). The broker is fenced until its heartbeats say that it has
// seen its registration.
//
// An incarnation with the same directories replaces the old one at once: no two
// processes hold one directory. Kafka lets it wait for the end of the session.
func (r Rules) BrokerRegistration(
	image *metadata.Image, cluster string, q *wire.BrokerRegistrationRequest, heard func(model.NodeID) bool,
) ([]metadata.Record, *wire.BrokerRegistrationResponse) {
	answer := wire.NewBrokerRegistrationResponse()
	old := image.Broker(model.NodeID(q.BrokerID))
	if refused := refuseBroker(image, cluster, q, old, heard); refused != wire.None {
		answer.ErrorCode = int16(refused)
		return nil, answer
	}
	m := registered(q)
	if old != nil && old.Incarnation == q.IncarnationID {
		m.BrokerEpoch, m.Fenced, m.InControlledShutdown = old.Epoch, old.Fenced, old.Stopping
		answer.BrokerEpoch = old.Epoch
		return []metadata.Record{{Message: m, Version: metadata.RegisterBrokerVersion}}, answer
	}
	m.BrokerEpoch = int64(image.End())
	answer.BrokerEpoch = m.BrokerEpoch
	records := []metadata.Record{{Message: m, Version: metadata.RegisterBrokerVersion}}
	next := &metadata.Broker{ID: model.NodeID(q.BrokerID), Fenced: true}
	if image.Controller(next.ID) != nil { // It has got the other role, too.
		records = append(records, unregisteredController(next.ID))
	}
	lost := func(t *metadata.Topic, p *metadata.Partition) bool { return !kept(image, q, old, t, p) }
	return append(records, r.follow(image, lost, next)...), answer
}

// kept reports whether a broker that comes back still has every record of a
// partition that it ever counted: it stopped in order, or had synced them; and
// the directory is there.
func kept(image *metadata.Image, q *wire.BrokerRegistrationRequest, old *metadata.Broker, t *metadata.Topic, p *metadata.Partition) bool {
	if old == nil {
		return false
	}
	if i := slices.Index(p.Replicas, old.ID); i < len(p.Directories) && !p.Directories[i].IsZero() {
		if !slices.Contains(q.LogDirs, p.Directories[i]) {
			return false
		}
	} else if slices.ContainsFunc(old.Directories, func(d model.UUID) bool { return !slices.Contains(q.LogDirs, d) }) {
		return false // It may have been in the one that is missing.
	}
	if q.PreviousBrokerEpoch == old.Epoch {
		return true
	}
	if isRestored(q, old) {
		return false
	}
	own := image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name})["durability"]
	return own != "os" && old.Supports(SyncedVersion) &&
		slices.ContainsFunc(q.Features, func(f wire.BrokerRegistrationRequestFeature) bool { return f.Name == SyncedVersion })
}

// isRestored reports whether directories that lack the mark of the last life's end may be
// older than that life: they have the mark of an earlier one, or the life was seen to stop
// in order. What a backup holds was synced, and is not all that was. A broker that died while
// it started or stopped looks the same, and only leaves the lead to another. One that has got
// or lost a directory names no mark, whatever became of it.
func isRestored(q *wire.BrokerRegistrationRequest, old *metadata.Broker) bool {
	return q.PreviousBrokerEpoch >= 0 || old.Stopping && len(q.LogDirs) == len(old.Directories) &&
		!slices.ContainsFunc(q.LogDirs, func(d model.UUID) bool { return !slices.Contains(old.Directories, d) })
}

// refuseBroker returns why a broker may not register, or None.
func refuseBroker(
	image *metadata.Image, cluster string, q *wire.BrokerRegistrationRequest, old *metadata.Broker, heard func(model.NodeID) bool,
) wire.ErrorCode {
	switch {
	case q.ClusterID != cluster:
		return wire.InconsistentClusterID
	case q.BrokerID < 0 || len(q.LogDirs) == 0 || hasTwice(q.LogDirs) || slices.ContainsFunc(q.LogDirs, reserved):
		return wire.InvalidRegistration
	case old != nil && old.Incarnation != q.IncarnationID && !sameDirectories(old.Directories, q.LogDirs) && heard(old.ID):
		return wire.DuplicateBrokerRegistration
	}
	if c := image.Controller(model.NodeID(q.BrokerID)); c != nil && !slices.Contains(q.LogDirs, c.Incarnation) {
		return wire.DuplicateBrokerRegistration
	}
	for _, b := range image.Brokers() {
		if b.ID != model.NodeID(q.BrokerID) && slices.ContainsFunc(b.Directories, func(d model.UUID) bool { return slices.Contains(q.LogDirs, d) }) {
			return wire.InvalidRegistration // A copied disk.
		}
	}
	if !servesAll(image, featuresIn(q)) {
		return wire.UnsupportedVersion
	}
	return wire.None
}

func featuresIn(q *wire.BrokerRegistrationRequest) (out []metadata.Feature) {
	for _, f := range q.Features {
		out = append(out, metadata.Feature{Name: f.Name, Min: f.MinSupportedVersion, Max: f.MaxSupportedVersion})
	}
	return out
}

// reserved reports the ids that mean no directory (KIP-858): 0 to 99.
func reserved(d model.UUID) bool {
	last := d[15]
	d[15] = 0
	return d.IsZero() && last < 100
}

func hasTwice(list []model.UUID) bool {
	for i, d := range list {
		if slices.Contains(list[:i], d) {
			return true
		}
	}
	return false
}

// sameDirectories reports whether both have one in common, which is enough: a
// directory is locked by the process that has it.
func sameDirectories(a, b []model.UUID) bool {
	return slices.ContainsFunc(a, func(d model.UUID) bool { return slices.Contains(b, d) })
}

func registered(q *wire.BrokerRegistrationRequest) *wire.RegisterBrokerRecord {
	m := wire.NewRegisterBrokerRecord()
	m.BrokerID, m.IncarnationID, m.LogDirs = q.BrokerID, q.IncarnationID, slices.Clone(q.LogDirs)
	if m.Rack = nil; q.Rack != nil {
		m.Rack = new(strings.Clone(*q.Rack))
	}
	for _, l := range q.Listeners {
		m.EndPoints = append(m.EndPoints, wire.RegisterBrokerRecordBrokerEndpoint{
			Name: strings.Clone(l.Name), Host: strings.Clone(l.Host), Port: l.Port, SecurityProtocol: l.SecurityProtocol,
		})
	}
	for _, f := range q.Features {
		m.Features = append(m.Features, wire.RegisterBrokerRecordBrokerFeature{
			Name: strings.Clone(f.Name), MinSupportedVersion: f.MinSupportedVersion, MaxSupportedVersion: f.MaxSupportedVersion,
		})
	}
	return m
}
