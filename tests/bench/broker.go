package main

import (
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// startStopTimeout is long enough for a broker with very many topics.
const startStopTimeout = 30 * time.Minute

const logWarnings = "log.level=warn"

// benchSettings free disk space at once (see recyclePages), and put all groups on one coordinator.
var benchSettings = []string{"log.segment.delete.delay.ms=0", "log.retention.check.interval.ms=100", "offsets.topic.num.partitions=1"}

// productionJVM runs Kafka as its own scripts do: a heap of 1 GiB, G1.
var productionJVM = kafka.JVM{"-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", preTouchHeap}

// broker is one listener of a node under load.
type broker struct {
	*node.Node
	name, addr string
	isBarnabas bool
	topics     int    // How many topics withTopic has created.
	close      func() // Stops the node and deletes its data.
}

// first returns node 1 as a broker whose close ends the cluster.
func (c cluster) first() *broker {
	return &broker{Node: c.Node(1), name: c.name(), addr: c.addr(), isBarnabas: c.isBarnabas(), close: c.close}
}

func startBarnabas() *broker { return serve(*program, append(benchSettings, logWarnings)) }

// serve starts a single node of a Barnabas binary.
func serve(binary string, settings []string) *broker {
	c := newCluster(binary, settings...)
	c.Grow(1)
	c.Node(1).Timeout = startStopTimeout
	return c.first()
}

func startKafka() *broker { return startKafkaCluster(1, benchSettings).first() }
