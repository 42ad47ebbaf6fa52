// Package kafka starts a real Apache Kafka as the reference implementation, and locates its tools and client
// classes. It needs Java 17 and, on first use, Maven: jars are fetched from Maven Central into the user's cache
// directory. It must not depend on what is tested with it.
package kafka

import (
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// ClassPath is one of the sets of jars that pom.xml describes.
type ClassPath string

// The broker 4.4.0, the command line tools 4.3.1, the client classes 4.4.0, and Streams and Connect 4.3.1.
const (
	Server  ClassPath = "server"
	Tools   ClassPath = "tools"
	Clients ClassPath = "clients"
	Apps    ClassPath = "apps"
	// ServerTools adds the admin and console tools of 4.4.0 to Server.
	ServerTools ClassPath = "server-tools"
	// Avro is Apache Avro 1.12.2 and Confluent's schema registry client 7.5.3.
	Avro ClassPath = "avro"
	// TieredStorage has LocalTieredStorage, the plugin of Kafka's own tests.
	TieredStorage ClassPath = "tiered-storage"
	// MirrorMaker is MirrorMaker 2, in the version of the tools.
	MirrorMaker ClassPath = "mirror-maker"
	// Connect is a Kafka Connect worker 4.4.0, with the file connectors and the extension for basic authentication.
	Connect ClassPath = "connect"
	// Debezium is the PostgreSQL connector 3.7.1. It belongs after Connect, because it brings an older Kafka.
	Debezium ClassPath = "debezium"
)

// ErrMissing means that Java or Maven is not installed. The caller should skip the test, or fail in CI.
var ErrMissing = errors.New("kafka: not on this machine")

//go:embed pom.xml
var pom []byte

// Jars returns the directory of a class path and fetches it the first time. $BARNABAS_KAFKA_CACHE says where to keep it.
func Jars(c ClassPath) (string, error) {
	if _, err := exec.LookPath("java"); err != nil {
		return "", fmt.Errorf("%w: %w", ErrMissing, err)
	}
	cache := os.Getenv("BARNABAS_KAFKA_CACHE")
	if cache == "" {
		user, err := os.UserCacheDir()
		if err != nil {
			return "", fmt.Errorf("kafka: %w", err)
		}
		cache = filepath.Join(user, "barnabas", "kafka")
	}
	dir := filepath.Join(cache, fmt.Sprintf("%s-%.4x", c, sha256.Sum256(pom))) // Other versions must not find these jars.
	// The image tests run beside the others, and two Mavens would write the same files. So the whole cache is locked.
	return dir, fillOnce(cache, dir, func() error { return fetch(c, dir) })
}

// fillOnce calls fill with a lock on the directory locked, unless some process has already completed dir.
func fillOnce(locked, dir string, fill func() error) error {
	lock, err := process.LockDir(locked)
	if err != nil {
		return fmt.Errorf("kafka: %w", err)
	}
	defer lock.Close()
	done := filepath.Join(dir, ".complete")
	if _, err := os.Stat(done); err == nil {
		return nil
	}
	if err := fill(); err != nil {
		return err
	}
	return os.WriteFile(done, nil, 0o644)
}

func fetch(c ClassPath, dir string) error {
	maven, err := exec.LookPath("mvn")
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMissing, err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("kafka: %w", err)
	}
	file := filepath.Join(dir, "pom.xml")
	if err := os.WriteFile(file, pom, 0o644); err != nil {
		return fmt.Errorf("kafka: %w", err)
	}
	cmd := exec.Command(maven, "-q", "-B", "-f", file, "-P", string(c), "dependency:copy-dependencies", "-DoutputDirectory="+dir)
	cmd.Env = append(os.Environ(), MavenOptions())
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("kafka: fetch %s: %w\n%s", c, err, out)
	}
	return nil
}

// MavenOptions returns the environment variable that runs Maven in a [SmallJVM].
func MavenOptions() string {
	return "MAVEN_OPTS=" + SmallJVM().String() + " " + os.Getenv("MAVEN_OPTS")
}

// JVM is a list of options for java.
type JVM []string

// SmallJVM lets a test machine run several. A JVM names its performance data file after its process ID, which repeats
// across PID namespaces, and would warn of the collision on standard output. Verifying the bytecode of Kafka's
// jars would take a quarter of each start, and by default the growth of the metaspace causes several full collections.
func SmallJVM() JVM {
	j := JVM{
		"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData",
		"-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", "-XX:MetaspaceSize=256m",
	}
	// Huge pages save three quarters of the page faults. Where the system has none, the option causes a warning or an error.
	if mode, _ := os.ReadFile("/sys/kernel/mm/transparent_hugepage/enabled"); strings.Contains(string(mode), "[madvise]") {
		j = append(j, "-XX:+UseTransparentHugePages")
	}
	return j
}

// String returns the options as variables like MAVEN_OPTS take them.
func (j JVM) String() string { return strings.Join(j, " ") }

// Java returns a command that runs a class in a small JVM.
func Java(c ClassPath, class string, args ...string) (*exec.Cmd, error) {
	return SmallJVM().java(c, nil, class, args...)
}

// java is Java with directories of further classes.
func (j JVM) java(c ClassPath, further []string, class string, args ...string) (*exec.Cmd, error) {
	dir, err := Jars(c)
	if err != nil {
		return nil, err
	}
	path := strings.Join(append([]string{filepath.Join(dir, "*")}, further...), ":")
	return exec.Command("java", slices.Concat(j, []string{"-Dlog4j2.level=WARN", "-cp", path, class}, args)...), nil
}

// Properties returns the configuration of a single-node broker with two ports on 127.0.0.1 and its data under dir.
// Further lines take precedence.
func Properties(dir string, port, controllerPort int, further ...string) string {
	lines := []string{
		"process.roles=broker,controller",
		"node.id=1",
		fmt.Sprintf("controller.quorum.voters=1@127.0.0.1:%d", controllerPort),
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", port, controllerPort),
		fmt.Sprintf("advertised.listeners=PLAINTEXT://127.0.0.1:%d", port),
		"controller.listener.names=CONTROLLER",
		"log.dirs=" + filepath.Join(dir, "data"),
		"offsets.topic.replication.factor=1",
		"transaction.state.log.replication.factor=1",
		"transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1",
		"share.coordinator.state.topic.min.isr=1",
		"group.initial.rebalance.delay.ms=0",
	}
	return strings.Join(append(lines, further...), "\n") + "\n"
}

// startStopTimeout bounds Kafka's startup and shutdown, which can exceed a minute on a busy machine.
const startStopTimeout = 5 * time.Minute

// Broker is a running Kafka.
type Broker struct {
	Addr    string // 127.0.0.1:port
	process process.Process
}

// Start runs a broker on the port with the given server.properties, whose log.dirs is dir/data, and waits until it takes
// connections. An empty data directory is formatted first. Plugins are directories of classes that the properties name.
func Start(dir string, port int, properties string, plugins ...string) (*Broker, error) {
	return DefaultFormat().Start(dir, port, properties, plugins...)
}

const clusterID = "AAAAAAAAAAAAAAAAAAAAAQ"

// Format is a list of flags for "kafka-storage format".
type Format []string

// DefaultFormat is the one that [Start] uses.
func DefaultFormat() Format { return Format{"--cluster-id=" + clusterID} }

// Standalone makes the node the only voter of a dynamic quorum.
func Standalone() Format { return append(DefaultFormat(), "--standalone") }

// Start is like the function [Start], and formats with these flags.
func (f Format) Start(dir string, port int, properties string, plugins ...string) (*Broker, error) {
	file, isFormatted, err := writeProperties(dir, properties)
	if err != nil {
		return nil, err
	}
	class, args := "kafka.Kafka", []string{file}
	if !isFormatted {
		classes, err := compile(Server, ownSources, "java/FormatAndServe.java")
		if err != nil {
			return nil, err
		}
		class, args = "FormatAndServe", append([]string{file, "format", "-c", file}, f...)
		plugins = append([]string{classes}, plugins...)
	}
	cmd, err := SmallJVM().java(Server, plugins, class, args...)
	if err != nil {
		return nil, err
	}
	return run(cmd, port)
}

// writeProperties writes dir/server.properties.
func writeProperties(dir, properties string) (file string, isFormatted bool, err error) {
	file = filepath.Join(dir, "server.properties")
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(file, []byte(properties), 0o644)); err != nil {
		return "", false, fmt.Errorf("kafka: %w", err)
	}
	_, err = os.Stat(filepath.Join(dir, "data", "meta.properties"))
	return file, err == nil, nil
}

// Prepare writes dir/server.properties, formats an empty data directory, and returns the command that runs the broker.
// Unlike [Start], it formats in a JVM of its own, so that measurements of the broker do not include that.
func (j JVM) Prepare(dir, properties string) (*exec.Cmd, error) {
	file, isFormatted, err := writeProperties(dir, properties)
	if err != nil {
		return nil, err
	}
	if !isFormatted {
		format, err := j.java(Server, nil, "kafka.tools.StorageTool", "format", "-t", clusterID, "-c", file)
		if err != nil {
			return nil, err
		}
		if out, err := format.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("kafka: format: %w\n%s", err, out)
		}
	}
	return j.java(Server, nil, "kafka.Kafka", file)
}

// run starts a server and waits until it takes connections.
func run(cmd *exec.Cmd, port int) (*Broker, error) {
	b := &Broker{Addr: fmt.Sprintf("127.0.0.1:%d", port)}
	if err := b.process.Start(cmd); err != nil {
		return nil, fmt.Errorf("kafka: %w", err)
	}
	return b, b.process.AwaitListener(b.Addr, startStopTimeout)
}

// Stop ends the broker cleanly and waits for it.
func (b *Broker) Stop() error {
	if err := b.process.Stop(startStopTimeout); !errors.As(err, new(*exec.ExitError)) {
		return err
	}
	return nil // Java exits with a nonzero status after SIGTERM.
}

// Kill ends the broker as kill -9 does and waits for it.
func (b *Broker) Kill() error { return b.process.Kill() }
