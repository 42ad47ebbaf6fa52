package recordcmd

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
	pythonMsgPack = "89aa637265617465645f6174ce6b0187c0a16e9601fecb3ff8000000000000c0c3cf8000000000000000a33c623ea7c3a9202620c39f07a5736576656e" +
		"a3726177c402ff00a474657874c403616263a26174d6ff6b0187c0a3657874d5057879a36e616ecb7ff8000000000000"
	sortedKeysMsgPack = "82a16101a16296cb3ff8000000000000c0a178fdcfffffffffffffffff80"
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
	packed, err := hex.DecodeString(pythonMsgPack)
	if err != nil {
		t.Fatal(err)
	}
	text := `{"created_at":1795262400,"n":[1,-2,1.5,null,true,9223372036854775808],"<b>":"é & ß","7":"seven","raw":"/wA=","text":"abc",` +
		`"at":"2026-11-21T12:00:00Z","ext":{"data":"eHk=","type":5},"nan":"NaN"}`
	f(msgPackEncoding, string(packed), text)
	f(autoEncoding, string(packed), text)
	f(msgPackEncoding, "\xd7\xff\x00\x00\x00\x16\x00\x00\x00\x00", `"2242-03-16T12:56:32.000000005Z"`) // From Python, too.
	f(msgPackEncoding, "\xc7\x0c\xff\x00\x00\x00\x05\xff\xff\xff\xff\xff\xff\xff\xfb", `"1969-12-31T23:59:55.000000005Z"`)
	f(msgPackEncoding, "\x82\xc0\x01\x02\xc7\x00\x05", `{"null":1,"2":{"data":"","type":5}}`)
	f(autoEncoding, "{\"a\": 1}\n", `{"a":1}`)
	f(autoEncoding, "name=K.&to=village%20inn&to=castle", `{"name":"K.","to":["village inn","castle"]}`)
	for _, text := range []string{"to K., at the castle", "a = b", "=", "", "x=1; y=2", "ëê=1", "résumé", "null", "12345678901234567890", "aGVsbG8=", "YQ==", "https://a.example/?q=1&r=2", "PATH=/bin:/usr/bin", "a=%ff"} {
		f(autoEncoding, text, text)
	}
	f(autoEncoding, "\xff\x00", "ff00")
	f(autoEncoding, "\x00\x00\x00\x05", "00000005")
	f(hexEncoding, "a\n", "610a")
	f(stringEncoding, `{"a": 1}`, `{"a": 1}`)
	f(noEncoding, "\xff", "\xff")
	rejects := func(e encoding, value string) {
		t.Helper()
		if text, _, err := e.decode([]byte(value)); err == nil {
			t.Errorf("%s takes %q: %q", e, value, text)
		}
	}
	rejects(jsonEncoding, "a")
	rejects(stringEncoding, "\xff")
	rejects(urlEncoding, "a=%zz")
	rejects(urlEncoding, "a=%ff")
	rejects(msgPackEncoding, "")
	rejects(msgPackEncoding, string(packed[:20]))
	rejects(msgPackEncoding, string(packed)+"x")
	rejects(msgPackEncoding, "\xdf\xff\xff\xff\xff")
	rejects(msgPackEncoding, strings.Repeat("\x91", 1<<20))
	rejects(msgPackEncoding, "\x81\x90\x01")
}

func TestEncode(t *testing.T) {
	f := func(e encoding, text, want string) {
		t.Helper()
		value, err := e.encode([]byte(text))
		if want == "" && err == nil || want != "" && (err != nil || string(value) != want) {
			t.Errorf("%s of %q: %q, %v; want %q", e, text, value, err, want)
		}
	}
	packed, err := hex.DecodeString(sortedKeysMsgPack)
	if err != nil {
		t.Fatal(err)
	}
	f(msgPackEncoding, `{"b": [1.5, null, "x", -3, 18446744073709551615, {}], "a": 1}`, string(packed))
	f(msgPackEncoding, `{"a": 1} 2`, "")
	f(msgPackEncoding, `18446744073709551616`, "")
	f(msgPackEncoding, `1e999`, "")
	f(urlEncoding, `{"to": ["village inn", 7], "a": null, "b": true}`, "a=null&b=true&to=village+inn&to=7")
	f(urlEncoding, `{"a": {"b": 1}}`, "")
	f(urlEncoding, `[1]`, "")
	f(hexEncoding, "0xFF 0a", "\xff\n")
	f(hexEncoding, "f", "")
	f(jsonEncoding, `{"a": 1}`, `{"a": 1}`)
	f(jsonEncoding, `{"a": 1`, "")
	f(stringEncoding, "\xff", "")
	f(noEncoding, "\xff", "\xff")
}

// JSON survives a round trip through MessagePack, and corrupt MessagePack gives an error or valid JSON.
func TestMsgPackRoundTripsRandomJSON(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		text, err := marshal(randomJSON(r, 3))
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

func randomJSON(r *rand.Rand, depth int) any {
	switch n := r.IntN(8); {
	case n < 2 && depth > 0:
		list := make([]any, r.IntN(18))
		for i := range list {
			list[i] = randomJSON(r, depth-1)
		}
		return list
	case n < 4 && depth > 0:
		object := map[string]any{}
		for range r.IntN(18) {
			object[strings.Repeat("<ü", r.IntN(20))] = randomJSON(r, depth-1)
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

// No value causes a panic, and output that is declared as JSON is valid.
func FuzzValue(f *testing.F) {
	packed, _ := hex.DecodeString(pythonMsgPack)
	f.Add(packed)
	f.Add([]byte("\x81\x90\x01")) // MessagePack that JSON cannot represent.
	f.Add([]byte(`{"a":[1,"b"]}`))
	f.Add([]byte("a=1&a=%20"))
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, e := range []encoding{autoEncoding, urlEncoding, msgPackEncoding} {
			_, _ = e.encode(value)
			text, isJSON, err := e.decode(value)
			if err == nil && isJSON && !json.Valid(text) || err != nil && e == autoEncoding {
				t.Errorf("%s: %q, %v", e, text, err)
			}
		}
	})
}
