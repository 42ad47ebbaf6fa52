package record_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"github.com/barnabas-log/barnabas/record"
)

const eventBytes = 500

// eventBatch returns a batch of JSON events with repeated field names and random values.
func eventBatch(t testing.TB, c record.Codec, events int, r *rand.Rand) record.Batch {
	t.Helper()
	b := record.NewBuilder(record.BuilderOptions{Codec: c})
	var err error
	for range events {
		var text []byte
		for len(text) < eventBytes {
			text = fmt.Appendf(text, `{"event_id":"%016x","type":"view","user_id":%d,"time":"2026-03-01T12:00:%06.3fZ","page":"/products/%d",`+
				`"amount":%.2f,"currency":"EUR","client":{"os":"android","version":"7.%d.0"}}`, r.Uint64(), r.IntN(1e6), 60*r.Float64(), r.IntN(5000), 200*r.Float64(), r.IntN(4))
		}
		err = errors.Join(err, b.Add(record.Record{Value: text[:eventBytes]}))
	}
	_, batch, buildErr := b.Build(nil)
	if err := errors.Join(err, buildErr); err != nil {
		t.Fatal(err)
	}
	return batch
}

// bareDecoder returns the cheapest way to decompress what [record.Compress] has written, without any limit.
func bareDecoder(c record.Codec) func(payload []byte) error {
	out := make([]byte, 1<<20)
	switch c {
	case record.Gzip:
		var z gzip.Reader
		return func(payload []byte) (err error) {
			if err = z.Reset(bytes.NewReader(payload)); err == nil {
				_, err = z.WriteTo(io.Discard)
			}
			return err
		}
	case record.Snappy:
		return func(payload []byte) (err error) {
			for rest := payload[16:]; len(rest) > 0 && err == nil; {
				end := 4 + binary.BigEndian.Uint32(rest)
				_, err = s2.Decode(out, rest[4:end])
				rest = rest[end:]
			}
			return err
		}
	case record.LZ4:
		return func(payload []byte) (err error) {
			for rest := payload[7:]; len(rest) > 4 && err == nil; {
				size := binary.LittleEndian.Uint32(rest)
				if size < 1<<31 { // Other blocks are not compressed.
					_, err = lz4.UncompressBlock(rest[4:4+size], out)
				}
				rest = rest[4+size&^(1<<31):]
			}
			return err
		}
	}
	z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(false))
	return func(payload []byte) error {
		_, err := z.DecodeAll(payload, out[:0])
		return err
	}
}

// BenchmarkCheckBesideDecoder reports the cost of Check for batches of 128 KiB, and its ratio to the bare decoder plus the
// checksum of the stored bytes. The two take turns and medians are compared, so the ratio holds on a busy machine.
func BenchmarkCheckBesideDecoder(b *testing.B) {
	for c := record.Gzip; c <= record.Zstd; c++ {
		b.Run(c.String(), func(b *testing.B) {
			var batches [32]record.Batch // The processor would learn the branches for a few.
			random := rand.New(rand.NewPCG(1, 1))
			for i := range batches {
				batches[i] = eventBatch(b, c, 128<<10/eventBytes, random)
			}
			decode := bareDecoder(c)
			var checks, decodes []time.Duration
			for i := 0; b.Loop(); i++ {
				began := time.Now()
				_, err := record.Check(batches[i%len(batches)], record.CheckOptions{})
				checked, other := time.Now(), batches[(i+len(batches)/2)%len(batches)]
				other.ComputeCRC()
				if err := errors.Join(err, decode(other.Payload())); err != nil {
					b.Fatal(err)
				}
				checks, decodes = append(checks, checked.Sub(began)), append(decodes, time.Since(checked))
			}
			b.ReportMetric(median(checks), "ns/op")
			b.ReportMetric(median(checks)/median(decodes), "x-decoder")
		})
	}
}

func median(all []time.Duration) float64 {
	slices.Sort(all)
	return float64(all[len(all)/2])
}

func BenchmarkCheckSmallLZ4(b *testing.B) {
	for name, batch := range smallLZ4Batches(b) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := record.Check(batch, record.CheckOptions{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
