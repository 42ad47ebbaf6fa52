// Package goclient tests the Go client against real brokers. The same suite (runSuite) runs against one Barnabas
// node, three nodes, Apache Kafka 4.4, and a proxy that offers only Redpanda's API versions; with BARNABAS_SLOW also
// against Kafka 2.1, 2.8 and 3.9. franz-go, Kafka's Java client and librdkafka read what it writes, and write what
// it reads.
package goclient
