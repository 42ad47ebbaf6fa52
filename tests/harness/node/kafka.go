package node

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

// StartKafka starts a single Apache Kafka node on free ports, with its data in dir/data.
func StartKafka(t *testing.T, dir string, options ...string) *kafka.Broker {
	t.Helper()
	port := FreePort(t)
	return StartKafkaWith(t, dir, port, kafka.Properties(dir, port, FreePort(t), options...))
}

// StartKafkaWith is [kafka.Start] for tests. It kills the broker when the test ends.
func StartKafkaWith(t *testing.T, dir string, port int, properties string, plugins ...string) *kafka.Broker {
	t.Helper()
	b, err := kafka.Start(dir, port, properties, plugins...)
	if errors.Is(err, kafka.ErrMissing) {
		Missing(t, "Java or Maven")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Kill() }) // It fails if the test has already stopped the broker.
	return b
}
