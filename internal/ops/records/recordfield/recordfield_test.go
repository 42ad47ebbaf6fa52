package recordfield

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/record"
)

func exampleRecord() *Record {
	const value = ` {"id": 9007199254740993, "to": {"näme\"]": "K\u00e4", "": null}, "items": [{"sku": ""}, {"sku": "B"}], "tags": ["a"], "id": 1.50}`
	return New([]byte(`{"shop":7}`), []byte(value), []record.Header{{Key: "trace-id", Value: []byte("a")}, {Key: "trace-id", Value: []byte("b")}, {Key: "\xff"}})
}

func TestGet(t *testing.T) {
	r := exampleRecord()
	for text, want := range map[string]string{
		".value.id": "1.50", `.value.to["näme\"]"]`: "Kä", `.value["to"][""]`: "null", ".value.items[1].sku": "B", ".value.items[0].sku": "",
		".value.tags": `["a"]`, ".key.shop": "7", `.headers["trace-id"]`: "b",
		".value.items[2]": "absent", ".value.id.x": "absent", ".value[0]": "absent", `.value.tags[""]`: "absent", ".headers.id": "absent",
	} {
		p, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		value, ok := r.Get(p)
		got := string(value)
		if !ok {
			got = "absent"
		} else if value == nil {
			got = "null"
		}
		if got != want {
			t.Errorf("%s is %q, want %q", text, got, want)
		}
	}
}

func TestGetFindsTheLastItemOfALongArray(t *testing.T) {
	p, _ := Parse(".value[20000]")
	value := "[" + strings.Repeat("0,", 20_000) + "7]"
	if got, _ := New(nil, []byte(value), nil).Get(p); string(got) != "7" {
		t.Errorf("%s is %q, want 7", p, got)
	}
}

func TestHugeValueIsNotParsed(t *testing.T) {
	p, _ := Parse(".value[0]")
	value := "[" + strings.Repeat("0,", maxValues) + "0]"
	if got, ok := New(nil, []byte(value), nil).Get(p); ok {
		t.Errorf("%s is %q, want no field", p, got)
	}
}

func TestAllListsTheFieldsInOrder(t *testing.T) {
	var got []string
	for p, value := range exampleRecord().All() {
		got = append(got, fmt.Sprintf("%s=%.16s", p.Label(), value))
	}
	want := []string{
		"id=9007199254740993", `to["näme\"]"]=Kä`, `to[""]=`, `items=[{"sku": ""}, {"`, "items[0].sku=", `tags=["a"]`, "id=1.50",
		"key.shop=7", "header trace-id=a", "header trace-id=b",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the fields are %q, want %q", got, want)
	}
}

func TestParseRejectsWhatIsNoField(t *testing.T) {
	for _, text := range []string{
		"", "customer", ".value", ".offset.a", ".value.a-b", ".value[-1]", `.value["\x"]`, ".value.a | length", ".headers[0]", ".headers.a.b",
		".value" + strings.Repeat(".a", maxSteps+1), ".value." + strings.Repeat("a", maxPathBytes),
	} {
		if p, err := Parse(text); err == nil {
			t.Errorf("%q is read as %s", text, p)
		}
	}
}

func FuzzEveryListedFieldParses(f *testing.F) {
	f.Add(`{"a":[{"\u0000\"\\":{"\ud800":1}}],"<b>":"x"}`, "trace-id")
	f.Add(strings.Repeat(`{"a":`, 50)+"1"+strings.Repeat("}", 50), "\n")
	f.Add(`{"a":`, "")
	f.Fuzz(func(t *testing.T, value, header string) {
		r := New(nil, []byte(value), []record.Header{{Key: header}})
		for listed := range r.All() {
			p, err := Parse(listed.String())
			if err != nil || p.Part != listed.Part || !slices.Equal(p.steps, listed.steps) {
				t.Fatalf("%s is read as %s: %v", listed, p, err)
			}
			r.Get(p) // An earlier value of a repeated name may be listed, so only a panic is wrong.
		}
	})
}
