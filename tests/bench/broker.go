package main

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// startStopTimeout is long enough for a broker with very many topics.
const startStopTimeout = 30 * time.Minute

const logWarnings = "log.level=warn"

// benchSettings free disk space at once (see recyclePages), and put all groups on one coordinator.
var benchSettings = []string{"log.segment.delete.delay.ms=0", "log.retention.check.interval.ms=100", "offsets.topic.num.partitions=1"}

// productionJVM runs Kafka as its own scripts do: a heap of 1 GiB, G1.
var productionJVM = kafka.JVM{"-Xms1G", "-Xmx1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", preTouchHeap}

// broker is a process under load.
type broker struct {
	*process.Process
	name, addr string
	isBarnabas bool
	topics     int // How many topics withTopic has created.
}

func newBroker(name, addr string, isBarnabas bool) *broker {
	return &broker{Process: new(process.Process), name: name, addr: addr, isBarnabas: isBarnabas}
}

// start runs a command and waits until the broker is ready.
func (b *broker) start(cmd *exec.Cmd) error {
	if err := b.Start(cmd); err != nil {
		return err
	}
	return b.await()
}

func (b *broker) await() error {
	if !b.isBarnabas {
		return b.AwaitListener(b.addr, startStopTimeout)
	}
	_, err := b.AwaitReady(startStopTimeout)
	return err
}

func (b *broker) stop() { _ = b.Stop(startStopTimeout) }

func startBarnabas() (*broker, error) {
	return serve(*program, "barnabas", "", append(benchSettings, logWarnings))
}

// serve starts Barnabas with its data in a subdirectory of -dir. If addr is empty, it listens on a free port.
func serve(binary, subdir, addr string, settings []string) (b *broker, err error) {
	if addr == "" {
		if addr, err = process.FreeAddr(); err != nil {
			return nil, err
		}
	}
	b = newBroker("barnabas", addr, true)
	return b, b.start(exec.Command(binary, node.Serve{Addr: addr, Data: filepath.Join(*dir, subdir), Options: settings}.Args()...))
}

func startKafka() (*broker, error) {
	port, portErr := process.FreePort()
	controller, err := process.FreePort()
	if err := errors.Join(portErr, err); err != nil {
		return nil, err
	}
	return serveKafka(port, controller, append(benchSettings, "log.initial.task.delay.ms=100"))
}

// serveKafka starts a single Kafka node.
func serveKafka(port, controller int, settings []string) (*broker, error) {
	cmd, err := kafkaNode(filepath.Join(*dir, "kafka"), port, controller, settings)
	if err != nil {
		return nil, err
	}
	b := newBroker("kafka", fmt.Sprint("127.0.0.1:", port), false)
	return b, b.start(cmd)
}

// kafkaNode formats a directory, and returns the command that starts Kafka there.
func kafkaNode(dir string, port, controller int, settings []string) (*exec.Cmd, error) {
	return append(productionJVM, keepCompilerThreads).Prepare(dir, kafka.Properties(dir, port, controller, settings...))
}
