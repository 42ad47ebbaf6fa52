package node

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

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
	return StartKafkaFormatted(t, kafka.DefaultFormat(), dir, port, properties, plugins...)
}

// StartKafkaFormatted is [StartKafkaWith] with other flags for the format.
func StartKafkaFormatted(t *testing.T, f kafka.Format, dir string, port int, properties string, plugins ...string) *kafka.Broker {
	t.Helper()
	b, err := f.Start(dir, port, properties, plugins...)
	mustHaveJava(t, err)
	t.Cleanup(func() { _ = b.Kill() }) // It fails if the test has already stopped the broker.
	return b
}

func mustHaveJava(t *testing.T, err error) {
	t.Helper()
	if errors.Is(err, kafka.ErrMissing) {
		Missing(t, "Java or Maven")
	}
	must(t, err)
}

// Jars fetches the jars of a class path with [kafka.Jars], and returns them as an entry for java's option -cp.
func Jars(t *testing.T, c kafka.ClassPath) string {
	t.Helper()
	dir, err := kafka.Jars(c)
	mustHaveJava(t, err)
	return filepath.Join(dir, "*")
}

// JavaClassPath compiles Java files with [kafka.Classes], and returns the class path that runs them.
func JavaClassPath(t *testing.T, c kafka.ClassPath, files ...string) string {
	t.Helper()
	jars := Jars(t, c)
	classes, err := kafka.Classes(c, files...)
	mustHaveJava(t, err)
	return classes + ":" + jars
}

// toolTimeout ends a tool that hangs.
const toolTimeout = 3 * time.Minute

// idleToolboxes are the JVMs that a package's tests share. There are as many as tools have run at once.
var idleToolboxes = make(chan *kafka.Toolbox, 64)

// KafkaTool runs one of Kafka's command line tools in a shared JVM, and returns its output and exit code.
func KafkaTool(t *testing.T, class string, args ...string) (printed string, code int) {
	t.Helper()
	var b *kafka.Toolbox
	var err error
	select {
	case b = <-idleToolboxes:
	default:
		b, err = kafka.StartToolbox()
		mustHaveJava(t, err)
		AtExit(b.Close)
	}
	ctx, cancel := context.WithTimeout(t.Context(), toolTimeout)
	defer cancel()
	printed, code, err = b.Run(ctx, class, args...)
	must(t, err)
	idleToolboxes <- b
	return printed, code
}
