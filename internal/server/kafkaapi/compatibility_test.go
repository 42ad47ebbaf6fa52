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
	served := newTable()
	for key := range wire.Key(95) {
		api, ok := wire.LookupAPI(key)
		name, kafka := key.String(), "–"
		if ok {
			kafka = versions(api.MinVersion, api.MaxVersion)
		}
		state, note := "", ""
		ours := served[key]
		if ours != nil && !ours.nodesOnly {
			state = "works"
			if v := versions(ours.min, ours.max); v != kafka {
				state += ", " + v
			}
		}
		switch {
		case !ok:
			state, note = "–", "removed in Kafka 4.0"
		case (ours == nil || ours.nodesOnly) && api.Listeners&wire.OnBroker == 0:
			state, note = "–", "between nodes; no client sends it"
		case state == "":
			t.Errorf("%v is not served, but the page says that every API is", key)
		}
		fmt.Fprintf(&b, "| %d | %s | %s | %s | %s |\n", key, name, kafka, state, note)
	}
	return b.String()
}

func versions(low, high int16) string {
	if low == high {
		return fmt.Sprint(low)
	}
	return fmt.Sprintf("%d–%d", low, high)
}
