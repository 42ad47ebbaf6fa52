//go:build images

// Package images unpacks the images of "make release" and runs them without a container engine. Each container gets an overlay
// root and its own PID, network and UTS namespaces, on a bridge that has no route to the machine. "make test-images" runs it.
package images

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
)

var dist = flag.String("dist", "../../../dist", "the output directory of make release")

const (
	// scratchVariable names the directory for images and containers, in the process that has its own namespaces.
	scratchVariable = "BARNABAS_TEST_SCRATCH"
	// gateway is the address at which containers reach the test.
	gateway = "10.0.0.1"
)

var minimal, compatible image

func TestMain(m *testing.M) {
	flag.Parse()
	scratch := os.Getenv(scratchVariable)
	if scratch == "" {
		if err := rerunInNamespaces(); err != nil {
			log.Fatal(err)
		}
		return
	}
	err := shell(`mount -t tmpfs tmpfs "$1"; ip link set lo up
		ip link add br0 address 02:00:00:00:00:01 type bridge; ip address add $2/24 dev br0; ip link set br0 up`, scratch, gateway)
	if err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(minimal.unpack(scratch, "image"), compatible.unpack(scratch, "kafka-image")); err != nil {
		log.Fatal(err)
	}
	m.Run()
}

func rerunInNamespaces() error {
	for _, jars := range []kafka.ClassPath{kafka.Server39, kafka.Server} { // They cannot be fetched from inside.
		if _, err := kafka.Jars(jars); err != nil {
			return err
		}
	}
	scratch, err := os.MkdirTemp("", "images")
	if err != nil {
		return err
	}
	defer os.Remove(scratch)
	cmd := exec.Command("unshare", append([]string{"--mount-proc", "--net", "--pid", "--kill-child"}, os.Args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), scratchVariable+"="+scratch), os.Stdout, os.Stderr
	return cmd.Run()
}

type image struct {
	root   string
	Config struct {
		User, WorkingDir     string
		Env, Entrypoint, Cmd []string
		Volumes              map[string]struct{}
	}
}

func (i *image) unpack(scratch, kind string) error {
	archives, _ := filepath.Glob(fmt.Sprintf("%s/*-linux-%s.%s.tar", *dist, runtime.GOARCH, kind))
	if len(archives) != 1 {
		return fmt.Errorf("%s has %d files *.%s.tar for this machine, want 1: empty it and run make release", *dist, len(archives), kind)
	}
	read := func(name string, into any) error {
		text, err := exec.Command("tar", "-xOf", archives[0], name).Output()
		return errors.Join(err, json.Unmarshal(text, into))
	}
	var manifests [1]struct {
		Config string
		Layers [1]string
	}
	if err := read("manifest.json", &manifests); err != nil {
		return err
	}
	i.root = filepath.Join(scratch, kind)
	err := shell(`mkdir "$3"; tar -xOf "$1" "$2" | tar -xzp --numeric-owner -C "$3"`, archives[0], manifests[0].Layers[0], i.root)
	return errors.Join(err, read(manifests[0].Config, i))
}

func shell(script string, args ...string) error {
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return nil
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for", what)
		}
	}
}

func wantText(t testing.TB, got string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in:\n%s", want, got)
		}
	}
}

// forward relays connections like a published port, and returns the address on which it listens.
func forward(t testing.TB, from, to string) string {
	l, err := net.Listen("tcp", from)
	must(t, err)
	t.Cleanup(func() { l.Close() })
	relay := func(dst, src net.Conn) {
		_, _ = io.Copy(dst, src) // The peers see any failure as a closed connection.
		dst.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := net.Dial("tcp", to)
			if err != nil {
				client.Close()
				continue
			}
			go relay(client, server)
			go relay(server, client)
		}
	}()
	return l.Addr().String()
}

// roundTrip produces a record and consumes it in a group, as an application on the host does.
func roundTrip(t testing.TB, address string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.AllowAutoTopicCreation(), kgo.ConsumerGroup("app"),
		kgo.MetadataMinAge(50*time.Millisecond))
	must(t, err)
	defer client.Close()
	must(t, client.ProduceSync(ctx, &kgo.Record{Topic: "letters", Value: []byte("hello")}).FirstErr())
	client.AddConsumeTopics("letters")
	must(t, client.PollRecords(ctx, 1).Err())
}
