package recordview

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

func amountEnvelope(payload string) string {
	return `{"schema":{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},"payload":` + payload + `}`
}

func TestSavedEnvelopeIsRestoredExactly(t *testing.T) {
	for _, payload := range []string{`"CE0="`, `"AAhN"`, `21.250`, ` "CE0="`, `true`, "\"\xff\""} {
		for _, form := range []serde.Form{serde.Standard, serde.Readable} {
			stored := amountEnvelope(payload)
			if _, restored, err := edit(viewOf("", ""), stored, form, ""); err != nil || restored != stored {
				t.Errorf("%q is restored as %q, %v", stored, restored, err)
			}
		}
	}
}

func TestEditedEnvelopeHasItsTypes(t *testing.T) {
	shown, edited, err := edit(viewOf("", ""), amountEnvelope(`"CE0="`), serde.Readable, amountEnvelope("0.01"))
	if shown != amountEnvelope("21.25") || edited != amountEnvelope(`"AQ=="`) || err != nil {
		t.Errorf("it is shown as %s, and edited to %s, %v", shown, edited, err)
	}
	if _, edited, err := edit(viewOf("", ""), amountEnvelope("21.25"), serde.Readable, amountEnvelope("3.5")); edited != amountEnvelope("3.50") {
		t.Errorf("a decimal that was a number is edited to %s, %v", edited, err)
	}
	for _, typed := range []string{amountEnvelope("0.001"), `{"payload":1}`} {
		if _, edited, err := edit(viewOf("", ""), amountEnvelope(`"CE0="`), serde.Readable, typed); err == nil {
			t.Errorf("%s is written as %s", typed, edited)
		}
	}
}

func TestConnectTypesInAvro(t *testing.T) {
	const (
		variable = `{"type":"record","name":"VariableScaleDecimal","namespace":"io.debezium.data",
			"fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}`
		fixed = `{"type":"bytes","connect.name":"org.apache.kafka.connect.data.Decimal","connect.parameters":{"scale":"2"}}`
		date  = `{"type":"int","connect.name":"io.debezium.time.Date"}`
	)
	for _, test := range []struct{ schema, data, standard, readable string }{
		{date, "\x02", `1`, `"1970-01-02"`},
		{`["null",{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}]`, "\x02\x02", `{"long":1}`, `"1970-01-01T00:00:00.000001"`},
		{`{"type":"long","connect.name":"io.debezium.time.Timestamp","logicalType":"timestamp-millis"}`, "\x00", `0`, `"1970-01-01T00:00:00Z"`},
		{
			`{"type":"long","connect.name":"org.apache.kafka.connect.data.Timestamp","logicalType":"timestamp-millis"}`,
			string(binary.AppendVarint(nil, 9223372036825200000)), `9223372036825200000`, `"infinity"`,
		},
		{
			`{"type":"int","connect.name":"org.apache.kafka.connect.data.Date","logicalType":"date"}`,
			string(binary.AppendVarint(nil, -2147472691)), `-2147472691`, `"-infinity"`,
		},
		{`["null",` + fixed + `]`, "\x02\x022", `{"bytes":"2"}`, `0.50`},
		{variable, "\x04\x022", `{"scale":2,"value":"2"}`, `0.50`},
		{`["int",` + variable + `]`, "\x02\x04\x022", `{"io.debezium.data.VariableScaleDecimal":{"scale":2,"value":"2"}}`, `{"io.debezium.data.VariableScaleDecimal":0.50}`},
		{`{"type":"array","items":` + variable + `}`, "\x04\x00\x022\x00\x00\x00", `[{"scale":0,"value":"2"},{"scale":0,"value":""}]`, `[50,{"scale":0,"value":""}]`},
	} {
		v, stored := viewOf("AVRO", test.schema), firstSchema+test.data
		v.Values = PlanFor(BySchema, nil)
		for form, want := range map[serde.Form]string{serde.Standard: test.standard, serde.Readable: test.readable} {
			// The space makes it an edit, so that the text is encoded.
			if shown, edited, err := edit(v, stored, form, want+" "); shown != want || edited != stored || err != nil {
				t.Errorf("%q as %s is shown as %s, and written as %q, %v; want %s", test.data, test.schema, shown, edited, err, want)
			}
		}
	}

	v := viewOf("AVRO", `["null",`+fixed+`]`)
	v.Values = PlanFor(BySchema, nil)
	if _, _, err := edit(v, firstSchema+"\x02\x022", serde.Readable, "0.505"); err == nil || !strings.Contains(err.Error(), "scale 2") {
		t.Errorf("a third digit after the point gives %v", err)
	}
}
