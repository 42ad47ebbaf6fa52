package connectjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func named(kind, name string) string { return fmt.Sprintf(`{"type":%q,"name":%q}`, kind, name) }

func decimalType(scale int) string {
	return fmt.Sprintf(`{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal",`+
		`"parameters":{"scale":"%d","connect.decimal.precision":"5"}}`, scale)
}

func envelope(schema, payload string) []byte {
	return []byte(`{"schema":` + schema + `,"payload":` + payload + `}`)
}

const (
	variableDecimal = `{"type":"struct","name":"io.debezium.data.VariableScaleDecimal",` +
		`"fields":[{"type":"int32","field":"scale"},{"type":"bytes","field":"value"}]}`
	order = `{"type":"struct","fields":[{"type":"int8","field":"id"},{"type":"string","optional":true,"field":"note"},` +
		`{"type":"int32","name":"io.debezium.time.Date","default":1,"field":"due"}]}`
)

var (
	money  = decimalType(2)
	date   = named("int32", "io.debezium.time.Date")
	micros = named("int64", "io.debezium.time.MicroTimestamp")
	huge   = `"` + strings.Repeat("f/+A", 11) + `"`
)

var conversions = []struct{ schema, stored, readable string }{
	{money, `"CE0="`, `21.25`},
	{money, `"/w=="`, `-0.01`},
	{money, `"AIA="`, `1.28`},
	{money, huge, huge},
	{decimalType(-2), `"DA=="`, `1200`},
	{variableDecimal, `{"scale":2,"value":"AJY="}`, `1.50`},
	{variableDecimal, `{"scale":99,"value":"AQ=="}`, `{"scale":99,"value":"AQ=="}`},
	{date, `-1`, `"1969-12-31"`},
	{date, `2146033979`, `"infinity"`},
	{date, `-735160`, `-735160`},
	{named("int32", "org.apache.kafka.connect.data.Date"), `19723`, `"2024-01-01"`},
	{named("int32", "org.apache.kafka.connect.data.Time"), `1500`, `"00:00:01.5"`},
	{named("int64", "org.apache.kafka.connect.data.Timestamp"), `1500`, `"1970-01-01T00:00:01.5Z"`},
	{named("int64", "org.apache.kafka.connect.data.Timestamp"), `9223372036825200000`, `"infinity"`},
	{named("int64", "org.apache.kafka.connect.data.Timestamp"), `-9223372036832400000`, `"-infinity"`},
	{named("int32", "org.apache.kafka.connect.data.Date"), `-2147472691`, `"-infinity"`},
	{named("int32", "io.debezium.time.Time"), `1500`, `"00:00:01.5"`},
	{named("int64", "io.debezium.time.MicroTime"), `1500`, `"00:00:00.0015"`},
	{named("int64", "io.debezium.time.MicroTime"), `86400000000`, `86400000000`},
	{named("int64", "io.debezium.time.NanoTime"), `1500`, `"00:00:00.0000015"`},
	{named("int64", "io.debezium.time.Timestamp"), `-1`, `"1969-12-31T23:59:59.999"`},
	{named("int64", "io.debezium.time.Timestamp"), `-9223372036832400000`, `"-infinity"`},
	{micros, `1704067200000001`, `"2024-01-01T00:00:00.000001"`},
	{micros, `9223372036854775807`, `"infinity"`},
	{named("int64", "io.debezium.time.NanoTimestamp"), `1`, `"1970-01-01T00:00:00.000000001"`},
	{named("int64", "io.debezium.time.MicroDuration"), `5`, `5`},
	{named("int64", "io.debezium.time.Date"), `5`, `5`},
	{`{"type":"double"}`, `"NaN"`, `"NaN"`},
	{`{"type":"array","items":` + money + `}`, `["AQ==","Ag=="]`, `[0.01,0.02]`},
	{`{"type":"map","keys":{"type":"string"},"values":` + date + `}`, `{"payload":0}`, `{"payload":"1970-01-01"}`},
	{`{"type":"map","keys":` + date + `,"values":` + money + `}`, `[[0,"AQ=="]]`, `[["1970-01-01",0.01]]`},
	{order, `{"due":2,"id":1,"note":"\u00e4"}`, `{"due":"1970-01-03","id":1,"note":"\u00e4"}`},
	{order, `{"id":1,"due":null}`, `{"id":1,"due":null}`},
}

func TestBothFormsConvertToEachOther(t *testing.T) {
	var c Codec
	for _, test := range conversions {
		stored, readable := envelope(test.schema, test.stored), envelope(test.schema, test.readable)
		reordered := []byte("{\n \"payload\": " + test.stored + ",\n \"schema\": " + test.schema + "\n}\n")
		for _, data := range [][]byte{stored, stored, reordered, envelope(test.schema, " "+test.stored)} { // The second finds its schema cached.
			if e := c.Decode(data); e == nil || !bytes.Equal(e.Text, readable) || string(e.Payload) != test.readable {
				t.Errorf("%s is decoded as %+v, want the payload %s", data, e, test.readable)
			}
		}
		if got, err := c.Encode(readable, nil); err != nil || !bytes.Equal(got, stored) {
			t.Errorf("%s is encoded as %s, %v; want the payload %s", readable, got, err, test.stored)
		}
	}
}

func TestOtherJSONIsNoEnvelope(t *testing.T) {
	var c Codec
	c.Decode(envelope(date, "1"))
	for _, text := range []string{
		`{"schema":null,"payload":1}`, `{"schema":"v1","payload":1}`, `{"schema":{"type":"object"},"payload":{}}`,
		string(envelope(date, `1,"more":2`)), string(envelope(date, `1}`)), string(envelope(date, ``)),
		string(envelope(strings.Repeat(`{"type":"array","items":`, maxDepth+1)+date+strings.Repeat("}", maxDepth+1), `[]`)),
	} {
		if e := c.Decode([]byte(text)); e != nil {
			t.Errorf("%s is decoded as %s", text, e.Text)
		}
	}
}

func TestEditKeepsNumericDecimals(t *testing.T) {
	got, err := new(Codec).Encode(envelope(money, "3.5"), envelope(money, "21.25"))
	if want := envelope(money, "3.50"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestEditThatDoesNotFitIsRejected(t *testing.T) {
	for _, test := range []struct{ schema, payload, want string }{
		{money, `1.255`, "more digits than the scale 2"},
		{money, `1000`, "does not fit in a decimal(5,2)"},
		{money, `"1234"`, "without quotes"},
		{money, `"none"`, "without quotes"},
		{money, `"` + strings.Repeat("1", 48) + `"`, "without quotes"},
		{decimalType(-2), `1250`, "more digits"},
		{variableDecimal, `"1.5"`, "without quotes"},
		{date, `"2024-02-30"`, "is not a date"},
		{micros, `"2024-01-01T00:00:00Z"`, "is not a local-timestamp-micros"},
		{micros, `"2024-01-01T00:00:00.0000001"`, "too precise"},
		{named("string", "io.debezium.time.ZonedTimestamp"), `"2024-01-01T00:00:00"`, "with a zone"},
		{`{"type":"float"}`, `1e39`, "of the type float"},
		{`{"type":"bytes"}`, `"a b"`, "Base64"},
		{order, `{"id":128}`, "payload.id: 128 is not a value of the type int8"},
		{order, `{"id":null}`, "cannot be null"},
		{order, `{"note":"x"}`, `field "id" is missing`},
		{order, `{"id":1,"nope":1}`, `no field "nope"`},
		{`{"type":"array","items":` + order + `}`, `[{"id":1},{"id":1,"note":5}]`, "payload[1].note: 5 is not"},
		{`{"type":"map","keys":` + date + `,"values":` + date + `}`, `[[1,2,3]]`, "a key and a value"},
		{`{"type":"decimal"}`, `1`, "is not a type of Kafka Connect"},
	} {
		if got, err := new(Codec).Encode(envelope(test.schema, test.payload), nil); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s as %s: got %s, %v; want an error with %q", test.payload, test.schema, got, err, test.want)
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	var c Codec
	const count = 9
	for i := range count {
		c.Decode(envelope(named("string", fmt.Sprint(i, strings.Repeat("x", maxCachedBytes/4))), `""`))
	}
	if len(c.schemas) == 0 || len(c.schemas) > 4 {
		t.Errorf("the cache has %d schemas, each of which takes a quarter of its limit", len(c.schemas))
	}
}

// FuzzEnvelope checks that the cache changes no result, that marks are at strings, and that an encoded text stays the same from then on.
func FuzzEnvelope(f *testing.F) {
	for _, test := range conversions {
		f.Add(envelope(test.schema, test.stored))
		f.Add(envelope(test.schema, test.readable))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var c Codec
		if e := c.Decode(data); e != nil {
			if again := c.Decode(data); !json.Valid(e.Text) || !bytes.Equal(again.Text, e.Text) {
				t.Fatalf("it is decoded as %s, and then as %s", e.Text, again.Text)
			}
			for _, mark := range e.Times {
				if e.Payload[mark.At] != '"' {
					t.Fatalf("%s has a mark at %d", e.Payload, mark.At)
				}
			}
			e.Columns()
		}
		stored, err := c.Encode(data, nil)
		if err != nil {
			return
		}
		readable := c.Decode(stored).Text
		if again, err := c.Encode(readable, nil); err != nil || !bytes.Equal(c.Decode(again).Text, readable) {
			t.Fatalf("%s is encoded as %s, %v", readable, again, err)
		}
	})
}
