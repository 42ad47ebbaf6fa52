package datadir

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/test/seeds"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// A frame holds exactly the entries that it reports as added, also if several goroutines fill it, sizes are unexpected, logs
// close, or the room runs out.
func TestFrameHoldsTheAddedEntries(t *testing.T) {
	seeds.Run(t, 40, func(t *testing.T, seed uint64) {
		random, fs := rand.New(rand.NewPCG(seed, 0)), vfs.NewMem()
		j := newTestJournal(t, fs, "/", 1, 2*vfs.BlockSize)
		entries, batches := make([]Entry, 5+random.IntN(20)), map[model.Partition][]byte{}
		for i := range entries {
			dir, id := fmt.Sprint("/x-", i), model.Partition{Topic: "x", Index: int32(i)}
			j.ok(fs.MkdirAll(dir))
			l, err := commitlog.Open(fs, dir, commitlog.Options{})
			j.ok(err)
			defer l.Close()
			b := record.NewBuilder(record.BuilderOptions{})
			j.ok(b.Add(record.Record{Value: bytes.Repeat([]byte{byte(i)}, random.IntN(300))}))
			_, batches[id], err = b.Build(nil)
			j.ok(err)
			_, _, err = l.Append(batches[id], 0, time.Now())
			j.ok(err)
			s, err := l.BeginSync()
			j.ok(err)
			entries[i] = Entry{Partition: id, Sync: &s, ExpectedBytes: int64(len(batches[id]) + 20*(random.IntN(3)-1))}
			if random.IntN(8) == 0 {
				j.ok(l.Close())
				delete(batches, id)
			}
		}
		j.frame.Reset(j.files[0])
		j.frame.Add(entries, 1+random.IntN(4))
		stored := map[model.Partition][]byte{}
		for b := j.frame.b[entriesAt:]; len(b) > 0; {
			key, e, rest, ok := cutEntry(b)
			if !ok || stored[key.Partition] != nil || j.frame.Room() < 0 {
				t.Fatal("the frame is malformed")
			}
			stored[key.Partition], b = e.Batches, rest
		}
		for _, e := range entries {
			want := batches[e.Partition]
			if !e.IsAdded && EntrySize(e.Partition, int64(len(want))) > j.frame.Room() {
				want = nil
			}
			if e.IsAdded != (want != nil) || !bytes.Equal(stored[e.Partition], want) {
				t.Errorf("%v: added: %t, with %d bytes; want %d", e.Partition, e.IsAdded, len(stored[e.Partition]), len(want))
			}
		}
	})
}
