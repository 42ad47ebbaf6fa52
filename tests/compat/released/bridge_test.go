//go:build integration

package released

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// openBridge starts a tower, and a broker that is the mesh's only store.
func openBridge(t *testing.T, dir string) (*mesh, *load) {
	m, file := newMesh(t, dir), filepath.Join(t.TempDir(), "mesh.zpl")
	text := fmt.Sprintf("beacon\n    pub_address = %q\n    sub_address = %q\n    bind = \"tcp://127.0.0.1:*\"\n    address = \"127.0.0.1\"\n", m.flags[1], m.flags[3])
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return m, openBroker(t, dir, "dafka.enable=true", "dafka.config="+file)
}

// fillBridge leaves a topic that a durable Dafka producer has written, and one that is published to the mesh.
func fillBridge(t *testing.T, dir string) {
	m, l := openBridge(t, dir)
	l.ok(m.produce("sensors", "one\ntwo\n\nfour\n"))
	l.topic("letters", 1, "dafka.publish=true")
	for _, value := range []string{"first", "second", "third"} {
		l.ok(l.kgo.ProduceSync(t.Context(), &kgo.Record{Topic: "letters", Value: []byte(value)}).FirstErr())
	}
	m.consume(m.positions(), "--from-beginning", "-n", "2")
	l.node.Stop()
}

// describeBridge shows that the producer keeps its partition, and the consumer its position.
func describeBridge(t *testing.T, dir string) string {
	m, l := openBridge(t, dir)
	l.ok(m.produce("sensors", "five\n"))
	var out strings.Builder
	for _, r := range l.read("sensors") {
		fmt.Fprintf(&out, "sensors %d/%d %q\n", r.Partition, r.Offset, r.Value)
	}
	return out.String() + "from the position:\n" + m.consume(m.positions(), "-n", "1") + "from the beginning:\n" + m.consume("--from-beginning", "--json", "-n", "3")
}
