package cli_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Without the registry, an import would write plain JSON that the topic's consumers cannot read.
func TestConsoleCommandUsesTheBuiltInRegistry(t *testing.T) {
	t.Parallel()
	broker := serveProcess(t, t.Cleanup, t.TempDir(), "--http", "127.0.0.1:0", "-o", "http.api.enable=true")
	schema := filepath.Join(t.TempDir(), "sale.avsc")
	noError(t, os.WriteFile(schema, []byte(`{"type":"record","name":"Sale","fields":[{"name":"id","type":"long"}]}`), 0o600))
	mustRun(t, broker, "topic create sales")
	mustRun(t, broker, "schema register sales-value "+schema)

	v := startConsole(t, nil, "-b", broker)
	v.visit("/console/topics/sales/import", url.Values{"file": {"id\n5\n"}, "format": {"csv"}}, http.StatusOK)
	mustRun(t, broker, "consume sales -e --encoding hex", "00000000010a")
	if file, _ := v.visit("/console/topics/sales/export?format=csv&column=.value.id", nil, http.StatusOK); !strings.Contains(file, "5\r\n") {
		t.Errorf("the export is %q", file)
	}
	if page, _ := v.visit("/console/schemas", nil, http.StatusOK); !strings.Contains(page, "sales-value") {
		t.Errorf("the subject is missing:\n%s", page)
	}

	without := startConsole(t, nil, "-b", broker, "--registry", "none")
	if page, _ := without.visit("/console/schemas", nil, http.StatusOK); !strings.Contains(page, "No schema registry") {
		t.Errorf("with --registry none:\n%s", page)
	}
}
