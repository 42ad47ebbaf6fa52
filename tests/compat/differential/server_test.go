//go:build integration

package differential

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/wire"
)

func TestMain(m *testing.M) { node.Main(m) }

// recordedDirs holds the data directories that this run has recorded.
var recordedDirs sync.Map

// process is a running broker, Kafka's or ours.
type process interface {
	Stop() error
	Kill() error
}

// server is the broker that a script is played on.
type server struct {
	t                    *testing.T
	kafka                bool
	dir                  string
	port, controllerPort int
	usersPort            int
	properties           string
	plugin               string
	barnabas             *node.Node // Not started if kafka is set.
	running              process
}

func newServer(t *testing.T, s *script, useKafka bool) *server {
	b := &server{t: t, kafka: useKafka, dir: t.TempDir(), plugin: s.plugin}
	b.port, b.controllerPort, b.usersPort = node.FreePort(t), node.FreePort(t), node.FreePort(t)
	properties := strings.Join(s.properties, "\n")
	if slices.ContainsFunc(s.steps, func(st step) bool { return st.verb == "call" && st.api.Key == wire.ProduceKey }) {
		// The records are years old, so the first retention check would delete them during a slow run. A script can override this.
		properties = "log.initial.task.delay.ms=3600000\n" + properties
	}
	if strings.Contains(properties, "${deaf}") {
		properties = strings.ReplaceAll(properties, "${deaf}", strconv.Itoa(unresponsivePort(t)))
	}
	properties = strings.NewReplacer("${dir}", b.dir, "${port}", strconv.Itoa(b.port), "${controller}", strconv.Itoa(b.controllerPort), "${users}", strconv.Itoa(b.usersPort)).Replace(properties)
	b.properties = kafka.Properties(b.dir, b.port, b.controllerPort, properties)
	b.barnabas = node.New(t)
	b.barnabas.Config = filepath.Join(b.dir, "server.properties")
	return b
}

// unresponsivePort returns a local port that accepts connections and never responds.
func unresponsivePort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().(*net.TCPAddr).Port
}

// begin starts the broker for the first time, and stops it at the end of the test.
func (b *server) begin() {
	b.t.Helper()
	if err := b.start(); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() {
		if err := b.running.Stop(); err != nil {
			b.t.Error(err)
		}
	})
}

func (b *server) start() (err error) {
	if b.kafka {
		var plugins []string
		if b.plugin != "" {
			classes, err := kafka.Classes(kafka.Server, "java/"+b.plugin+".java")
			if err != nil {
				return err
			}
			plugins = append(plugins, classes)
		}
		if strings.Contains(b.properties, "LocalTieredStorage") {
			jars, err := kafka.Jars(kafka.TieredStorage)
			if err != nil {
				return err
			}
			plugins = append(plugins, filepath.Join(jars, "*"))
		}
		b.running, err = kafka.Start(b.dir, b.port, b.properties, plugins...)
		return err
	}
	if err := os.WriteFile(b.barnabas.Config, []byte(b.properties), 0o644); err != nil {
		return err
	}
	b.barnabas.Again()
	b.running = barnabasProcess{b.barnabas}
	return nil
}

func (b *server) address() string { return fmt.Sprintf("127.0.0.1:%d", b.port) }

func (b *server) usersAddress() string { return fmt.Sprintf("127.0.0.1:%d", b.usersPort) }

// settle gives Kafka's broker time to apply metadata that the controller has already acknowledged. There is no event
// to wait for.
func (b *server) settle() {
	if b.kafka {
		time.Sleep(500 * time.Millisecond)
	}
}

// restart stops or kills the broker and starts it again.
func (b *server) restart(kill bool) error {
	end := b.running.Stop
	if kill {
		end = b.running.Kill
	}
	if err := end(); err != nil {
		return err
	}
	return b.start()
}

// breakDir replaces a data directory with a file.
func (b *server) breakDir(dir string, running bool) error {
	at := filepath.Join(b.dir, dir)
	replace := func() error { return errors.Join(os.Rename(at, at+".kept"), os.WriteFile(at, nil, 0o644)) }
	if running {
		return replace()
	}
	if err := errors.Join(b.running.Stop(), replace()); err != nil {
		return err
	}
	return b.start()
}

// restoreDir undoes breakDir.
func (b *server) restoreDir(dir string) error {
	at := filepath.Join(b.dir, dir)
	if err := errors.Join(b.running.Stop(), os.Remove(at), os.Rename(at+".kept", at)); err != nil {
		return err
	}
	return b.start()
}

// barnabasProcess adapts a node, which reports its failures to the test itself.
type barnabasProcess struct{ node *node.Node }

func (p barnabasProcess) Stop() error { p.node.Stop(); return nil }
func (p barnabasProcess) Kill() error { p.node.Kill(); return nil }

// makeData lets Kafka write a data directory for scripts to start from, once per run, as testdata/data/NAME.txt
// describes.
func makeData(t *testing.T, name string) {
	t.Helper()
	if _, done := recordedDirs.LoadOrStore(name, true); done {
		return
	}
	s, err := parseScript(filepath.Join("testdata", "data", name+".txt"), name)
	if err != nil {
		t.Fatal(err)
	}
	b := newServer(t, s, true)
	b.begin()
	outcomes, err := play(s, b, newNormalizer(b.dir, b.port, b.controllerPort))
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range outcomes {
		t.Logf("%s: %v", o.step, o.response)
	}
	if err := b.running.Stop(); err != nil {
		t.Fatal(err)
	}
	to := filepath.Join("testdata", "data", name)
	if err := os.RemoveAll(to); err != nil {
		t.Fatal(err)
	}
	if err := copyData(filepath.Join(b.dir, "data"), to, false); err != nil {
		t.Fatal(err)
	}
}

// cleanFile is Kafka's clean shutdown marker.
const cleanFile = ".kafka_cleanshutdown"

// copyData copies a data directory without the lock file and the indexes. If unclean is set, it also omits the clean
// shutdown marker.
func copyData(from, to string, unclean bool) error {
	return filepath.WalkDir(from, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		at := filepath.Join(to, rel)
		name := d.Name()
		switch {
		case d.IsDir():
			return os.MkdirAll(at, 0o755)
		case name == ".lock" || strings.HasSuffix(name, ".index") || strings.HasSuffix(name, ".timeindex") || unclean && name == cleanFile:
			return nil
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(at, b, 0o644)
	})
}
