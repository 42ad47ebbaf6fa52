package datadir

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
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
		got, _, err := parseJournal(files...)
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
	// What is left over in a recycled file does not continue the numbers: an older frame, or a record that imitates one.
	imitation := slices.Clone(three[frameHeaderBytes:])
	imitation[2] = 1
	f([]byte{2}, "", slices.Concat(two, one))
	f([]byte{2}, "", slices.Concat(two, two))
	f([]byte{2}, "", slices.Concat(two, framed(imitation)))
	f([]byte{1, 3}, "", slices.Concat(one, three))
	f(nil, "unsupported journal version 2", frameOf("02", "01"))
	f(nil, ErrDamaged.Error(), framed(one[frameHeaderBytes:len(one)-1]))
}

// A damaged frame does not hide the later ones, and is told apart from a torn last frame.
func TestDamagedJournal(t *testing.T) {
	one, two, three := frameOf("01", "01"), frameOf("01", "02"), frameOf("01", "03")
	whole := slices.Concat(one, two, three)
	for bit := 8 * len(one); bit < 8*len(whole); bit++ {
		b := slices.Clone(whole)
		b[bit/8] ^= 1 << (bit % 8)
		got, damage, err := parseJournal(b)
		entries := got[JournalKey{model.Partition{Topic: "x", Index: 3}, model.TopicID{0: 7, 15: 0xff}}]
		if isLast := bit/8 >= len(one)+len(two); err != nil || len(entries) != 2 || (damage == nil) != isLast {
			t.Fatalf("bit %d: %d entries, damage %v, error %v", bit, len(entries), damage, err)
		}
	}
}

// Frames are written as whole blocks, directly where the file system allows it. They must follow each other without a
// gap, whatever their sizes, also after the file was emptied.
func TestJournalFileOnRealDisk(t *testing.T) {
	d := &Dir{fs: vfs.OS{}, path: t.TempDir()}
	files := d.JournalFiles()
	file := &files[0]
	defer file.Close()
	var frame Frame
	for range 2 {
		var want []byte
		for i, size := range []int{1, 100, vfs.BlockSize - 3*frameEntriesOffset - 101, vfs.BlockSize, 7, zeroFill + 1, smallFrame, 1 << 20, 3} {
			frame.Reset(file)
			frame.b = append(frame.b, bytes.Repeat([]byte{byte(i + 1)}, size)...)
			if err := file.Write(&frame, uint64(i)); err != nil {
				t.Fatal(err)
			}
			body := append([]byte{journalVersion, 0, 0, 0, 0, 0, 0, 0, byte(i)}, bytes.Repeat([]byte{byte(i + 1)}, size)...)
			want = append(want, framed(body)...)
			got, err := os.ReadFile(file.path)
			if err != nil || !bytes.Equal(bytes.TrimRight(got, "\x00"), want) || file.Size() != int64(len(want)) {
				t.Fatalf("frame %d: the file has %d bytes, want %d and then zeros; error %v", i, len(got), len(want), err)
			}
		}
		if err := file.Truncate(); err != nil {
			t.Fatal(err)
		}
	}
}

// Whether or not its checksums are right, a journal never yields more bytes than it has.
func FuzzJournal(f *testing.F) {
	f.Add(frameOf("01", "01")[frameHeaderBytes:])
	f.Add(frameOf("01", "01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		all, _, _ := parseJournal(framed(b), b)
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

// In a recycled file, zeros must follow the last frame wherever it ends, because earlier releases rely on them.
func TestRecycledJournalFileEndsWithZeros(t *testing.T) {
	files := (&Dir{fs: vfs.OS{}, path: t.TempDir()}).JournalFiles()
	file := &files[0]
	defer file.Close()
	var frame Frame
	for _, size := range []int{1 << 20, 0, 100, vfs.BlockSize - 1, vfs.BlockSize, 64 << 10} {
		if size > 0 {
			frame.Reset(file)
			frame.b = append(frame.b, bytes.Repeat([]byte{0xff}, size-frameEntriesOffset)...)
			if err := file.Write(&frame, 1); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(file.path)
		if err != nil || len(got) < 1<<20 || file.Size() != int64(size) || !bytes.Equal(got[size:][:frameHeaderBytes], make([]byte, frameHeaderBytes)) {
			t.Fatalf("a frame of %d bytes in a file of %d is not followed by zeros; error %v", size, len(got), err)
		}
		if err := file.Recycle(); err != nil {
			t.Fatal(err)
		}
	}
}
