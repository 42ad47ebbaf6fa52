package storelog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// manifestName is the manifest's key among the recovery points. No topic can have this name; see legalName.
var manifestName = model.Partition{Topic: "__dafka_partitions"}

// These headers of a manifest record hold signed decimal numbers.
const (
	firstHeader    = "first"
	unlinkedHeader = "unlinked"
	// A record with these headers has no log. It has the number and the epoch of an emptied partition's last record.
	lastHeader  = "last"
	epochHeader = "epoch"
)

// entry is a record of the manifest, which describes one log.
type entry struct {
	rfc46.Partition
	name  model.Partition
	first model.Offset // NoOffset if an earlier release wrote the record.
	// unlinked is the offset of the log's first record if that is unlinked, and otherwise not positive. See [Logs.isUnlinked].
	unlinked model.Offset
	// deleted is the last record that retention has deleted, if that has emptied the partition.
	deleted rfc46.Tip
}

// openManifest opens the manifest and returns the entries whose logs exist. The others were forgotten or lost, or never
// got a record.
func (l *Logs) openManifest(r *datadir.Recovery) (entries []entry, err error) {
	o := r.Options(manifestName, commitlog.Options{SegmentBytes: 1<<31 - 1, Events: l.logEvent})
	if l.manifest, err = l.openExisting(l.dir.LogPath(datadir.StoreLog), o); err != nil {
		return nil, err
	}
	live, err := l.liveLogs()
	if err != nil {
		return nil, err
	}
	newest := map[rfc46.Partition]int{} // Indexes of entries.
	skipped := func() {}                // checkUnlisted reports the logs of damaged records.
	err = l.manifest.Replay(context.Background(), l.manifest.Start(), l.manifest.End(), skipped, func(b record.Batch) error {
		for r, err := range b.Records(0) {
			if err != nil {
				return fmt.Errorf("%w: %w", ErrManifest, err)
			}
			of := rfc46.Partition{Subject: string(r.Key), Address: string(r.Value)}
			if i, ok := newest[of]; ok && offsetIn(&r, lastHeader) >= 0 {
				entries[i].deleted = rfc46.Tip{Epoch: rfc46.Epoch{ID: rfc46.EpochID(offsetIn(&r, epochHeader))}, Last: uint64(offsetIn(&r, lastHeader))}
			} else if name, ok := live[int32(r.Offset)]; ok && name.Topic == legalName(of.Subject) {
				newest[of] = len(entries)
				entries = append(entries, entry{Partition: of, name: name, first: offsetIn(&r, firstHeader), unlinked: offsetIn(&r, unlinkedHeader)})
				delete(live, name.Index)
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return entries, errors.Join(l.checkUnlisted(live), l.manifest.Sync())
}

func (e *entry) headers() []record.Header {
	header := func(key string, n int64) record.Header {
		return record.Header{Key: key, Value: strconv.AppendInt(nil, n, 10)}
	}
	switch first := header(firstHeader, int64(e.first)); {
	case e.deleted.ID != 0:
		return []record.Header{header(lastHeader, int64(e.deleted.Last)), header(epochHeader, int64(e.deleted.ID))}
	case e.unlinked > 0:
		return []record.Header{first, header(unlinkedHeader, int64(e.unlinked))}
	default:
		return []record.Header{first}
	}
}

func offsetIn(r *record.Record, header string) model.Offset {
	for _, h := range r.Headers {
		if n, err := strconv.ParseInt(string(h.Value), 10, 64); err == nil && h.Key == header {
			return model.Offset(n)
		}
	}
	return model.NoOffset
}

// checkUnlisted handles the logs whose manifest records are damaged or lost. It fails if the manifest would assign such a
// log's number again.
func (l *Logs) checkUnlisted(logs map[int32]model.Partition) error {
	for number, name := range logs {
		if model.Offset(number) >= l.manifest.End() {
			return fmt.Errorf("%w: %s exists, but partition %d is missing", ErrManifest, name, number)
		}
		l.stat.damaged.Add(1)
		l.opts.Log.Error("damaged manifest does not name a log's producer, fetching its records from other stores", "dir", l.dir.LogPath(name.String()))
	}
	return nil
}

// partitionOf returns the partition of a log, and adds it if it is new.
func (l *Logs) partitionOf(e *entry) *Partition {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.mu.known[e.Partition]
	if p == nil {
		p = &Partition{Partition: e.Partition, Number: int(e.name.Index)}
		p.holding.Store(new(rfc46.Holding))
		l.mu.known[e.Partition], l.mu.sorted = p, nil
	}
	return p
}

// maxTopicInDirName is the maximum number of bytes of a topic name used in a directory name. It is below Kafka's
// limit of 249 to leave room for the partition number.
const maxTopicInDirName = 200

// legalName converts a topic for use in a directory name, replacing characters that Kafka does not allow with
// underscores. Partition numbers disambiguate collisions.
func legalName(topic string) string {
	var b strings.Builder
	for i := 0; i < len(topic) && i < maxTopicInDirName; i++ {
		switch c := topic[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '-', c == '_', c == '.' && i > 0:
			b.WriteByte(c)
		default:
			b.WriteByte('_')
		}
	}
	switch name := b.String(); {
	case name == "" || strings.HasPrefix(name, "__"): // Reserved for internal topics.
		return "dafka" + name
	default:
		return name
	}
}

// assignNumbers durably lists new logs in the manifest, and sets their names.
func (l *Logs) assignNumbers(fresh []*entry) error {
	if len(fresh) == 0 {
		return nil
	}
	l.manifestMu.Lock()
	defer l.manifestMu.Unlock()
	now, base := l.opts.Now().UnixMilli(), l.manifest.End()
	b := record.NewBuilder(record.BuilderOptions{BaseOffset: base, LeaderEpoch: model.NoEpoch})
	for i, e := range fresh {
		e.name = model.Partition{Topic: legalName(e.Subject), Index: int32(base) + int32(i)}
		if err := b.Add(record.Record{Timestamp: now, Key: []byte(e.Subject), Value: []byte(e.Address), Headers: e.headers()}); err != nil {
			return err
		}
	}
	batch, _, err := b.Build(nil)
	if err != nil {
		return err
	}
	if _, err := l.manifest.AppendAt(batch); err != nil {
		return err
	}
	// An error takes the manifest offline, so this process assigns no more numbers. After a restart, the numbers just
	// appended may or may not be in the manifest.
	return cmp.Or(l.manifest.Sync(), l.checkInPlace(l.manifest))
}
