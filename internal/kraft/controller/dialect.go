package controller

import "github.com/barnabas-log/barnabas/internal/kraft/metadata"

// The REST proxy's dialect decides how JSON keys are serialized, and therefore which partitions they go to. A cluster
// must keep the default dialect that it was created with. New clusters store it as a config of markerResource under this
// key.
const dialectMarkerKey = "barnabas.http.api.dialect.default"

// DialectMarker returns the bootstrap record that makes confluent a cluster's default for http.api.dialect.
func DialectMarker() metadata.Record {
	return metadata.Record{Message: metadata.ConfigRecord(markerResource, dialectMarkerKey, new("confluent"))}
}

// UsesConfluentDialect reports whether a value of http.api.dialect selects Confluent's dialect. "auto" selects the
// default that the cluster was created with.
func UsesConfluentDialect(image *metadata.Image, setting string) bool {
	if setting == "auto" {
		setting = image.Config(markerResource)[dialectMarkerKey]
	}
	return setting == "confluent"
}
