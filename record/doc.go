// Package record implements Kafka's record batch format v2: the header, the records, the checksum and compression.
// It knows nothing of topics, requests or files.
//
// The byte layout is in docs/formats/record-batch.md.
package record
