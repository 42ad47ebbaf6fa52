//go:build integration

package packages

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

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestMain(m *testing.M) { node.Main(m) }

// messages are the first cells of the table rows in docs/troubleshooting.md.
type messages map[string]*regexp.Regexp

func readMessages(t *testing.T) messages {
	t.Helper()
	all := messages{}
	for _, m := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllStringSubmatch(readRepoFile(t, "docs/troubleshooting.md"), -1) {
		all[m[1]] = regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(m[1]), "…", ".*"))
	}
	return all
}

// expectFrom runs a command that must fail, and removes the message that it prints from the set.
func (all messages) expectFrom(t *testing.T, args ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, node.Binary(t), args...)
	cmd.Stdin = strings.NewReader("hello\n")
	output, err := cmd.CombinedOutput()
	if err == nil || ctx.Err() != nil {
		t.Errorf("%q did not fail: %v\n%s", args, ctx.Err(), output)
		return
	}
	for text, pattern := range all {
		if pattern.Match(output) {
			delete(all, text)
			return
		}
	}
	t.Errorf("%q prints no message of the page that is still unaccounted for:\n%s", args, output)
}

// expectFromServe does the same for a broker that must fail to start.
func (all messages) expectFromServe(t *testing.T, dirs string, args ...string) {
	t.Helper()
	all.expectFrom(t, append(node.Serve{Data: dirs}.Args(), args...)...)
}

// Users search the page for the text of an error, so it must be current.
func TestTroubleshootingPageQuotesRealMessages(t *testing.T) {
	t.Parallel()
	all := readMessages(t)
	fresh := func() string { return filepath.Join(t.TempDir(), "data") }
	port := node.FreePort(t)
	n := node.Start(t, "auto.create.topics.enable=false")
	all.expectFrom(t, "topic", "list", "-b", "127.0.0.1:"+strconv.Itoa(port))
	all.expectFrom(t, "topic", "create", "letters", "--replicas", "3", "-b", n.Addr)
	all.expectFrom(t, "produce", "letters", "-b", n.Addr)
	all.expectFromServe(t, n.Data)
	all.expectFromServe(t, fresh(), "--listen", n.Addr)
	all.expectFromServe(t, fresh(), "-o", "num.partition=3")
	all.expectFromServe(t, fresh(), "-o", "listeners=SASL_PLAINTEXT://127.0.0.1:0")
	all.expectFromServe(t, fresh(), "-o", "listeners=SASL_PLAINTEXT://127.0.0.1:0", "-o", "sasl.enabled.mechanisms=SCRAM-SHA-512", "-o", "cluster.join=127.0.0.1:"+strconv.Itoa(port))
	all.expectFromServe(t, fresh(), "-o", "authorizer.class.name=org.example.Castle")

	n.CLI().Run("topic create letters -p 12")
	n.Stop()
	all.expectFromServe(t, n.Data, "--node-id", "2")
	all.expectFromServe(t, fresh()+","+n.Data)
	all.expectFromServe(t, n.Data+","+copyDataDir(t, n.Data))
	all.expectFromServe(t, copyDataDir(t, n.Data, "__cluster_metadata-0"))
	all.expectFromServe(t, copyDataDir(t, n.Data, "meta.properties"))
	other := copyDataDir(t, n.Data, "__cluster_metadata-0")
	editFile(t, filepath.Join(other, "meta.properties"), func(b []byte) []byte {
		return regexp.MustCompile(`(?m)^cluster.id=.*$`).ReplaceAll(b, []byte("cluster.id=AAAAAAAAAAAAAAAAAAAAAQ"))
	})
	all.expectFromServe(t, other)
	editFile(t, filepath.Join(other, "meta.properties"), func(b []byte) []byte { return b[len("#crc32c=01234567\n"):] })
	all.expectFromServe(t, n.Data+","+other)

	all.expectInCluster(t, n.Data)
	all.expectFromSecuredListeners(t)

	const log = "__cluster_metadata-0/00000000000000000000.log"
	old, broken := copyDataDir(t, n.Data), copyDataDir(t, n.Data)
	editFile(t, filepath.Join(old, log), func(b []byte) []byte { return b[:300] })
	all.expectFromServe(t, old)
	for _, dir := range []string{broken, n.Data} {
		editFile(t, filepath.Join(dir, log), func(b []byte) []byte {
			b[300] ^= 0xff
			return b
		})
		all.expectFromServe(t, dir)
	}
	for text := range all {
		t.Errorf("the page has a message that no command of this test prints: %s", text)
	}
}

// expectFromSecuredListeners connects with wrong or missing TLS and SASL settings.
func (all messages) expectFromSecuredListeners(t *testing.T) {
	t.Helper()
	const keystore = "../../../internal/security/keystore/testdata/server.pem" // It is self-signed, for 127.0.0.1.
	n := node.Start(t, "listeners=SSL://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms=SCRAM-SHA-512",
		"ssl.keystore.location="+keystore, "ssl.truststore.location="+keystore, "ssl.client.auth=required")
	properties := filepath.Join(t.TempDir(), "client.properties")
	must(t, os.WriteFile(properties, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=olga\nsasl.password=wrong\n"), 0o600))
	all.expectFrom(t, "topic", "list", "-b", n.Addrs[0], "--tls")
	all.expectFrom(t, "topic", "list", "-b", n.Addrs[0], "--ca", keystore)
	all.expectFrom(t, "topic", "list", "-b", n.Addrs[1])
	all.expectFrom(t, "topic", "list", "-b", n.Addrs[1], "--command-config", properties)
}

// expectInCluster starts nodes with wrong data directories in a cluster of three voters. The directory foreign belongs to another cluster.
func (all messages) expectInCluster(t *testing.T, foreign string) {
	t.Helper()
	first := node.Start(t)
	first.Stop()
	alone := copyDataDir(t, first.Data)
	first.Again()
	last := node.Start(t, "cluster.join="+first.Addr)
	node.Start(t, "cluster.join="+first.Addr)
	first.CLI().AwaitHealthy(time.Minute)
	all.expectFromServe(t, foreign, "--join", first.Addr)
	first.Stop()
	all.expectFromServe(t, filepath.Join(t.TempDir(), "wiped"), "--listen", first.Addr)
	all.expectFromServe(t, alone, "--listen", first.Addr)
	last.Stop()
	all.expectFromServe(t, copyDataDir(t, last.Data, "__cluster_metadata-0/quorum-state"))
}

// copyDataDir returns a copy of a data directory without the named entries.
func copyDataDir(t *testing.T, dir string, without ...string) string {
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

func editFile(t *testing.T, file string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, change(b), 0o600); err != nil {
		t.Fatal(err)
	}
}
