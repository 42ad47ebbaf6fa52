package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"testing"

	"github.com/barnabas-log/barnabas/model"
)

// legacyEntry encodes one message of format v0 or v1.
func legacyEntry(magic byte, attributes byte, at model.Offset, value []byte) []byte {
	be := binary.BigEndian
	b := be.AppendUint64(nil, uint64(at))
	b = append(b, make([]byte, 8)...) // Length and checksum.
	b = append(b, magic, attributes)
	if magic == 1 {
		b = be.AppendUint64(b, 1000)
	}
	b = be.AppendUint32(b, 0xffffffff)
	b = be.AppendUint32(b, uint32(len(value)))
	b = append(b, value...)
	be.PutUint32(b[posLength:], uint32(len(b)-prefixSize))
	be.PutUint32(b[posLegacyCRC:], crc32.ChecksumIEEE(b[posMagic:]))
	return b
}

// Inconsistent legacy messages are rejected, never misread.
func TestUpgradeRejectsCorruptEntries(t *testing.T) {
	f := func(name string, b []byte, want error) {
		t.Helper()
		if _, _, err := Next(b); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
	gzip := func(b []byte) []byte {
		z, err := Compress(Gzip, 0, nil, b)
		if err != nil {
			t.Fatal(err)
		}
		return z
	}
	good := legacyEntry(1, 0, 7, []byte("a"))
	f("good", good, nil)
	for n := range good {
		f("short", good[:n], ErrShort)
	}
	f("flipped", append(bytes.Clone(good[:len(good)-1]), 'b'), ErrCorrupt)
	f("nothing packed", legacyEntry(1, 1, 7, gzip(nil)), ErrCorrupt)
	f("packed twice", legacyEntry(1, 1, 7, gzip(legacyEntry(1, 1, 0, gzip(good)))), ErrCorrupt)
	f("another format inside", legacyEntry(1, 1, 7, gzip(legacyEntry(0, 0, 0, nil))), ErrCorrupt)
	f("out of order", legacyEntry(0, 1, 7, gzip(append(legacyEntry(0, 0, 7, nil), legacyEntry(0, 0, 6, nil)...))), ErrCorrupt)
	f("no gzip", legacyEntry(1, 1, 7, []byte("a")), ErrCompressed)
	f("codec that came later", legacyEntry(1, 4, 7, gzip(good)), ErrCompressed)
	f("zeros", make([]byte, 100), ErrMagic)
}

// Batches in format v2 stay unchanged, and are not copied if there is no legacy message.
func TestUpgradeAllLeavesV2BatchesUnchanged(t *testing.T) {
	b, err := os.ReadFile("../internal/storage/commitlog/testdata/kafka/old-0/00000000000000000000.log")
	if err != nil {
		t.Fatal(err)
	}
	up, err := UpgradeAll(b)
	if err != nil {
		t.Fatal(err)
	}
	again, err := UpgradeAll(up)
	if err != nil || &again[0] != &up[0] {
		t.Errorf("batches were copied: %v", err)
	}
	for len(b) > 0 {
		var x, y Batch
		if x, b, err = Next(b); err != nil {
			t.Fatal(err)
		}
		if y, up, err = Next(up); err != nil || !bytes.Equal(x, y) {
			t.Fatalf("%x, one by one %x: %v", y, x, err)
		}
	}
	if len(up) > 0 {
		t.Errorf("%d bytes more", len(up))
	}
}
