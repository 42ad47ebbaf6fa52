package simulation

import (
	"bytes"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/storelog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// disk is a store's file system, with the records that it must still have unless they have expired.
type disk struct {
	*vfs.Mem
	intact map[record]bool
}

func newDisk() disk {
	d := disk{vfs.NewMem(), map[record]bool{}}
	d.SetLimitedFeatures() // This saves the memory of the reserve.
	return d
}

func (d disk) clone() disk { return disk{d.KillClone(), maps.Clone(d.intact)} }

// store is a writer and a reader on a directory.
type store struct {
	w            *simulation
	clock        func() time.Time
	id, location string
	retention    time.Duration
	members      *mesh.MembersFile
	disk, backup disk
	logs         *storelog.Logs // Nil while it is down.
	records      *storelog.Reader
	writer       *rfc46.Writer
	reader       *rfc46.Reader
	wNode, rNode *node
	rejected     []record // Records of failed appends. A power failure can bring them back.
	maintainAt   time.Time

	// The power fails after this many more writes and syncs, and leaves afterPowerCut.
	powerFailsIn  int
	afterPowerCut *vfs.Mem
	counting      sync.Mutex
}

func (w *simulation) addStore(retention time.Duration) {
	s := &store{w: w, clock: w.newClock(), id: w.newID("S"), location: w.newID("host"), retention: retention, disk: newDisk()}
	w.stores = append(w.stores, s)
	s.start()
}

func (s *store) countOperation(op vfs.Op) error {
	s.counting.Lock()
	defer s.counting.Unlock()
	if op.Durable() || op.Kind == vfs.OpWrite {
		if s.powerFailsIn--; s.powerFailsIn == 0 {
			s.afterPowerCut = s.disk.CrashClone(s.w.rng)
		}
	}
	return nil
}

func (s *store) start() {
	w, reader := s.w, s.w.newID("R")
	s.disk.SetCapacity(0)
	s.disk.SetClock(func() int64 { return s.clock().UnixMilli() })
	logs, err := storelog.Open("/s", storelog.Options{
		FS: vfs.NewFaulty(s.disk.Mem, s.countOperation), Sync: true, SegmentBytes: 1500, Age: s.retention, Now: s.clock, Log: s.log(),
	})
	w.must(err)
	s.logs, s.records = logs, logs.NewReader()
	s.members = &mesh.MembersFile{FS: s.disk.Mem, Dir: "/s", Log: s.log()}
	s.writer = rfc46.NewWriter(s.clock(), rfc46.WriterOptions{
		Address: s.id, Reader: reader, Retention: s.retention, Chunk: 7, HeadRequestInterval: headInterval, Location: s.location, Members: s.members.Load(), Log: logs,
	})
	s.reader = rfc46.NewReader(rfc46.ReaderOptions{Address: reader, Writer: s.id})
	logs.Report(s.clock(), s.writer)
	starts := map[rfc46.Partition]uint64{}
	for _, p := range logs.Partitions() {
		starts[p.Partition] = p.Holding().Start
	}
	logs.Watch(func(p rfc46.Partition) {
		s.reader.SetHolding(p, logs.Holding(p))
		if start := logs.Holding(p).Start; start != starts[p] {
			starts[p] = start
			w.noteExpired(p, start)
		}
	})
	for _, r := range s.rejected {
		if s.check(r) == nil {
			s.noteStored(r)
		}
	}
	s.joinWriter()
	s.rNode = w.newNode("r", reader, rfc46.ReaderPrefixes(reader))
	s.rNode.subscribed = func(prefix []byte) { s.reader.Subscribed(prefix); s.serve() }
	s.rNode.handle = func(m *rfc46.Message, _ []byte, _ string) { s.reader.SetTime(s.clock()); s.reader.Handle(m); s.serve() }
	s.rNode.tick = func() {}
	s.wNode.runTimers()
	s.rNode.runTimers()
}

func (s *store) log() *slog.Logger {
	if !*trace {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(s.w.t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug})).With("store", s.id)
}

func (s *store) joinWriter() {
	s.wNode = s.w.newNode("w", s.id, append(rfc46.WriterPrefixes(s.id), rfc46.PublishedPrefixes()...))
	s.wNode.subscribed = func(prefix []byte) { s.writer.Subscribed(s.clock(), prefix) }
	s.wNode.handle = func(m *rfc46.Message, content []byte, from string) {
		if s.writer.Handle(s.clock(), m, bytes.Clone(content), from); s.w.shouldFail(8) {
			s.turn()
		}
	}
	s.wNode.tick = func() {
		if !s.w.now.Before(s.maintainAt) {
			s.maintainAt = s.w.now.Add(3 * time.Second)
			s.logs.Tick()
		}
		s.turn()
	}
}

// turn does what a turn of a real store does, and reports whether there was anything to do.
func (s *store) turn() bool {
	if s.logs == nil || s.afterPowerCut != nil {
		return false
	}
	s.logs.Report(s.clock(), s.writer)
	if isDue(s.writer.Deadline(), s.clock()) {
		s.writer.Tick(s.clock())
	}
	out := s.writer.Drain()
	s.members.Save(s.clock(), out.Members)
	s.reader.SetMembers(out.Members)
	s.wNode.publish(out.Sends)
	s.logs.Forget(out.Forgotten)
	s.w.events["forget"] += len(out.Forgotten)
	s.split(out.Splits)
	if len(out.Runs) > 0 {
		s.append(out.Runs)
	}
	return len(out.Runs)+len(out.Sends) > 0
}

func (s *store) split(splits []rfc46.Split) {
	for _, split := range splits {
		if b := s.w.bridge; b != nil && split.Copy != "" && len(rfc46.Ranges{split.Range}.Within(b.skipped[split.Partition])) > 0 {
			s.w.events["copy of a gap"]++
		} else if s.w.events[fmt.Sprint("split, lost at source: ", split.IsLostAtSource())]++; !s.w.mayBeInDoubt(split.Address) {
			s.w.fatalf("%s splits %+v, which has one branch", s.id, split)
		}
	}
	s.logs.Split(splits)
}

func (s *store) append(runs []rfc46.Run) {
	w := s.w
	for _, r := range runs {
		if r.First < s.logs.Holding(r.Partition).End {
			w.events["repair"]++
		}
	}
	w.events["failed write"] += len(s.logs.Append(runs))
	for _, run := range runs {
		h := s.logs.Holding(run.Partition)
		for i, content := range run.Contents {
			r := newRecord(run.Partition, run.First+uint64(i), content)
			if !w.published[r] {
				w.fatalf("%s stores %v, which was not published", s.id, r)
			}
			if held, ok := h.Held().From(r.sequence); ok && held.From == r.sequence {
				s.noteStored(r)
			} else {
				s.rejected = append(s.rejected, r)
			}
		}
	}
}

func (s *store) noteStored(r record) {
	if r.Partition == s.w.publisher.Partition {
		return // Its leader decides which records count.
	}
	if s.w.storedBy[r] == nil {
		s.w.storedBy[r] = map[string]bool{}
	}
	if s.w.storedBy[r][s.id] = true; s.afterPowerCut == nil {
		s.disk.intact[r] = true
	}
}

// Locate implements [rfc46.Index].
func (s *store) Locate(p rfc46.Partition, before time.Time) (rfc46.Mark, bool) {
	return s.records.Locate(p, before), true
}

// EpochAt implements [rfc46.Index].
func (s *store) EpochAt(p rfc46.Partition, sequence uint64) rfc46.Epoch {
	return s.logs.EpochAt(p, sequence)
}

// serve serves the reader's pending requests.
func (s *store) serve() {
	if s.afterPowerCut != nil {
		return
	}
	s.w.serve(s.rNode, s.reader, s, func(read *rfc46.Read, each func([]byte, rfc46.Age, rfc46.Epoch) bool) uint64 {
		gapEnd, _ := s.records.Read(read.Partition, read.First, read.First+uint64(read.Count), func(content []byte, timestamp int64, e rfc46.Epoch) bool {
			return each(bytes.Clone(content), rfc46.AgeOf(rfc46.Timestamp(timestamp), s.clock()), e)
		})
		return gapEnd
	})
}

// serve does what a [mesh.FetchServer] does. records returns the end of the gap, if there is one.
func (w *simulation) serve(n *node, reader *rfc46.Reader, index rfc46.Index, records func(*rfc46.Read, func([]byte, rfc46.Age, rfc46.Epoch) bool) uint64) {
	for _, l := range reader.TakeLookups() {
		if found, e, ok := l.Find(index); ok {
			reader.Found(&l, found, e)
		}
	}
	for reader.ServeHeads(1 + w.rng.IntN(3)) {
	}
	for {
		read, ok := reader.Next(1 + w.rng.IntN(9))
		if n.publish(reader.Drain()); !ok {
			return
		}
		next, isUnwanted := read.First, false
		gapEnd := records(&read, func(content []byte, age rfc46.Age, e rfc46.Epoch) bool {
			if !read.Wants(e) {
				isUnwanted = next == read.First
				return false
			}
			n.publish([]rfc46.Send{{Message: read.Message(next, age, e), Content: content}})
			next++
			return true
		})
		if gapEnd > 0 || isUnwanted {
			reader.Gap(read, gapEnd)
		} else {
			reader.Served(read, next)
		}
	}
}

func (s *store) stop() {
	if s.logs == nil {
		return
	}
	s.w.kill(s.wNode)
	s.w.kill(s.rNode)
	s.w.events["damage"] += int(s.logs.Stats().Damaged)
	if s.afterPowerCut != nil {
		s.disk.Mem = s.afterPowerCut
		s.w.events["power cut"]++
	} else {
		s.disk.Mem = s.disk.KillClone()
	}
	s.logs, s.afterPowerCut, s.powerFailsIn = nil, nil, 0
}

// destroy takes records from the store, or prepares that with a backup.
func (s *store) destroy() {
	switch n := s.w.rng.IntN(10); {
	case n < 6:
		s.damage()
	case n == 6:
		s.stop()
		s.id, s.disk, s.backup = s.w.newID("S"), newDisk(), disk{}
		s.w.events["replacement"]++
	case s.backup.Mem == nil:
		s.backup = s.disk.clone()
	default:
		s.stop()
		s.disk, s.backup = s.backup, disk{}
		s.disk.MarkAsCopy()
		s.w.events["store backup"]++
	}
}

// damage flips a bit in a file of a log, shortens that file or deletes it.
func (s *store) damage() {
	w, files := s.w, s.logFiles()
	if len(files) == 0 {
		return
	}
	name := files[w.rng.IntN(len(files))]
	data := s.writeOff(name)
	if len(data) == 0 {
		return
	}
	s.log().Info("damaging", "file", name)
	f, err := s.disk.OpenWrite(name)
	w.must(err)
	switch at := w.rng.IntN(len(data)); w.rng.IntN(8) {
	case 0:
		w.must(f.Truncate(int64(at)))
	case 1:
		w.must(s.disk.Remove(name))
	default:
		_, _ = f.WriteAt([]byte{data[at] ^ 1<<w.rng.IntN(8)}, int64(at)) // A full disk may refuse that.
	}
	w.must(f.Close())
}

// writeOff returns the content of a file, whose records no longer count as intact.
func (s *store) writeOff(name string) []byte {
	data, err := vfs.ReadFile(s.disk, name, 1<<20)
	if s.w.must(err); strings.HasSuffix(name, ".log") {
		maps.DeleteFunc(s.disk.intact, func(r record, _ bool) bool { // The number of headers follows the content.
			return bytes.Contains(data, []byte(r.content+"\x00")) || bytes.Contains(data, []byte(r.content+"\x02"))
		})
	}
	return data
}

func (s *store) deleteSegment(i int) {
	name := slices.DeleteFunc(s.logFiles(), func(name string) bool { return !strings.HasSuffix(name, ".log") })[i]
	s.stop()
	s.writeOff(name)
	s.w.must(s.disk.Remove(name))
	s.start()
}

func (s *store) logFiles() (names []string) {
	dirs, _ := s.disk.ReadDir("/s") // A new disk has no directory yet.
	for _, dir := range dirs {
		if log, ok := datadir.ParseLogDir(dir.Name); ok && log.Kind == datadir.Live {
			files, err := s.disk.ReadDir("/s/" + dir.Name)
			s.w.must(err)
			for _, f := range files {
				if strings.HasSuffix(f.Name, ".log") || strings.HasSuffix(f.Name, "index") {
					names = append(names, path.Join("/s", dir.Name, f.Name))
				}
			}
		}
	}
	return names
}

// wants reports whether the store must copy a record. It need not if that is too old for it, or if any store has deleted its number.
func (s *store) wants(r record) bool {
	return r.sequence >= s.w.expired[r.Partition] && (s.retention == 0 || s.w.now.Sub(s.w.publishedAt[r.content]) < s.retention)
}

// check returns an error unless the store claims a record and serves it, in its partition or in a branch of that.
func (s *store) check(r record) (err error) {
	for _, p := range s.logs.Partitions() {
		if p.Root() == r.Partition {
			found := false
			_, err = s.records.Read(p.Partition, r.sequence, r.sequence+1, func(content []byte, _ int64, _ rfc46.Epoch) bool { found = string(content) == r.content; return true })
			if found {
				return nil
			}
		}
	}
	return fmt.Errorf("%s lacks %v, holds %+v: %v", s.id, r, s.logs.Holding(r.Partition), err)
}
