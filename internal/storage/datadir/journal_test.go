package datadir

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// testJournal writes entries for the log with the zero JournalKey.
type testJournal struct {
	*Dir
	t     testing.TB
	files []*JournalFile
	frame Frame
}

func oneBlock(int64) int64 { return vfs.BlockSize }

func (j *testJournal) ok(err error) {
	j.t.Helper()
	if err != nil {
		j.t.Fatal(err)
	}
}

func newTestJournal(t testing.TB, fs vfs.FS, path string, files int, size int64) *testJournal {
	j := &testJournal{Dir: &Dir{fs: fs, path: path}, t: t}
	for i := range files {
		f, err := j.CreateJournalFile(i, size, oneBlock)
		j.ok(err)
		t.Cleanup(f.Close)
		j.files = append(j.files, f)
	}
	return j
}

func (j *testJournal) write(file int, batches string) {
	j.frame.Reset(j.files[file])
	j.frame.b = append(j.frame.b, make([]byte, entryHeaderBytes-4)...)
	j.frame.b = append(binary.BigEndian.AppendUint32(j.frame.b, uint32(len(batches))), batches...)
	j.ok(j.files[file].Write(&j.frame))
}

func (j *testJournal) contents() (files [][]byte) {
	for _, f := range j.files {
		b, err := vfs.ReadFile(j.fs, f.path, maxJournalBytes)
		j.ok(err)
		files = append(files, b)
	}
	return files
}

// parse returns the concatenated batches, and whether the journal is damaged.
func (j *testJournal) parse(files [][]byte) (batches string, damaged bool) {
	c, err := parseJournal(files...)
	j.ok(err)
	for _, e := range c.Entries[JournalKey{}] {
		batches += string(e.Batches)
	}
	return batches, c.Damage != nil
}

// The files have the bytes that docs/internals/formats/data-directory.md specifies.
func TestJournalFormat(t *testing.T) {
	j := newTestJournal(t, vfs.NewMem(), "/", 1, 2*vfs.BlockSize)
	j.write(0, "a")
	file := j.contents()[0]
	frame := func(fields string) []byte {
		b, _ := hex.DecodeString("02" + hex.EncodeToString(file[9:17]) + fields)
		return append(framed(b), make([]byte, vfs.BlockSize-8-len(b))...)
	}
	entry := hex.EncodeToString(make([]byte, 34)) + "00000001" + "61"
	if !bytes.Equal(file, slices.Concat(frame("0000000000002000"+"0000000000000001"), frame("0000000000000001"+"0000000000000000"+entry))) {
		t.Errorf("header %x, frame %x", file[:40], file[vfs.BlockSize:][:80])
	}
}

// Frames are written as whole blocks, directly where the file system allows it. They follow each other whatever their
// sizes. Recycling discards them, and recycling again erases them.
func TestJournalFileOnRealDisk(t *testing.T) {
	const overhead = entriesAt + entryHeaderBytes
	j := newTestJournal(t, vfs.OS{}, t.TempDir(), 1, 256<<10)
	for _, sizes := range [][]int{{1, 100, vfs.BlockSize - 3*overhead - 101, vfs.BlockSize, 7, 200 << 10, 3}, {1}, {}} {
		want := ""
		for i, size := range sizes {
			batches := string(bytes.Repeat([]byte{byte('a' + i)}, size))
			j.write(0, batches)
			want += batches
		}
		if got, damaged := j.parse(j.contents()); got != want || damaged {
			t.Fatalf("%d bytes, want %d; damaged: %t", len(got), len(want), damaged)
		}
		j.ok(j.files[0].Recycle(1, oneBlock))
	}
	if b := j.contents()[0]; len(b) != 256<<10 || len(bytes.TrimRight(b, "\x00")) > entriesAt || !j.files[0].IsErased() {
		t.Errorf("the file has %d bytes, and is not erased", len(b))
	}
}

// Whatever happens to one file, the loss of any frame but the last is reported, and the other frames are used.
func TestDamagedJournal(t *testing.T) {
	j := newTestJournal(t, vfs.NewMem(), "/", 4, 2*vfs.BlockSize)
	unused := j.contents()
	for i, file := range []int{1, 1, 0, 0, 2, 2} {
		j.write(file, "abcdef"[i:][:1])
	}
	intact := j.contents()
	with := func(file int, b []byte) (string, bool) {
		return j.parse(slices.Replace(slices.Clone(intact), file, file+1, b))
	}
	for file := range 3 {
		for _, span := range [][2]int{{0, entriesAt}, {vfs.BlockSize, int(j.files[file].end)}} {
			for bit := 8 * span[0]; bit < 8*span[1]; bit++ {
				b := slices.Clone(intact[file])
				b[bit/8] ^= 1 << (bit % 8)
				if got, damaged := with(file, b); len(got) < 5 || damaged == (got == "abcde") {
					t.Fatalf("file %d, bit %d: entries %q, damaged: %t", file, bit, got, damaged)
				}
			}
		}
		for _, b := range [][]byte{nil, {}, intact[file][:vfs.BlockSize+10]} {
			if got, damaged := with(file, b); len(got) != 4 || !damaged {
				t.Errorf("file %d with %d bytes: entries %q, damaged: %t", file, len(b), got, damaged)
			}
		}
	}
	if got, damaged := with(0, unused[0]); got != "abef" || !damaged {
		t.Errorf("with an older version of a file: entries %q, damaged: %t", got, damaged)
	}
}

// No power failure looks like damage, whether files are being created, written, recycled or removed.
func TestPowerFailureDoesNotDamageJournal(t *testing.T) {
	mem, rng := vfs.NewMem(), rand.New(rand.NewPCG(1, 1))
	j := newTestJournal(t, vfs.NewFaulty(mem, func(o vfs.Op) error {
		for range 10 {
			if c, err := (&Dir{fs: mem.CrashClone(rng), path: "/"}).ReadJournal(); err != nil || c.Damage != nil {
				t.Fatalf("before %s %s: %v, %v", o.Kind, o.Path, err, c.Damage)
			}
		}
		return nil
	}), "/", 3, 5*vfs.BlockSize)
	for i := range 7 {
		j.ok(j.files[i%3].Recycle(3, oneBlock))
		j.write(i%3, string(bytes.Repeat([]byte("a"), 7000-1000*i)))
		j.write(i%3, string(bytes.Repeat([]byte("b"), 5000)))
	}
	j.ok(j.RemoveJournal())
	if left, _ := mem.CrashClone(rng).ReadDir("/"); len(left) > 0 {
		t.Errorf("%v are left", left)
	}
}

// A file that is deleted while the broker runs exists again for its next frames.
func TestDeletedJournalFileIsRecreated(t *testing.T) {
	j := newTestJournal(t, vfs.NewMem(), "/", 1, 2*vfs.BlockSize)
	j.ok(j.fs.Remove(j.files[0].path))
	j.ok(j.files[0].Recycle(1, oneBlock))
	j.write(0, "a")
	if got, damaged := j.parse(j.contents()); got != "a" || damaged {
		t.Errorf("entries %q, damaged: %t", got, damaged)
	}
}

// Whether or not its checksums are right, a journal never yields more bytes than it has.
func FuzzJournal(f *testing.F) {
	j := newTestJournal(f, vfs.NewMem(), "/", 1, 2*vfs.BlockSize)
	j.write(0, "a")
	f.Add(j.contents()[0])
	f.Add(j.contents()[0][vfs.BlockSize+versionAt : j.files[0].end])
	f.Add(frameOf("01", "01")[versionAt:])
	f.Add(frameOf("01", "01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, file := range [][]byte{b, framed(b), append(make([]byte, vfs.BlockSize), framed(b)...)} {
			c, _ := parseJournal(file)
			n := 0
			for key, entries := range c.Entries {
				for _, entry := range entries {
					n += entryHeaderBytes + len(key.Topic) + len(entry.Batches)
				}
			}
			if n > len(b) {
				t.Errorf("%d bytes of %d", n, len(b))
			}
		}
	})
}

// A journal that stayed behind with an unreadable header would keep all logs from opening at the next start.
func TestJournalWithAnUnreadableHeaderIsRemoved(t *testing.T) {
	mem := vfs.NewMem()
	j := newTestJournal(t, mem, "/", 1, 2*vfs.BlockSize)
	j.ok(mem.SetUnreadable(j.files[0].path, 0))
	j.ok(j.RemoveJournal())
}

type parsedJournal struct {
	Entries map[JournalKey][]commitlog.JournalEntry
	Damage  error
}

// parseJournal reads all entries of a journal. It takes the contents of the files by index, with nil for a missing one.
func parseJournal(files ...[]byte) (p parsedJournal, err error) {
	d := &Dir{fs: vfs.NewMem(), path: "/"}
	for i, b := range files {
		if b != nil {
			err = errors.Join(err, vfs.WriteFile(d.fs, d.journalPath(i), b))
		}
	}
	c, readErr := d.ReadJournal()
	p = parsedJournal{map[JournalKey][]commitlog.JournalEntry{}, c.Damage}
	for key, log := range c.Entries {
		for i := range log.Len() {
			e, entryErr := log.Entry(i)
			p.Entries[key], err = append(p.Entries[key], e), errors.Join(err, entryErr)
		}
	}
	return p, errors.Join(err, readErr)
}

func TestJournalIsNotHeldInMemory(t *testing.T) {
	const files, fileBytes = 16, 256 << 10
	j := newTestJournal(t, vfs.NewMem(), "/", files, fileBytes)
	for i := range files {
		j.write(i, strings.Repeat("a", fileBytes*3/4))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c, err := j.ReadJournal()
	runtime.ReadMemStats(&after)
	j.ok(err)
	log := c.Entries[JournalKey{}]
	if allocated := after.TotalAlloc - before.TotalAlloc; log.Len() != files || allocated > files*fileBytes/4 {
		t.Errorf("%d entries took %d bytes", log.Len(), allocated)
	}
	j.ok(j.files[0].Recycle(files, oneBlock))
	j.write(0, "b")
	if _, err := log.Entry(0); err == nil {
		t.Error("an overwritten entry was read")
	}
}
