package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/storelog"
	"github.com/barnabas-log/barnabas/internal/lib/fdreserve"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// Options holds the settings that are not in the configuration file.
type Options struct {
	FS  vfs.FS           // For tests; nil means the operating system's.
	Now func() time.Time // For tests, to timestamp records; nil means time.Now.
	Log *slog.Logger     // Nil disables logging.
}

// Store is a running store. It is safe for concurrent use.
type Store struct {
	logs   *storelog.Logs
	writer *writer
	reader *reader

	stop    context.CancelFunc
	running sync.WaitGroup
	closing sync.Once
	closed  error
}

// New opens or creates a store's directory (store/db) and joins the mesh. No other node has to be running yet. It
// fails if the directory is locked by another process or unreadable.
func New(c *dafka.Config, o Options) (*Store, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	x := &c.Store
	logs, err := storelog.Open(x.DB, storelog.Options{
		FS: o.FS, Sync: x.Sync, SegmentBytes: x.SegmentBytes, Age: x.RetentionTime, Bytes: x.RetentionSize, DiskPercent: x.DiskPercent,
		Now: o.Now, Log: o.Log,
	})
	if err != nil {
		return nil, fmt.Errorf("dafka/store: %w", err)
	}
	s := &Store{logs: logs}
	if err := s.join(c, &mesh.MembersFile{FS: o.FS, Dir: x.DB, Log: o.Log}, o.Log); err != nil {
		return nil, errors.Join(fmt.Errorf("dafka/store: %w", err), logs.Close())
	}
	return s, nil
}

// join creates the two nodes and starts the goroutines.
func (s *Store) join(c *dafka.Config, members *mesh.MembersFile, log *slog.Logger) error {
	security, err := mesh.ParseSecurity(c.Public, c.Secret)
	if err != nil {
		return err
	}
	o := mesh.Options{
		Bind: c.Beacon.Bind, Host: c.Beacon.Address, ToTowers: c.Beacon.Sub, FromTowers: c.Beacon.Pub,
		Interval: c.Beacon.Interval, Timeout: c.Beacon.Timeout, HighWater: c.Store.HighWatermark,
		HighWaterBytes: peerQueueBytes, Linger: linger, Security: security, Listen: fdreserve.ListenForClients(log), Log: log,
	}
	reads := mesh.NewAddress()
	s.reader = newReader(s.logs, reads, log)
	s.writer = newWriter(s.logs, s.reader, members, rfc46.WriterOptions{
		Address: s.logs.Address(), Reader: reads, Retention: c.Store.RetentionTime, HeadRequestInterval: mesh.HeadRequestBeacons * c.Beacon.Interval,
		Location: members.Location(), Members: members.Load(), Log: s.logs,
	}, log)
	if err := s.reader.Join(reads, o); err != nil {
		return err
	}
	o.Bind = mesh.NextPort(o.Bind)
	if err := s.writer.join(o); err != nil {
		return errors.Join(err, s.reader.Node.Close(context.Background()))
	}
	var ctx context.Context
	ctx, s.stop = context.WithCancel(context.Background())
	s.running.Go(func() { s.reader.Run(ctx, s.reader) })
	s.running.Go(func() { s.writer.run(ctx) })
	s.running.Go(func() { s.logs.Maintain(ctx) })
	return nil
}

const (
	// linger is how long a closing store may take to send its last messages.
	linger = 2 * time.Second
	// peerQueueBytes limits the bytes queued for one peer, in addition to store/high_watermark, because many peers may
	// read slowly.
	peerQueueBytes = 8 << 20
)

// Close leaves the mesh and closes the logs. Records that are not stored by then were not acknowledged. ctx limits
// the time for sending the last messages.
func (s *Store) Close(ctx context.Context) error {
	s.closing.Do(func() {
		s.writer.close()
		s.stop()
		s.running.Wait()
		err := errors.Join(s.writer.node.Close(ctx), s.reader.Node.Close(ctx))
		s.closed = errors.Join(s.logs.Close(), ignoreIfCancelled(ctx, err))
	})
	return s.closed
}

// ignoreIfCancelled drops the error of leaving the mesh if the caller stopped waiting.
func ignoreIfCancelled(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// Partition describes the stored part of a producer's partition.
type Partition struct {
	dafka.Partition
	Number     int    // The number of the partition's first log in this store.
	Start, End uint64 // The range of stored records. Start is above 0 if earlier ones are gone.
	Bytes      int64
}

// Partitions returns all stored partitions, sorted by number.
func (s *Store) Partitions() []Partition {
	all := s.logs.Partitions()
	out := make([]Partition, len(all))
	for i, p := range all {
		out[i] = Partition{dafka.Partition{Topic: p.Subject, Producer: p.Address}, p.Number, p.Start(), p.End(), p.Bytes()}
	}
	return out
}

// Address returns the address of the writer, which sends the acknowledgements. It is stable across restarts.
func (s *Store) Address() string { return s.writer.node.Address() }

// Stats holds a store's counters since its start.
type Stats struct {
	Writer, Reader dafka.Stats
	Records, Bytes uint64 // The stored records and the size of their contents.
	Syncs          uint64 // Groups of records that were synced, with store/fsync.
	Refused        uint64 // Records that could not be stored.
	Served         uint64 // Records that were sent in response to fetches.
	Deleted        uint64 // Segments that retention deleted.
	Strangers      uint64 // Messages of partitions beyond the store's limit.
	Full           bool   // The disk is full: nothing is stored until there is space.
	Damaged        uint64 // Records that were found damaged.
	Lag            uint64 // Known records after the ends of the store's partitions.
	Missing        uint64 // Records in gaps, which the store has missed or lost, and not yet fetched from another store.
}

// Stats returns the counters.
func (s *Store) Stats() Stats {
	l := s.logs.Stats()
	overLimit, lacks := s.writer.stats()
	return Stats{
		dafka.Stats(s.writer.node.Stats()), dafka.Stats(s.reader.Node.Stats()), l.Records, l.Bytes, l.Syncs, l.Rejected,
		s.reader.Served.Load(), l.Dropped, overLimit, l.Full, l.Damaged, lacks.Lag, lacks.Missing,
	}
}
