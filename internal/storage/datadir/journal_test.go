package datadir

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/model"
)

// framed prefixes a body with its length and checksum.
func framed(body []byte) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	return append(binary.BigEndian.AppendUint32(b, crc32.Checksum(body, castagnoli)), body...)
}

// frameOf builds a frame as docs/formats specifies it: a version, a number, and a one-byte entry for x-3 that holds
// that number.
func frameOf(version, number string) []byte {
	body, _ := hex.DecodeString(version + "00000000000000" + number +
		"070000000000000000000000000000ff" + "00000003" + "0000000000000009" + "ffffffff" + "0001" + "00000001" + "78" + number)
	return framed(body)
}

func TestParseJournal(t *testing.T) {
	f := func(want []byte, wantErr string, files ...[]byte) {
		t.Helper()
		got, err := parseJournal(files...)
		if err != nil && (wantErr == "" || !strings.Contains(err.Error(), wantErr)) || err == nil && wantErr != "" {
			t.Fatalf("%v, want %q", err, wantErr)
		}
		var entries []commitlog.JournalEntry
		for _, n := range want {
			entries = append(entries, commitlog.JournalEntry{From: 9, Epoch: model.NoEpoch, Batches: []byte{n}})
		}
		if diff := cmp.Diff(entries, got[JournalKey{model.Partition{Topic: "x", Index: 3}, model.TopicID{0: 7, 15: 0xff}}]); diff != "" {
			t.Error(diff)
		}
	}
	one, two, three := frameOf("01", "01"), frameOf("01", "02"), frameOf("01", "03")
	f([]byte{1, 2, 3}, "", three, slices.Concat(one, two))
	for n := range two {
		f([]byte{1}, "", slices.Concat(one, two[:n]))
		f([]byte{1}, "", slices.Concat(one, two[:n], make([]byte, 100)))
	}
	f(nil, "unsupported journal version 2", frameOf("02", "01"))
	f(nil, ErrDamaged.Error(), framed(one[frameHeaderBytes:len(one)-1]))
}

// Whether or not its checksums are right, a journal never yields more bytes than it has.
func FuzzJournal(f *testing.F) {
	f.Add(frameOf("01", "01")[frameHeaderBytes:])
	f.Add(frameOf("01", "01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		all, _ := parseJournal(framed(b), b)
		n := 0
		for key, entries := range all {
			for _, entry := range entries {
				n += entryHeaderBytes + len(key.Topic) + len(entry.Batches)
			}
		}
		if n > 2*len(b) {
			t.Errorf("%d bytes of %d", n, len(b))
		}
	})
}
