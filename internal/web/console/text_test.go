package console

import (
	"encoding/hex"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
)

func TestSettingsAreRestatedInReadableUnits(t *testing.T) {
	for setting, want := range map[string]string{
		"retention.ms=604800000": "7 days", "retention.ms=-1": "unlimited", "flush.ms=9223372036854775807": "unlimited", "segment.ms=1500": "1.5s",
		"segment.jitter.ms=0": "", "min.insync.replicas=2000": "",
	} {
		if key, value, _ := strings.Cut(setting, "="); humanSetting(key, value) != want {
			t.Errorf("%s: %q, want %q", setting, humanSetting(key, value), want)
		}
	}
}

func TestWarningsKeepTheCaseOfATopic(t *testing.T) {
	for warning, want := range map[string]bool{
		"clicks-0 has no leader": true, "a.b-10, a.b-11 have no leader": true, "node 3 is down": false, "under-replicated partitions": false, "": false,
	} {
		if got := beginsWithPartition(warning); got != want {
			t.Errorf("%q begins with a partition: %t, want %t", warning, got, want)
		}
	}
}

// Whatever a record holds, its text is valid UTF-8 of a bounded size.
func FuzzPayloadText(f *testing.F) {
	for _, seed := range []string{"", "\xff\x00", strings.Repeat("é", 999), `{"a":[1,2]}`, strings.Repeat("[", 490) + strings.Repeat("]", 490)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		const limit = 1001
		if got := fullTextOf(rawPayload(b), limit, nil); !utf8.ValidString(got.Text) || len(got.Text) > (2*maxIndentDepth+2)*limit {
			t.Errorf("%d bytes of text: %.100q", len(got.Text), got.Text)
		}
	})
}

// Wherever a search matches, the marked text is valid UTF-8, and an excerpt shows a match.
func FuzzMarkedText(f *testing.F) {
	for _, seed := range [][2]string{
		{`{ "a" : [ 1,2 ] , "b":" ẞ "} `, " "}, {strings.Repeat("é", 999) + "ẞ", "ß"}, {"\xff\x11\x11", "1"}, {strings.Repeat("a", 500) + "\xffb", "B"},
	} {
		f.Add([]byte(seed[0]), seed[1])
	}
	f.Fuzz(func(t *testing.T, b []byte, text string) {
		search, err := browse.NewSearch(text)
		if err != nil {
			return
		}
		inHex := recordview.Shown{Text: hex.AppendEncode(nil, b), Stored: b, Encoding: recordview.Hex}
		for _, s := range []recordview.Shown{rawPayload(b), inHex} {
			excerpt := excerptOf(s, search, narrowCell)
			if text != "" && hasMatch(search, s) && len(excerpt.matches) == 0 {
				t.Errorf("the excerpt %q has no match", excerpt.Text)
			}
			for _, segment := range append(excerpt.Segments(), fullTextOf(s, 1001, search).Segments()...) {
				if !utf8.ValidString(segment.Text) {
					t.Errorf("a mark splits a character: %q", segment.Text)
				}
			}
		}
	})
}
