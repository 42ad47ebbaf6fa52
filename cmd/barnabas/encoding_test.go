package main

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
)

// Written by msgpack 1.1 for Python, with every kind of value that it has.
const (
	fromPython = "89aa637265617465645f6174ce6b0187c0a16e9601fecb3ff8000000000000c0c3cf8000000000000000a33c623ea7c3a9202620c39f07a5736576656e" +
		"a3726177c402ff00a474657874c403616263a26174d6ff6b0187c0a3657874d5057879a36e616ecb7ff8000000000000"
	sorted = "82a16101a16296cb3ff8000000000000c0a178fdcfffffffffffffffff80"
)

func TestDecode(t *testing.T) {
	f := func(e encoding, value, want string) {
		t.Helper()
		text, isJSON, err := e.decode([]byte(value))
		if err != nil || string(text) != want {
			t.Errorf("%s of %q: %q, %v; want %q", e, value, text, err, want)
		}
		if isJSON && !json.Valid(text) {
			t.Errorf("no JSON: %s", text)
		}
	}
	packed, err := hex.DecodeString(fromPython)
	if err != nil {
		t.Fatal(err)
	}
	text := `{"created_at":1795262400,"n":[1,-2,1.5,null,true,9223372036854775808],"<b>":"é & ß","7":"seven","raw":"/wA=","text":"abc",` +
		`"at":"2026-11-21T12:00:00Z","ext":{"data":"eHk=","type":5},"nan":"NaN"}`
	f(msgPack, string(packed), text)
	f(autoText, string(packed), text)
	f(msgPack, "\xd7\xff\x00\x00\x00\x16\x00\x00\x00\x00", `"2242-03-16T12:56:32.000000005Z"`) // From Python, too.
	f(msgPack, "\xc7\x0c\xff\x00\x00\x00\x05\xff\xff\xff\xff\xff\xff\xff\xfb", `"1969-12-31T23:59:55.000000005Z"`)
	f(msgPack, "\x82\xc0\x01\x02\xc7\x00\x05", `{"null":1,"2":{"data":"","type":5}}`)
	f(autoText, "{\"a\": 1}\n", `{"a":1}`)
	f(autoText, "name=K.&to=village%20inn&to=castle", `{"name":"K.","to":["village inn","castle"]}`)
	for _, text := range []string{"to K., at the castle", "a = b", "=", "", "x=1; y=2", "ëê=1", "résumé", "null", "12345678901234567890", "aGVsbG8=", "YQ==", "https://a.example/?q=1&r=2", "PATH=/bin:/usr/bin", "a=%ff"} {
		f(autoText, text, text)
	}
	f(autoText, "\xff\x00", "ff00")
	f(autoText, "\x00\x00\x00\x05", "00000005")
	f(hexNumbers, "a\n", "610a")
	f(plainText, `{"a": 1}`, `{"a": 1}`)
	f(asIs, "\xff", "\xff")
	refuses := func(e encoding, value string) {
		t.Helper()
		if text, _, err := e.decode([]byte(value)); err == nil {
			t.Errorf("%s takes %q: %q", e, value, text)
		}
	}
	refuses(jsonText, "a")
	refuses(plainText, "\xff")
	refuses(urlQuery, "a=%zz")
	refuses(urlQuery, "a=%ff")
	refuses(msgPack, "")
	refuses(msgPack, string(packed[:20]))
	refuses(msgPack, string(packed)+"x")
	refuses(msgPack, "\xdf\xff\xff\xff\xff")
	refuses(msgPack, strings.Repeat("\x91", 1<<20))
	refuses(msgPack, "\x81\x90\x01")
}

func TestEncode(t *testing.T) {
	f := func(e encoding, text, want string) {
		t.Helper()
		value, err := e.encode([]byte(text))
		if want == "" && err == nil || want != "" && (err != nil || string(value) != want) {
			t.Errorf("%s of %q: %q, %v; want %q", e, text, value, err, want)
		}
	}
	packed, err := hex.DecodeString(sorted)
	if err != nil {
		t.Fatal(err)
	}
	f(msgPack, `{"b": [1.5, null, "x", -3, 18446744073709551615, {}], "a": 1}`, string(packed))
	f(msgPack, `{"a": 1} 2`, "")
	f(msgPack, `18446744073709551616`, "")
	f(msgPack, `1e999`, "")
	f(urlQuery, `{"to": ["village inn", 7], "a": null, "b": true}`, "a=null&b=true&to=village+inn&to=7")
	f(urlQuery, `{"a": {"b": 1}}`, "")
	f(urlQuery, `[1]`, "")
	f(hexNumbers, "0xFF 0a", "\xff\n")
	f(hexNumbers, "f", "")
	f(jsonText, `{"a": 1}`, `{"a": 1}`)
	f(jsonText, `{"a": 1`, "")
	f(plainText, "\xff", "")
	f(asIs, "\xff", "\xff")
}

// What msgpack says of JSON is that JSON again, and no damage to it can do worse than an error.
func TestMsgPackWorlds(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		text, err := marshal(anyJSON(r, 3))
		if err != nil {
			t.Fatal(err)
		}
		packed, err := msgPackFromJSON(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if back, err := msgPackToJSON(packed); err != nil || !bytes.Equal(back, text) {
			t.Fatalf("seed %d: %s, %v; want %s", seed, back, err, text)
		}
		packed[r.IntN(len(packed))] = byte(r.Uint32())
		if back, err := msgPackToJSON(packed); err == nil && !json.Valid(back) {
			t.Fatalf("seed %d: %x became %s", seed, packed, back)
		}
	}
}

func anyJSON(r *rand.Rand, depth int) any {
	switch n := r.IntN(8); {
	case n < 2 && depth > 0:
		list := make([]any, r.IntN(18))
		for i := range list {
			list[i] = anyJSON(r, depth-1)
		}
		return list
	case n < 4 && depth > 0:
		object := map[string]any{}
		for range r.IntN(18) {
			object[strings.Repeat("<ü", r.IntN(20))] = anyJSON(r, depth-1)
		}
		return object
	case n == 4:
		return nil
	case n == 5:
		return r.IntN(2) == 0
	case n == 6:
		return r.Int64() >> r.IntN(64) * int64(1-2*r.IntN(2))
	}
	return strings.Repeat("é", r.IntN(300))
}

// No value does worse than an error, and what is said to be JSON is.
func FuzzValue(f *testing.F) {
	packed, _ := hex.DecodeString(fromPython)
	f.Add(packed)
	f.Add([]byte("\x81\x90\x01")) // MessagePack that JSON cannot say.
	f.Add([]byte(`{"a":[1,"b"]}`))
	f.Add([]byte("a=1&a=%20"))
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, e := range []encoding{autoText, urlQuery, msgPack} {
			_, _ = e.encode(value)
			text, isJSON, err := e.decode(value)
			if err == nil && isJSON && !json.Valid(text) || err != nil && e == autoText {
				t.Errorf("%s: %q, %v", e, text, err)
			}
		}
	})
}
