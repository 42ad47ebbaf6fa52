package kafkaapi

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

var rewrite = flag.Bool("rewrite", false, "write the table of APIs in docs/compatibility.md anew")

const (
	compatibilityPage = "../../../docs/compatibility.md"
	tableBegins       = "<!-- begin: made by internal/server/kafkaapi -->\n"
	tableEnds         = "<!-- end: made by internal/server/kafkaapi -->\n"
)

// The API table in the documentation is generated from the APIs that are served.
func TestCompatibilityPageListsServedAPIs(t *testing.T) {
	b, err := os.ReadFile(compatibilityPage)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok1 := strings.Cut(string(b), tableBegins)
	_, after, ok2 := strings.Cut(rest, tableEnds)
	if !ok1 || !ok2 {
		t.Fatal("docs/compatibility.md has no place for the table")
	}
	want := before + tableBegins + apiTable(t) + tableEnds + after
	if *rewrite {
		if err := os.WriteFile(compatibilityPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if want != string(b) {
		t.Error("docs/compatibility.md is not what is served: run go test ./internal/server/kafkaapi -rewrite")
	}
}

func apiTable(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("| Key | API | Kafka 4.4.0 | Barnabas | Remarks |\n|---:|---|---|---|---|\n")
	notes, served := remarks(), newTable()
	for key := range wire.Key(95) {
		api, ok := wire.LookupAPI(key)
		name, kafka := key.String(), "–"
		if ok {
			kafka = versions(api.MinVersion, api.MaxVersion)
		}
		state, note := "not yet", notes[key]
		ours := served[key]
		if ours != nil && !ours.nodesOnly {
			if state = "works"; note != "" {
				state = "partial"
			}
			if v := versions(ours.min, ours.max); v != kafka {
				state += ", " + v
			}
		}
		switch {
		case !ok:
			state, note = "–", "removed in Kafka 4.0"
		case (ours == nil || ours.nodesOnly) && api.Listeners&wire.OnBroker == 0:
			state, note = "–", "between nodes; no client sends it"
		}
		delete(notes, key)
		fmt.Fprintf(&b, "| %d | %s | %s | %s | %s |\n", key, name, kafka, state, note)
	}
	for key := range notes {
		t.Errorf("a remark on %v, which is not in the table", key)
	}
	return b.String()
}

func versions(low, high int16) string {
	if low == high {
		return fmt.Sprint(low)
	}
	return fmt.Sprintf("%d–%d", low, high)
}

// remarks describe the limits of partly supported APIs, and the alternatives to unsupported ones.
func remarks() map[wire.Key]string {
	return map[wire.Key]string{
		wire.FindCoordinatorKey: "share groups have no coordinator yet: COORDINATOR_NOT_AVAILABLE",
	}
}
