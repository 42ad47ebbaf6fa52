package record_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/pierrec/lz4/v4"

	"github.com/barnabas-log/barnabas/record"
)

func lz4Frame(t testing.TB, content []byte, options ...lz4.Option) []byte {
	t.Helper()
	var frame bytes.Buffer
	z := lz4.NewWriter(&frame)
	optionErr := z.Apply(options...)
	_, err := z.Write(content)
	if err := errors.Join(optionErr, err, z.Close()); err != nil {
		t.Fatal(err)
	}
	return frame.Bytes()
}

// smallLZ4Batches yields batches of a few events. Java and librdkafka declare blocks of 64 KiB. franz-go has the library's
// defaults, which are blocks of 4 MiB and a checksum of the content.
func smallLZ4Batches(t testing.TB) iter.Seq2[string, record.Batch] {
	return func(yield func(string, record.Batch) bool) {
		for _, events := range []int{1, 5} {
			plain := eventBatch(t, record.None, events, rand.New(rand.NewPCG(1, 1)))
			framed := func(client string, options ...lz4.Option) bool {
				return yield(fmt.Sprint(client, "/", events), withPayload(plain, record.LZ4, lz4Frame(t, plain.Payload(), options...)))
			}
			if !framed("java", lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)) || !framed("franz-go") {
				return
			}
		}
	}
}

// Collections empty the pools, so a quiet broker often pays for what the first batch needs.
func TestSmallLZ4BatchesNeedNoBlockBuffer(t *testing.T) {
	//test:norace
	for name, batch := range smallLZ4Batches(t) {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&before)
		each := testing.AllocsPerRun(100, func() {
			if _, err := record.Check(batch, record.CheckOptions{}); err != nil {
				t.Fatal(err)
			}
		})
		runtime.ReadMemStats(&after)
		if total := after.TotalAlloc - before.TotalAlloc; each > 0 || total > 2<<20 {
			t.Errorf("%s: %v allocations for each batch, and %d bytes in all", name, each, total)
		}
	}
}

// lz4Frames returns frames with each combination of the optional fields.
func lz4Frames(t testing.TB, content []byte, size lz4.BlockSize) (frames [][]byte) {
	for i := range 8 {
		frames = append(frames, lz4Frame(t, content, lz4.BlockSizeOption(size),
			lz4.SizeOption(uint64(i&1*len(content))), lz4.ChecksumOption(i&2 != 0), lz4.BlockChecksumOption(i&4 != 0)))
	}
	return frames
}

// compareLZ4Readers requires the result of the library's frame reader, for one frame that Kafka would read.
func compareLZ4Readers(t *testing.T, frame []byte) {
	t.Helper()
	want, wantErr := io.ReadAll(lz4.NewReader(bytes.NewReader(frame)))
	got, err := record.Decompress(record.LZ4, frame, 0)
	defer got.Release()
	if (err == nil) != (wantErr == nil) || err == nil && !bytes.Equal(got.Bytes(), want) {
		t.Fatalf("frame %.100x: the error is %v, and the library's %v", frame, err, wantErr)
	}
}

func TestLZ4ReadsWhatTheLibraryWrites(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	noise := make([]byte, 100_000)
	random.Read(noise)
	events := eventBatch(t, record.None, 600, rand.New(random))
	for _, content := range [][]byte{nil, noise, events, make([]byte, 300_000)} {
		for _, frame := range append(lz4Frames(t, content, lz4.Block64Kb), lz4Frames(t, content, lz4.Block4Mb)...) {
			compareLZ4Readers(t, frame)
		}
	}
	for size := 1; size < 40; size++ { // The checksum of the content continues across blocks of any size.
		var frame bytes.Buffer
		z := lz4.NewWriter(&frame)
		for i := range 5 {
			z.Write(noise[i*size:][:size])
			z.Flush()
		}
		z.Close()
		compareLZ4Readers(t, frame.Bytes())
	}
}

func TestLZ4RejectsWhatTheLibraryRejects(t *testing.T) {
	for _, frame := range lz4Frames(t, bytes.Repeat([]byte("castle "), 20), lz4.Block64Kb) {
		for i := 1; i < len(frame); i++ {
			compareLZ4Readers(t, frame[:i])
			for bit := range 8 {
				damaged := bytes.Clone(frame)
				damaged[i] ^= 1 << bit
				compareLZ4Readers(t, damaged)
			}
		}
	}
	frame := lz4Frame(t, make([]byte, 65<<10)) // Its block is too large for the smallest size that a frame can declare.
	for _, descriptor := range []string{"\x64\x40", "\x64\x50", "\x64\x30", "\x64\x51", "\x64\xd0", "\x66\x50", "\x65\x50", "\x24\x50", "\xe4\x50"} {
		for checksum := range 256 {
			copy(frame[4:], append([]byte(descriptor), byte(checksum)))
			compareLZ4Readers(t, frame)
		}
	}
}

// The library goes on after the first frame, so only its first bytes are compared.
func FuzzLZ4(f *testing.F) {
	for _, frame := range lz4Frames(f, bytes.Repeat([]byte("castle "), 20), lz4.Block64Kb) {
		f.Add(frame)
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		got, err := record.Decompress(record.LZ4, frame, 1<<20)
		if err != nil {
			if strings.Contains(err.Error(), "panic") {
				t.Fatal(err)
			}
			return
		}
		defer got.Release()
		if want, err := io.ReadAll(io.LimitReader(lz4.NewReader(bytes.NewReader(frame)), int64(len(got.Bytes())))); !bytes.Equal(got.Bytes(), want) {
			t.Fatalf("got %x, and the library %x, %v", got.Bytes(), want, err)
		}
	})
}
