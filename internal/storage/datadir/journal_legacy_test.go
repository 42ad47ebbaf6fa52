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

// frameOf builds a frame of version 1: a version, a number, and a one-byte entry for x-3 that holds
// that number.
func frameOf(version, number string) []byte {
	body, _ := hex.DecodeString(version + "00000000000000" + number +
		"070000000000000000000000000000ff" + "00000003" + "0000000000000009" + "ffffffff" + "0001" + "00000001" + "78" + number)
	return framed(body)
}

func TestParseLegacyJournal(t *testing.T) {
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
		if diff := cmp.Diff(entries, got.Entries[JournalKey{model.Partition{Topic: "x", Index: 3}, model.TopicID{0: 7, 15: 0xff}}]); diff != "" {
			t.Error(diff)
		}
	}
	one, two, three := frameOf("01", "01"), frameOf("01", "02"), frameOf("01", "03")
	f([]byte{1, 2, 3}, "", three, slices.Concat(one, two))
	for n := range two {
		f([]byte{1}, "", slices.Concat(one, two[:n]))
		f([]byte{1}, "", slices.Concat(one, two[:n], make([]byte, 100)))
	}
	// What is left over in a recycled file does not continue the numbers: an older frame, or a record that imitates one.
	imitation := slices.Clone(three[versionAt:])
	imitation[2] = 1
	f([]byte{2}, "", slices.Concat(two, one))
	f([]byte{2}, "", slices.Concat(two, two))
	f([]byte{2}, "", slices.Concat(two, framed(imitation)))
	f([]byte{1, 3}, "", slices.Concat(one, three))
	f(nil, "unsupported journal version 3", frameOf("03", "01"))
	f(nil, ErrDamaged.Error(), framed(one[versionAt:len(one)-1]))
}

// A damaged frame does not hide the later ones, and is told apart from a torn last frame.
func TestDamagedLegacyJournal(t *testing.T) {
	one, two, three := frameOf("01", "01"), frameOf("01", "02"), frameOf("01", "03")
	whole := slices.Concat(one, two, three)
	for bit := 8 * len(one); bit < 8*len(whole); bit++ {
		b := slices.Clone(whole)
		b[bit/8] ^= 1 << (bit % 8)
		got, err := parseJournal(b)
		entries := got.Entries[JournalKey{model.Partition{Topic: "x", Index: 3}, model.TopicID{0: 7, 15: 0xff}}]
		if isLast := bit/8 >= len(one)+len(two); err != nil || len(entries) != 2 || (got.Damage == nil) != isLast {
			t.Fatalf("bit %d: %d entries, damage %v, error %v", bit, len(entries), got.Damage, err)
		}
	}
}
