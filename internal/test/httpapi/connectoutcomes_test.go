package httpapi_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeDefinition(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "connector.json")
	must(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func TestConnectorSecretsStayOutOfTheHistory(t *testing.T) {
	t.Parallel()
	c, worker, server := startWithWorker(t, secured...)
	file := writeDefinition(t, `{"name": "cache", "initial_state": "stopped", "config": {"connector.class": "a.Sink", "tasks.max": 3,
		"redis.uri": "redis://castle@cache", "dsn": "olga:castle@tcp(db:3306)/shop", "http.url": "https://hooks.chat.example/castle",
		"hmac.key": "castle", "column.mask.hash.SHA-256.with.salt.castle": "users.name", "door": "unrecognized"}}`)

	c.run("admin", "connect", "create", file, "--connect-url", server.URL).expect(t, 0, "redis://(hidden)@cache").
		expect(t, 0, "door: (none) -> unrecognized").expect(t, 0, "initial_state: (none) -> STOPPED").lacks(t, "castle")
	response{body: worker.takeChanges()}.expect(t, 0, `"initial_state":"STOPPED"`).expect(t, 0, "with.salt.castle").lacks(t, "(hidden)")
	c.run("admin", "connect", "delete", "sink", "--connect-url", server.URL).expect(t, 0, "deleted")

	c.run("admin", "history", "connector", "--json").expect(t, 0, `"door"`).expect(t, 0, "(not recorded)").expect(t, 0, "a.Sink").
		lacks(t, "castle", "unrecognized", "jdbc:x")
	response{body: c.nodes[0].Log()}.lacks(t, "castle", "unrecognized")
}

func TestConnectWorkerQualifiesAChange(t *testing.T) {
	t.Parallel()
	c, worker, server := startWithWorker(t, secured...)
	n := c.nodes[0]
	run := func(args ...string) response {
		return c.run("admin", append([]string{"connect", "--connect-url", server.URL}, args...)...)
	}
	// respond sets the response to changes. The connector is stopped, and has one offset.
	respond := func(status int, body string) {
		worker.set(func() {
			worker.intercept = func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.Method != http.MethodGet:
					w.WriteHeader(status)
					fmt.Fprint(w, body)
				case r.URL.Path == "/connector-plugins":
					fmt.Fprint(w, `[{"class":"a.Sink"}]`)
				case !strings.HasPrefix(r.URL.Path, "/connectors/sink") && r.URL.Path != "/":
					w.WriteHeader(http.StatusNotFound)
				case strings.HasSuffix(r.URL.Path, "/config"):
					fmt.Fprint(w, sinkSettings)
				default:
					fmt.Fprint(w, `{"connector":{"state":"STOPPED"},"offsets":[{"partition":{"url":"http://db/unrecognized"},"offset":{"lsn":77}}]}`)
				}
			}
		})
	}

	respond(http.StatusInternalServerError, `{"message":"IO Error trying to forward REST request: java.io.EOFException"}`)
	run("pause", "sink").expect(t, 1, "may still take effect")
	c.run("admin", "history", "connector").expect(t, 0, "connector paused").expect(t, 0, "outcome: (none) -> unknown")
	respond(http.StatusBadGateway, "<html>")
	n.submit("admin", "/connector/resume?name=sink").expect(t, 200, "The change may have been made").lacks(t, "did not work")
	c.run("admin", "history", "connector").expect(t, 0, "connector resumed")

	respond(http.StatusOK, `{"message":"The offsets for this connector have been reset successfully"}`)
	run("reset-offsets", "sink").expect(t, 0, "unrecognized").lacks(t, "the worker says")
	c.run("admin", "history", "connector").expect(t, 0, `{"lsn":77}`).lacks(t, "unrecognized")
	respond(http.StatusOK, `{"message":"They have been reset successfully. However, external offsets need to be manually reset."}`)
	run("reset-offsets", "sink").expect(t, 0, "external offsets need to be manually reset")
	n.submit("admin", "/connector/reset-offsets?name=sink", "confirm", "sink").expect(t, 200, "external offsets need to be manually reset")

	respond(http.StatusBadRequest, `{"message":"Failed to find any class that implements Connector and which name matches a.Snk: PluginDesc{"}`)
	run("create", writeDefinition(t, `{"name": "x", "connector.class": "a.Snk"}`)).
		expect(t, 1, "has no plugin a.Snk").expect(t, 1, "It has a.Sink").lacks(t, "PluginDesc")
}
