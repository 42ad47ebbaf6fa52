//go:build integration

package deploy

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/kafka"
	"github.com/barnabas-log/barnabas/tests/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// messages are those that begin a row in a table of docs/troubleshooting.md.
type messages map[string]*regexp.Regexp

func readMessages(t *testing.T) messages {
	t.Helper()
	all := messages{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllStringSubmatch(read(t, "docs/troubleshooting.md"), -1) {
		all[m[1]] = regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(m[1]), "…", ".*"))
	}
	return all
}

// from runs a command that fails, and strikes out the message that it prints.
func (all messages) from(t *testing.T, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, node.Binary(t), args...)
	cmd.Stdin = strings.NewReader("hello\n")
	said, err := cmd.CombinedOutput()
	if err == nil || ctx.Err() != nil {
		t.Errorf("%q did not fail: %v\n%s", args, ctx.Err(), said)
		return
	}
	for text, pattern := range all {
		if pattern.Match(said) {
			delete(all, text)
			return
		}
	}
	t.Errorf("%q says what is not on the page, or there for another reason:\n%s", args, said)
}

// serve does so with a broker that cannot start.
func (all messages) serve(t *testing.T, dirs string, args ...string) {
	t.Helper()
	all.from(t, append([]string{"serve", "--data-dir", dirs, "--listen", "127.0.0.1:0", "--http", "off"}, args...)...)
}

// Each message that users may look up is one that the binary prints today.
func TestTroubleshooting(t *testing.T) {
	t.Parallel()
	all := readMessages(t)
	fresh := func() string { return filepath.Join(t.TempDir(), "data") }
	port, err := kafka.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	n := node.Start(t, "auto.create.topics.enable=false")
	all.from(t, "topic", "list", "-b", "127.0.0.1:"+strconv.Itoa(port))
	all.from(t, "topic", "create", "letters", "--replicas", "3", "-b", n.Addr)
	all.from(t, "produce", "letters", "-b", n.Addr)
	all.serve(t, n.Data)
	all.serve(t, fresh(), "--listen", n.Addr)
	all.serve(t, fresh(), "-o", "num.partition=3")
	all.serve(t, fresh(), "-o", "listeners=SASL_PLAINTEXT://127.0.0.1:0")
	all.serve(t, fresh(), "-o", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "-o", "sasl.enabled.mechanisms=SCRAM-SHA-512", "-o", "cluster.join=127.0.0.1:"+strconv.Itoa(port))
	all.serve(t, fresh(), "-o", "authorizer.class.name=org.example.Castle")

	if said, err := exec.Command(node.Binary(t), "topic", "create", "letters", "-p", "12", "-b", n.Addr).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	n.Stop()
	all.serve(t, n.Data, "--node-id", "2")
	all.serve(t, fresh()+","+n.Data)
	all.serve(t, n.Data+","+copied(t, n.Data))
	all.serve(t, copied(t, n.Data, "__cluster_metadata-0"))
	all.serve(t, copied(t, n.Data, "meta.properties"))
	other := copied(t, n.Data, "__cluster_metadata-0")
	edit(t, filepath.Join(other, "meta.properties"), func(b []byte) []byte {
		return regexp.MustCompile(`(?m)^cluster.id=.*$`).ReplaceAll(b, []byte("cluster.id=AAAAAAAAAAAAAAAAAAAAAQ"))
	})
	all.serve(t, n.Data+","+other)

	all.amongThree(t, n.Data)

	const log = "__cluster_metadata-0/00000000000000000000.log"
	old, broken := copied(t, n.Data), copied(t, n.Data)
	edit(t, filepath.Join(old, log), func(b []byte) []byte { return b[:300] })
	all.serve(t, old)
	for _, dir := range []string{broken, n.Data} {
		edit(t, filepath.Join(dir, log), func(b []byte) []byte {
			b[300] ^= 0xff
			return b
		})
		all.serve(t, dir)
	}
	for text := range all {
		t.Errorf("the page has a message that nothing here prints: %s", text)
	}
}

// amongThree starts nodes with wrong directories beside three that vote; foreign is one of another cluster.
func (all messages) amongThree(t *testing.T, foreign string) {
	t.Helper()
	first := node.Start(t)
	first.Stop()
	alone := copied(t, first.Data)
	first.Again()
	last := node.Start(t, "cluster.join="+first.Addr)
	node.Start(t, "cluster.join="+first.Addr)
	if said, err := exec.Command(node.Binary(t), "cluster", "status", "--wait", "1m", "-b", first.Addr).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	all.serve(t, foreign, "--join", first.Addr)
	first.Stop()
	all.serve(t, filepath.Join(t.TempDir(), "wiped"), "--listen", first.Addr)
	all.serve(t, alone, "--listen", first.Addr)
	last.Stop()
	all.serve(t, copied(t, last.Data, "__cluster_metadata-0/quorum-state"))
}

// copied is a copy of a data directory without some of what is in it.
func copied(t *testing.T, dir string, without ...string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(to, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	for _, name := range without {
		if err := os.RemoveAll(filepath.Join(to, name)); err != nil {
			t.Fatal(err)
		}
	}
	return to
}

func edit(t *testing.T, file string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, change(b), 0o600); err != nil {
		t.Fatal(err)
	}
}
