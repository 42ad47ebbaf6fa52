package uploader

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/device"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

func TestAYearOfBackupsUploadsEachRecordAtMostFourTimes(t *testing.T) {
	const minutes, size = 365 * 24 * 60, 100
	var chunks []backup.Chunk
	uploaded, most := int64(0), 0
	for range minutes {
		kept, level := planMerge(chunks)
		c := backup.Chunk{Size: backup.SizeOf(chunks[kept:]) + size, Level: level}
		chunks, uploaded, most = append(chunks[:kept], c), uploaded+c.Size, max(most, kept+1)
	}
	if uploaded > 4*minutes*size || most > 4*mergeCount || backup.SizeOf(chunks) != minutes*size {
		t.Errorf("%d bytes were uploaded, and a backup had %d chunks", uploaded, most)
	}
}

func TestChunksDivideALargeLog(t *testing.T) {
	disk := vfs.NewMem()
	check(t, disk.MkdirAll("/log"))
	device := device.New(device.Options{Now: time.Now, ColdBytes: 1 << 30})
	log, err := commitlog.Open(disk, "/log", commitlog.Options{Device: device})
	check(t, err)
	defer log.Close()
	b := record.NewBuilder(record.BuilderOptions{})
	check(t, b.Add(record.Record{Value: make([]byte, chunkBytes/2)}))
	_, batch, err := b.Build(nil)
	check(t, err)
	for range 4 {
		_, _, err := log.Append(batch, 0, time.Now())
		check(t, err)
	}
	segment, err := disk.Open("/log/" + commitlog.FileName(0, ".log"))
	check(t, err)
	defer segment.Close()
	segment.Evict(0, log.Size())
	for from, end := range map[model.Offset]model.Offset{0: 2, 2: 3} {
		if c, _, err := readChunk(t.Context(), log, from, 3, nil); err != nil || c.End != end || int(c.Size) != int(end-from)*len(batch) {
			t.Errorf("from %d: %+v, %v", from, c, err)
		}
	}
	if scheduled := device.Stats()[iosched.Background].Bytes; scheduled < int64(3*len(batch)) {
		t.Errorf("only %d bytes were read through the disk's scheduler", scheduled)
	}
}

// A transaction is open at every observation but the last.
func TestStabilityWaitsForOpenTransactions(t *testing.T) {
	var s stability
	for i, c := range []struct {
		stable, watermark model.Offset
		want              int64
	}{{0, 5, 0}, {4, 9, 0}, {5, 12, 1}, {12, 20, 3}, {20, 20, 5}} {
		s.observe(time.Unix(int64(i+1), 0), partition.State{LastStable: c.stable, HighWatermark: c.watermark})
		if got := max(0, s.reached.Unix()); got != c.want {
			t.Errorf("at %d, the records up to time %d are stable, want %d", i+1, got, c.want)
		}
	}
}
