package table_test

import (
	"bytes"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfield"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/table"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/record"
)

func columnsOf(texts ...string) (columns []table.Column) {
	for _, text := range texts {
		c, err := table.ParseColumn(text)
		if err != nil {
			panic(err)
		}
		columns = append(columns, c)
	}
	return columns
}

func export(columns []table.Column, keepsFormulas bool, records ...cluster.Record) (string, error) {
	view := &recordview.View{Registry: func() (*serde.Registry, error) { return nil, nil }}
	var out strings.Builder
	w, err := table.NewWriter(&out, columns, func(r *cluster.Record, side recordview.Side) (recordview.Shown, error) {
		return view.Show(context.Background(), r, side, serde.Readable), nil
	})
	if err != nil {
		return "", err
	}
	w.KeepsFormulas = keepsFormulas
	err = w.WriteHeader()
	for _, r := range records {
		err = errors.Join(err, w.Write(&r))
	}
	return out.String(), err
}

func TestCellsKeepTheirTypesAndAreNeverFormulas(t *testing.T) {
	for value, want := range map[string]string{
		`-1.50`: `-1.50`, `9007199254740993`: `9007199254740993`, `true`: `true`, `null`: ``, `""`: `""`, `"-5"`: `"-5"`, `[1,"a"]`: `"[1,""a""]"`,
		`"=1+1"`: `"'=1+1"`, `"+1"`: `"'+1"`, `"-1+1"`: `"'-1+1"`, `"@A"`: `"'@A"`, `"  =1"`: `"'  =1"`, `"\t1"`: "\"'\t1\"", `"＝1"`: `"'＝1"`,
		`"'=1"`: `"''=1"`, `"'tis"`: `"'tis"`, `"a;=1"`: `"a;=1"`, `"-Infinity"`: `"-Infinity"`, `"\",=1"`: `""",=1"`,
	} {
		got, err := export(columnsOf("a"), false, cluster.Record{Value: []byte(`{"a":` + value + `}`)})
		if got != "\"a\"\r\n"+want+"\r\n" || err != nil {
			t.Errorf("%s becomes %q, %v, want %s", value, got, err, want)
		}
	}
}

func TestColumnsOfARecord(t *testing.T) {
	r := cluster.Record{
		Topic: "t", Offset: 7, Timestamp: time.UnixMilli(1042), Key: []byte{1, 0xff}, Value: []byte(`{"offset":-1,"=x":"=y"}`),
		Headers: []record.Header{{Key: "n", Value: []byte("old")}, {Key: "n", Value: []byte("-3")}},
	}
	got, err := export(columnsOf(".offset", "offset", "=x", ".timestamp", ".key", ".headers.n", "missing"), true, r)
	want := `"offset","value.offset","=x","timestamp","key","header n","missing"` + "\r\n7,-1,\"=y\",1970-01-01T00:00:01.042Z,\"01 ff\",-3,\r\n"
	if got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	if _, err := export(columnsOf("a", ".value.a"), false); err == nil {
		t.Error("a column may be chosen twice")
	}
	_, err = export(columnsOf("a"), false, cluster.Record{Value: []byte{0, 0, 0, 0, 1, 2}})
	if !errors.As(err, new(table.UnknownFieldsError)) {
		t.Errorf("an undecoded record gives %v", err)
	}
}

func TestFieldsMayComeInAnyOrder(t *testing.T) {
	var records []cluster.Record
	for _, value := range []string{`{"a":{"b":1},"c":2}`, `{"c":3,"a":{"x":0,"b":4}}`, `{"a":{"b":5},"a":6}`, `"text"`, `{"x":0,"c":7}`} {
		records = append(records, cluster.Record{Value: []byte(value)})
	}
	if got, err := export(columnsOf("a.b", "c"), false, records...); got != "\"a.b\",\"c\"\r\n1,2\r\n4,3\r\n,\r\n,\r\n,7\r\n" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestARecordThatIsNotJSONFailsTheExportOfFields(t *testing.T) {
	for _, text := range []string{`{"a":1,"b":`, `not json`, "\xff\xfe\xc1"} {
		_, valueErr := export(columnsOf("a"), false, cluster.Record{Value: []byte(text)})
		_, keyErr := export(columnsOf(".key.a"), false, cluster.Record{Key: []byte(text)})
		if !errors.As(valueErr, new(table.UnknownFieldsError)) || !errors.As(keyErr, new(table.UnknownFieldsError)) {
			t.Errorf("%q gives %v as a value, and %v as a key", text, valueErr, keyErr)
		}
	}
	got, err := export(columnsOf("a"), false, cluster.Record{}, cluster.Record{Value: []byte{}}, cluster.Record{Value: []byte("\x81\xa1a\x01")})
	if got != "\"a\"\r\n\r\n\r\n1\r\n" || err != nil {
		t.Errorf("a tombstone, an empty value and MessagePack give %q, %v", got, err)
	}
}

func TestAColumnHasTheNameWithWhichItWasImported(t *testing.T) {
	const file = `"a.b","c[0]","d.e f"` + "\r\n" + `"x","y","z"` + "\r\n"
	records, _, err := importAll(strings.NewReader(file), table.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range append(records, cluster.Record{Value: []byte(`{"a":{"b":"x"},"c":["y"],"d":{"e f":"z"}}`)}) {
		if got, err := export(columnsOf("a.b", "c[0]", "d.e f"), false, r); got != file || err != nil {
			t.Errorf("%s gives %q, %v", r.Value, got, err)
		}
	}
	if got, _ := export(columnsOf(".value.a.b"), false, records...); got != "\"a.b\"\r\n\r\n" {
		t.Errorf("a full path finds another field: %q", got)
	}
}

func TestEnvelopesOfWholeRecordsComeBackExactly(t *testing.T) {
	const head = `{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},"payload":`
	for _, payload := range []string{`"CE0="`, `21.25`, `"AAhN"`, ` "CE0="`, `true`, "\"\xff\""} {
		stored := []byte(head + payload + "}")
		file, err := export(table.WholeRecord(), false, cluster.Record{Key: stored, Value: stored})
		got, _, importErr := importAll(strings.NewReader(file), table.Options{})
		if err != nil || importErr != nil || !bytes.Equal(got[0].Key, stored) || !bytes.Equal(got[0].Value, stored) {
			t.Errorf("%q comes back from %q as %v, %v, %v", payload, file, got, err, importErr)
		}
		if payload == `"CE0="` && !strings.Contains(file, "21.25") {
			t.Errorf("the table lacks the amount: %s", file)
		}
	}
}

func TestMessagePackOfWholeRecordsComesBackExactly(t *testing.T) {
	for name, stored := range map[string]string{
		"text":                  "\x81\xa1a\xa1x",
		"bytes":                 "\x81\xa1a\xc4\x01\xff",
		"a time":                "\x81\xa2at\xd6\xff\x65\x53\xf1\x00",
		"a number as a map key": "\x81\x01\xa1x",
		"a whole float":         "\x81\xa1f\xcb\x40\x00\x00\x00\x00\x00\x00\x00",
		"a longer integer":      "\x93\xcc\x01\x02\x03",
	} {
		file, err := export(table.WholeRecord(), false, cluster.Record{Key: []byte(stored), Value: []byte(stored)})
		got, _, importErr := importAll(strings.NewReader(file), table.Options{})
		if err != nil || importErr != nil || string(got[0].Key) != stored || string(got[0].Value) != stored {
			t.Errorf("%s comes back from %q as %v, %v, %v", name, file, got, err, importErr)
		}
		if name == "text" && !strings.Contains(file, "msgpack") {
			t.Errorf("the table is not readable: %s", file)
		}
	}
}

func TestCellsAreThoseOfTheConsole(t *testing.T) {
	const value = ` {"a":1,"a":{"b":[null,"x\u00fc",{"c": 2.50}]},"":"empty","0":"zero"} `
	for _, text := range []string{".value.a", ".value.a.b[0]", ".value.a.b[1]", ".value.a.b[2].c", ".value.a.b[3]", ".value.a.b.c", ".value[0]", `.value[""]`, ".key.a"} {
		path, _ := recordfield.Parse(text)
		want, _ := recordfield.New(nil, []byte(value), nil).Get(path)
		file, _ := export(columnsOf(text, ".offset"), false, cluster.Record{Value: []byte(value)})
		if rows, err := csv.NewReader(strings.NewReader(file)).ReadAll(); err != nil || rows[1][0] != string(want) {
			t.Errorf("%s: got %q, %v, want %q", text, rows, err, want)
		}
	}
}

func awkwardText() *rapid.Generator[string] {
	return rapid.StringOfN(rapid.RuneFrom([]rune("'''=+-@＝\"\",;\t\r\n \u00a0\\N15.eaü")), 0, 6, -1)
}

func TestImportReversesTheExportOfText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name, keepsFormulas := "="+awkwardText().Draw(t, "name"), rapid.Bool().Draw(t, "keepsFormulas")
		want := map[string]*string{"id": new("1"), name: rapid.Ptr(awkwardText(), true).Draw(t, "text")}
		value, _ := json.Marshal(want)
		file, err := export(columnsOf(name, "id"), keepsFormulas, cluster.Record{Value: value})
		records, _, importErr := importAll(strings.NewReader(file), table.Options{KeepsFormulas: keepsFormulas})
		if err != nil || importErr != nil || len(records) != 1 {
			t.Fatalf("%q: %v, %v", file, err, importErr)
		}
		var got map[string]*string
		if err := json.Unmarshal(records[0].Value, &got); err != nil || !cmp.Equal(got, want) {
			t.Fatalf("%s comes back as %s from %q", value, records[0].Value, file)
		}
	})
}

func TestImportReversesTheExportOfWholeRecords(t *testing.T) {
	text := rapid.Map(awkwardText(), func(s string) []byte { return []byte(s) })
	binary := rapid.Map(rapid.SliceOfN(rapid.Byte(), 0, 4), func(b []byte) []byte { return append(bytes.Clone(b), 0xc1) })
	data := rapid.OneOf(text, binary, rapid.Just[[]byte](nil))
	rapid.Check(t, func(t *rapid.T) {
		want := cluster.Record{
			Key: data.Draw(t, "key"), Value: data.Draw(t, "value"), Timestamp: time.UnixMilli(rapid.Int64Range(0, 1<<42).Draw(t, "time")),
			Headers: []record.Header{{Key: awkwardText().Draw(t, "name"), Value: data.Draw(t, "header")}},
		}
		file, err := export(table.WholeRecord(), false, want)
		if strings.Contains(file, ",msgpack,") { // The table has its JSON, which may be packed in another way.
			return
		}
		got, _, importErr := importAll(strings.NewReader(file), table.Options{})
		if diff := cmp.Diff([]cluster.Record{want}, got); diff != "" || err != nil || importErr != nil {
			t.Fatalf("%q: %v, %v\n%s", file, err, importErr, diff)
		}
	})
}
