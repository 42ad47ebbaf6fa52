// Package goclient holds the Go client to what Kafka's brokers do. The same tests (behave) run against
// one node of Barnabas, three nodes, Apache Kafka 4.4, and a proxy that speaks only the versions of
// Redpanda; with BARNABAS_SLOW also against Kafka 2.1, 2.8 and 3.9. franz-go, Kafka's Java client and
// librdkafka read what it writes, and write what it reads.
package goclient
