package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// mender operates on log directories that no broker has open.
type mender struct {
	asJSON    bool
	retention time.Duration
	segment   string
	memory    string
	dropNoKey bool
	repairs   bool // The log is opened for log repair.
	out, err  io.Writer
}

func newLogCompactCmd() *cobra.Command {
	m := &mender{}
	var yes bool
	cmd := &cobra.Command{
		Use:   "compact DIR…",
		Short: "Compact the logs of a stopped broker",
		Long: `Compact log directories that no Barnabas or Apache Kafka broker is using. The latest record of each key is kept, by the same rules
that a running broker applies to topics with cleanup.policy=compact.

- The active segment is rolled, so all committed records are compacted, whatever the dirty ratio.
- Tombstones are kept for --delete-retention after their first compaction; later runs remove them.
- Offsets do not change. A log with an open transaction is compacted up to the segment in which that transaction starts.
- A log with keyless records is rejected, because its topic is not compacted and those records would be lost.

Compaction needs free space for one segment and at most --memory of memory, for any number of keys; less memory means more passes.
If it is interrupted, the log stays consistent and the next run resumes.`,
		Example: `  barnabas log compact barnabas-data/letters-0
  barnabas log compact --delete-retention 0s --json /var/lib/kafka/__consumer_offsets-7`,
		Args: args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, dirs []string) error {
			var err error
			if m.dropNoKey {
				err = confirmDestructive(cmd, yes, "this deletes all records without a key, and all but the latest record of each key, in "+abbreviate(dirs))
			} else { // A script that runs compaction expects superseded records to go, and the report counts them.
				err = confirm(cmd, yes, "Delete all but the latest record of each key in "+abbreviate(dirs)+"?")
			}
			if err != nil {
				return err
			}
			return m.each(cmd, dirs, m.compact)
		},
	}
	addYesFlag(cmd, &yes)
	cmd.Flags().BoolVar(&m.asJSON, "json", false, "print a JSON object per log")
	ageVar(cmd.Flags(), &m.retention, "delete-retention", 24*time.Hour, "how long tombstones are kept (the topic's delete.retention.ms)")
	cmd.Flags().StringVar(&m.segment, "segment-size", "1GiB", "maximum size of merged segments (the topic's segment.bytes)")
	cmd.Flags().StringVar(&m.memory, "memory", "128MiB", "memory for keys: 24 bytes each")
	cmd.Flags().BoolVar(&m.dropNoKey, "drop-keyless", false, "remove keyless records instead of rejecting the log")
	return cmd
}

func newLogReindexCmd() *cobra.Command {
	m := &mender{segment: "1GiB"}
	cmd := &cobra.Command{
		Use:   "reindex DIR…",
		Short: "Rebuild the log indexes of a stopped broker",
		Long: `Rebuild the offset, time and transaction indexes of log directories that no Barnabas or Apache Kafka broker is using. Batches are
read and their checksums verified, but they are not changed.

You do not need this for a missing index, which a broker rebuilds at startup.`,
		Example: `  barnabas log reindex barnabas-data/letters-0
  barnabas log reindex --json /var/lib/kafka/letters-*`,
		Args: args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, dirs []string) error { return m.each(cmd, dirs, m.reindex) },
	}
	cmd.Flags().BoolVar(&m.asJSON, "json", false, "print a JSON object per log")
	return cmd
}

// each opens the logs in turn and calls do for each.
func (m *mender) each(cmd *cobra.Command, dirs []string, do func(context.Context, *replicas.OfflineLog, *meter) error) error {
	m.out, m.err = cmd.OutOrStdout(), cmd.ErrOrStderr()
	for _, dir := range dirs {
		c, err := m.topic(dir)
		if err != nil {
			return err
		}
		if err := m.one(cmd.Context(), dir, c, do); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
	}
	return nil
}

// topic returns the topic configuration for a log.
func (m *mender) topic(dir string) (*config.Topic, error) {
	segment, err := units.ParseBytes(m.segment)
	if err != nil || segment < 1<<20 {
		return nil, usage("--segment-size %s: want at least 1MiB", m.segment)
	}
	if m.retention < 0 {
		return nil, usage("--delete-retention %v: want 0 or more", m.retention)
	}
	if filepath.Base(filepath.Clean(dir)) == datadir.MetadataLog {
		return nil, fmt.Errorf("%s: this command does not handle the metadata log, which the broker snapshots and repairs itself", dir)
	}
	b, _, err := config.Load(config.Sources{Flags: map[string]string{"log.dirs": filepath.Dir(dir)}})
	if err != nil {
		return nil, err
	}
	c, err := config.ResolveTopic(b, map[string]string{
		"cleanup.policy": "compact", "durability": "os", "segment.bytes": strconv.FormatInt(int64(min(segment, 1<<31-1)), 10),
		"delete.retention.ms": strconv.FormatInt(m.retention.Milliseconds(), 10), "min.cleanable.dirty.ratio": "0",
	})
	return &c, err
}

func (m *mender) one(ctx context.Context, dir string, c *config.Topic, do func(context.Context, *replicas.OfflineLog, *meter) error) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if err := hasLog(dir); err != nil {
		return err
	}
	open := replicas.OpenOffline
	if m.repairs {
		open = replicas.OpenForRepair
	}
	o, err := open(vfs.OS{}, dir, c)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("%s is in use by a broker: stop it first", filepath.Dir(dir))
	case errors.Is(err, replicas.ErrNoLog):
		return errors.New("not a partition directory: want a name of the form TOPIC-NUMBER")
	case err != nil:
		return err
	}
	show := &meter{name: filepath.Base(dir), say: showProgress(m.err), began: time.Now()}
	err = do(ctx, o, show)
	show.say("")
	return errors.Join(explain(err), o.Close())
}

// hasLog rejects a directory that is named like a log but has no log files, because opening it would create a log.
func hasLog(dir string) error {
	if _, ok := datadir.ParseLogDir(filepath.Base(dir)); !ok {
		return nil // Later steps report this.
	}
	infos, err := vfs.OS{}.ReadDir(dir)
	if err == nil && !slices.ContainsFunc(infos, ofLog) {
		err = errors.New("the directory contains no log")
	}
	return err
}

// explain adds advice to an error from an offline log operation.
func explain(err error) error {
	var damage *commitlog.Damage
	switch {
	case errors.As(err, &damage) && errors.Is(err, commitlog.ErrNoKey):
		return fmt.Errorf("%s: byte %d: a record without a key: is the topic compacted? --drop-keyless removes such records",
			damage.File, damage.Position)
	case damage != nil:
		return fmt.Errorf("%w; barnabas log verify lists all damage", damage)
	case errors.Is(err, record.ErrShort) || errors.Is(err, record.ErrCorrupt): // The error does not say where the damage is.
		return fmt.Errorf("%w; barnabas log verify lists all damage", err)
	}
	return err
}

// compacted is what is printed of a log.
type compacted struct {
	Dir       string       `json:"dir"`
	Passes    int          `json:"passes"`
	Offset    model.Offset `json:"compactedTo"`
	End       model.Offset `json:"endOffset"`
	Before    int64        `json:"bytesBefore"`
	After     int64        `json:"bytesAfter"`
	Removed   int64        `json:"recordsRemoved"`
	Keyless   int64        `json:"keylessRemoved"`
	Seconds   float64      `json:"seconds"`
	Segments  int          `json:"segments"`
	Rewritten int          `json:"segmentsReplaced"`
}

func (m *mender) compact(ctx context.Context, o *replicas.OfflineLog, show *meter) error {
	memory, err := units.ParseBytes(m.memory)
	if err != nil || memory < 1<<20 || memory > 1<<40 {
		return usage("--memory %s: want 1MiB to 1TiB", m.memory)
	}
	keys, err := commitlog.NewOffsetMap(int64(memory), 0.9)
	if err != nil {
		return err
	}
	r := compacted{Dir: o.Log().Dir(), Before: o.Log().Size()}
	sum, passes, err := o.Compact(ctx, time.Now(), partition.CleanResources{
		Map: keys, BufferBytes: 1 << 20, KeysRequired: !m.dropNoKey,
		Pace: func(ctx context.Context, bytes int) error { show.add("compacting", bytes); return ctx.Err() },
	})
	if err != nil {
		return err
	}
	r.Passes, r.Offset, r.End, r.After = passes, sum.End, o.Log().End(), o.Log().Size()
	r.Removed, r.Keyless, r.Seconds = sum.RecordsRead-sum.RecordsKept, sum.Keyless, time.Since(show.began).Seconds()
	r.Segments, r.Rewritten = o.Log().Segments(), sum.Replaced
	if m.asJSON {
		return json.NewEncoder(m.out).Encode(r)
	}
	_, err = fmt.Fprintf(m.out, "%s: %s removed, %s of %s left, compacted up to offset %d of %d\n", show.name,
		count(int(r.Removed), "record"), units.FormatBytes(float64(r.After)), units.FormatBytes(float64(r.Before)), r.Offset, r.End)
	return err
}

// reindexed is what is printed of a log.
type reindexed struct {
	Dir      string  `json:"dir"`
	Segments int64   `json:"segments"`
	Batches  int64   `json:"batches"`
	Bytes    int64   `json:"bytes"`
	Offsets  int64   `json:"offsetEntries"`
	Times    int64   `json:"timeEntries"`
	Aborted  int64   `json:"abortedTransactions"`
	Seconds  float64 `json:"seconds"`
}

func (m *mender) reindex(ctx context.Context, o *replicas.OfflineLog, show *meter) error {
	done, err := o.Reindex(ctx, func(bytes int) { show.add("indexing", bytes) })
	if err != nil {
		return err
	}
	if m.asJSON {
		return json.NewEncoder(m.out).Encode(reindexed{
			Dir: o.Log().Dir(), Segments: done.Segments, Batches: done.Batches, Bytes: done.Bytes,
			Offsets: done.Offsets, Times: done.Times, Aborted: done.Aborted, Seconds: time.Since(show.began).Seconds(),
		})
	}
	_, err = fmt.Fprintf(m.out, "%s: %s indexed, %s\n", show.name, count(int(done.Segments), "segment"), units.FormatBytes(float64(done.Bytes)))
	return err
}

// meter shows progress on a terminal.
type meter struct {
	name  string
	say   func(string)
	began time.Time
	shown time.Time
	bytes int64
}

// showEvery is how often a terminal shows progress.
const showEvery = 200 * time.Millisecond

func (s *meter) add(doing string, bytes int) {
	s.bytes += int64(bytes)
	if now := time.Now(); now.Sub(s.shown) >= showEvery {
		s.shown = now
		s.say(fmt.Sprintf("%s %s, %s read and written, %.0f MB/s", doing, s.name, units.FormatBytes(float64(s.bytes)),
			float64(s.bytes)/1e6/max(now.Sub(s.began).Seconds(), 0.001)))
	}
}
