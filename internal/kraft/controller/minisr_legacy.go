package controller

import (
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// A cluster-wide min.insync.replicas takes precedence over the configuration files, and every cluster has one from
// its bootstrap. Earlier releases always wrote 1, whatever the files said. The active controller raises that value to
// the configured one, unless an administrator chose it.
//
// A snapshot does not say who wrote a value, so an administrator's 1 is recorded with a marker. The marker is a
// ConfigRecord for a broker id that cannot exist: Kafka and earlier releases keep it, and neither apply nor list it.
var markerResource = metadata.Resource{Type: metadata.ResourceBroker, Name: "-1"}

const minISRMarkerKey = "barnabas.min.insync.replicas.explicit"

// MinISRMarker returns the record that protects a cluster-wide min.insync.replicas of 1 from [Rules.RepairMinISR].
func MinISRMarker() metadata.Record {
	return metadata.Record{Message: metadata.ConfigRecord(markerResource, minISRMarkerKey, new("true"))}
}

// MinISRNeedsRepair reports whether a cluster-wide min.insync.replicas of 1 overrides a higher value in this node's
// configuration, and no administrator is known to have set it.
func (r Rules) MinISRNeedsRepair(image *metadata.Image) bool {
	return r.Config.Topic.MinISR > 1 && ClusterMinISR(image) == 1 && image.Config(markerResource)[minISRMarkerKey] == ""
}

// RepairMinISR returns the records that make the configured min.insync.replicas the cluster-wide one.
func (r Rules) RepairMinISR(image *metadata.Image) []metadata.Record {
	records := []metadata.Record{{Message: metadata.ConfigRecord(allBrokers, minISR, new(strconv.Itoa(r.Config.Topic.MinISR)))}}
	if isELREnabled(image) {
		records = append(records, clearELR(image, records)...)
	}
	return append(records, r.followClusterMinISR(image, records)...)
}

// IsExplicitMinISROne reports whether a batch of the metadata log is an administrator's request for a cluster-wide
// min.insync.replicas of 1. When the controller writes that value on its own, the same batch also sets a feature
// level.
func IsExplicitMinISROne(batch []metadata.Record) bool {
	setsOne := func(r metadata.Record) bool {
		m, ok := r.Message.(*wire.ConfigRecord)
		return ok && m.Name == minISR && metadata.Resource{Type: metadata.ResourceType(m.ResourceType), Name: m.ResourceName} == allBrokers &&
			m.Value != nil && *m.Value == "1"
	}
	setsFeature := func(r metadata.Record) bool {
		_, ok := r.Message.(*wire.FeatureLevelRecord)
		return ok
	}
	return slices.ContainsFunc(batch, setsOne) && !slices.ContainsFunc(batch, setsFeature)
}
