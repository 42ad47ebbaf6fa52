//go:build integration

package openapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const schemathesisVersion = "4.32.5"

func TestMain(m *testing.M) { node.Main(m) }

// installSchemathesis returns the directory of the package and its dependencies, which stay in the user's cache.
func installSchemathesis(t *testing.T, python string) string {
	cache, err := os.UserCacheDir()
	must(t, err)
	dir := filepath.Join(cache, "barnabas", "schemathesis-"+schemathesisVersion)
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	must(t, os.MkdirAll(filepath.Dir(dir), 0o755))
	partial, err := os.MkdirTemp(filepath.Dir(dir), "partial")
	must(t, err)
	defer os.RemoveAll(partial)
	if out, err := exec.Command(python, "-m", "pip", "install", "-q", "--no-compile", "--target", partial, "schemathesis=="+schemathesisVersion).CombinedOutput(); err != nil {
		t.Fatalf("pip: %v\n%s", err, out)
	}
	must(t, os.Rename(partial, dir))
	return dir
}

// TestGeneratedRequests checks that no request causes a server error, and that every response matches the document.
func TestGeneratedRequests(t *testing.T) {
	python := node.Tool(t, "python3")
	packages := installSchemathesis(t, python)
	address := node.FreeAddr(t)
	base := "http://" + address
	node.Start(t, "http.listen="+address, "durability=os", "offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
	send := func(method, path, body string) []byte {
		q, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
		must(t, err)
		q.Header.Set("Content-Type", "application/json")
		r, err := http.DefaultClient.Do(q)
		must(t, err)
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		if err != nil || r.StatusCode >= 300 {
			t.Fatalf("%s %s: %s %s %v", method, path, r.Status, text, err)
		}
		return text
	}
	var clusters struct {
		Data []struct {
			ID string `json:"cluster_id"`
		}
	}
	must(t, json.Unmarshal(send("GET", "/v3/clusters", ""), &clusters))
	send("POST", "/topics/letters", `{"records":[{"value":"MQ=="}]}`)
	send("POST", "/consumers/castle", `{"name":"k"}`)
	send("POST", "/consumers/castle/instances/k/assignments", `{"partitions":[{"topic":"letters","partition":0}]}`)
	send("POST", "/consumers/castle/instances/k/offsets", `{"offsets":[{"topic":"letters","partition":0,"offset":0}]}`)

	// Random names would end every request with a 404, and a random timeout would make polls wait.
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "schemathesis.toml"), fmt.Appendf(nil, `[parameters]
"path.cluster" = %q
"path.topic" = "letters"
"path.partition" = 0
"path.broker" = 1
"path.group" = "castle"
"path.instance" = "k"
"path.name" = "compression.type"
"query.timeout" = 0
`, clusters.Data[0].ID), 0o644))
	// An event stream never ends, and the other excluded operations would delete or inflate what the rest need.
	const excluded = `/events$|^(DELETE|PATCH) .*(\{topic\}|\{instance\})$`
	run := exec.CommandContext(t.Context(), python, "-c", "from schemathesis.cli import schemathesis; schemathesis()", "run", base+"/openapi.json",
		"--seed", "1", "--max-examples", "4", "--phases", "fuzzing", "--mode", "all", "--no-shrink", "--exclude-name-regex", excluded, "--suppress-health-check", "all",
		"--checks", "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance")
	run.Dir, run.Env = dir, append(os.Environ(), "PYTHONPATH="+packages, "PYTHONDONTWRITEBYTECODE=", "NO_PROXY=127.0.0.1")
	out, err := run.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Fatal(err)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
