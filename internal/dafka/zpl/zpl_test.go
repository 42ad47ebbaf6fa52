package zpl

import (
	"errors"
	"strings"
	"testing"
)

const example = `#   How a node finds its tower.
beacon
    pub_address = tcp://127.0.0.1:5557   # Where beacons come from.
    sub_address = "tcp://127.0.0.1:5556"

    # Several towers:
    more = 'a # b'   # c
beacon
    pub_address = second
    only = here
store=storedb
consumer
    offset
        reset	= earliest` + "\r" + `
empty =
last/one = x=y "z"
`

func TestGetFindsValueByPath(t *testing.T) {
	root, err := Parse([]byte(example))
	if err != nil {
		t.Fatal(err)
	}
	f := func(path, want string, there bool) {
		t.Helper()
		if got, ok := root.Get(path); got != want || ok != there {
			t.Errorf("%s: got %q, %t, want %q, %t", path, got, ok, want, there)
		}
	}
	f("beacon/pub_address", "tcp://127.0.0.1:5557", true)
	f("beacon/sub_address", "tcp://127.0.0.1:5556", true)
	f("beacon/more", "a # b", true)
	f("beacon/only", "", false)
	f("beacon", "", false)
	f("store", "storedb", true)
	f("consumer/offset/reset", "earliest", true)
	f("consumer/offset", "", false)
	f("consumer/off", "", false)
	f("empty", "", true)
	f("last/one", `x=y "z"`, true)
	f("last", "", false)
	if at := root.Find("consumer/offset/reset"); at == nil || at.Line != 14 {
		t.Errorf("found %+v, want line 14", at)
	}
}

func TestParseErrorsNameLineAndReason(t *testing.T) {
	f := func(text string, line int, why string) {
		t.Helper()
		_, err := Parse([]byte(text))
		var e *Error
		if !errors.As(err, &e) || e.Line != line || !strings.Contains(e.Reason, why) {
			t.Errorf("%q: got %v, want line %d: %s", text, err, line, why)
		}
	}
	f("a\n\tb = 1", 2, "tab")
	f("a\n  b = 1", 2, "2 spaces")
	f("    a = 1", 1, "level 1")
	f("a\n        b", 2, "level 2")
	f("a b", 1, `'b' after "a"`)
	f("= 1", 1, "name missing")
	f("a!b = 1", 1, `'!'`)
	f("/a = 1", 1, "slash")
	f("a/ = 1", 1, "slash")
	f("\n\na = \"b", 3, "closing")
	f("a = 'b' c", 1, "after a quoted value")
	f("a = b\x00", 1, "control")
	f("é = 1", 1, "")
}

// An error names a line of the document, and each section stands on the line that it names.
func FuzzParse(f *testing.F) {
	f.Add([]byte(example))
	f.Add([]byte("a = '\"'\n    b\n        c = \"#'\"\n"))
	f.Add([]byte("a\n\tb"))
	f.Fuzz(func(t *testing.T, text []byte) {
		lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)), "\n")
		root, err := Parse(text)
		if err != nil {
			if e, ok := errors.AsType[*Error](err); !ok || e.Line < 1 || e.Line > len(lines) {
				t.Fatalf("%q: %v", text, err)
			}
			return
		}
		for left := root.Children; len(left) > 0; left = append(left[1:], left[0].Children...) {
			if s := left[0]; !strings.Contains(lines[s.Line-1], s.Name) || !strings.Contains(lines[s.Line-1], s.Value) {
				t.Fatalf("%q: line %d lacks %q = %q", text, s.Line, s.Name, s.Value)
			}
		}
	})
}
