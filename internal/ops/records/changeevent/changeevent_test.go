package changeevent

import (
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

const columns = `"type":"struct","optional":true,"fields":[{"field":"id","type":"int32"},{"field":"shop","type":"int32"},
	{"field":"total","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
	{"field":"status","type":"string","default":"new"},{"field":"note","type":"string","optional":true}]`

// rowJSON turns the values of the columns into an object.
func rowJSON(values string) string {
	if values == "" {
		return "null"
	}
	v := strings.Fields(values)
	return fmt.Sprintf(`{"id":%s,"shop":%s,"total":%s,"status":%s,"note":%s}`, v[0], v[1], v[2], v[3], v[4])
}

func TestSummary(t *testing.T) {
	const placeholder = `"` + unavailable + `"`
	for _, test := range []struct{ name, op, before, after, want string }{
		{"insert", "c", "", `1 7 "CE0=" "new" null`, "insert " + rowJSON(`1 7 21.25 "new" null`)},
		{"truncate", "t", "", "", "truncate "},
		{"no old row", "u", "", `1 7 2 "paid" null`, "update " + rowJSON(`1 7 2 "paid" null`)},
		{"nullable value", "u", `1 7 0 "new" "x"`, `1 8 2 "new" "x"`, "update shop: 7 → 8, total: 0 → 2"},
		{"from the default", "u", `1 7 2 "new" null`, `1 7 2 "paid" null`, `update status: "new" → "paid"`},
		{"from a value", "u", `1 7 2 "new" null`, `1 7 3 "new" null`, `update total: 2 → 3`},
		{"no change", "u", `1 7 2 "new" "x"`, `1 7 2 "new" "x"`, "update " + rowJSON(`1 7 2 "new" "x"`)},
		{"only the key", "u", `1 0 "AA==" "new" null`, `1 7 2 "new" "x"`, "update " + rowJSON(`1 7 2 "new" "x"`)},
		{"only an index", "u", `1 7 "AA==" "new" null`, `1 8 2 "new" null`, "update " + rowJSON(`1 8 2 "new" null`)},
		{"only a wide index", "u", `1 7 2 "new" null`, `1 8 2 "paid" "x"`, "update " + rowJSON(`1 8 2 "paid" "x"`)},
		{"old placeholder", "u", `1 7 2 "paid" ` + placeholder, `1 7 3 "paid" "x"`, "update " + rowJSON(`1 7 3 "paid" "x"`)},
		{"new placeholder", "u", `1 7 2 "paid" "x"`, `1 7 3 "paid" ` + placeholder, "update total: 2 → 3"},
		{"whole deleted row", "d", `1 0 2 "new" "x"`, "", "delete " + rowJSON(`1 0 2 "new" "x"`)},
		{"deleted key", "d", `0 0 "AA==" "new" null`, "", `delete {"id":0}`},
	} {
		r := &cluster.Record{Key: []byte(`{"id":1}`), Value: fmt.Appendf(nil,
			`{"schema":{"type":"struct","fields":[{"field":"before",%s},{"field":"after",%[1]s}]},`+
				`"payload":{"before":%s,"after":%s,"source":{},"op":%q}}`, columns, rowJSON(test.before), rowJSON(test.after), test.op)}
		var v recordview.View
		s, ok := Summarize(v.Show(t.Context(), r, recordview.Key, serde.Readable), v.Show(t.Context(), r, recordview.Value, serde.Readable))
		if got := s.Operation + " " + string(s.Text); !ok || got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}
