package controller

import "github.com/barnabas-log/barnabas/internal/kraft/metadata"

// The REST proxy's dialect decides the bytes of JSON keys, and so their partitions. A cluster must therefore keep the default
// that it was created with. New clusters record theirs in a marker, like that of min.insync.replicas.
const dialectMarkerKey = "barnabas.http.api.dialect.default"

// DialectMarker returns the bootstrap record that makes confluent a cluster's default for http.api.dialect.
func DialectMarker() metadata.Record {
	return metadata.Record{Message: metadata.ConfigRecord(markerResource, dialectMarkerKey, new("confluent"))}
}

// UsesConfluentDialect resolves a value of http.api.dialect.
func UsesConfluentDialect(image *metadata.Image, setting string) bool {
	if setting == "auto" {
		setting = image.Config(markerResource)[dialectMarkerKey]
	}
	return setting == "confluent"
}
