// Package record implements Kafka's record batch format v2: the header, the records, the checksum and compression.
// It knows nothing of topics, requests or files.
//
// docs/internals/formats/record-batch.md has the codecs, the limits and the order of validation.
package record
