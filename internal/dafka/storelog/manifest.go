package storelog

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// manifestName is the manifest's key among the recovery points. No topic can have this name; see legalName.
var manifestName = model.Partition{Topic: "__dafka_partitions"}

func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

// openManifest opens the manifest and loads the list of partitions.
func (l *Logs) openManifest(r *datadir.Recovery) error {
	dir := l.dir.LogPath(datadir.StoreLog)
	o := r.Options(manifestName, l.options())
	o.SegmentBytes = 1<<31 - 1
	var err error
	if l.manifest, err = l.openExisting(dir, o); err != nil {
		return err
	}
	if err := l.manifest.Scan(0, l.readManifest); err != nil {
		return err
	}
	if l.manifest.End() != model.Offset(len(l.mu.parts)) {
		return fmt.Errorf("%w: %d partitions, end %d", ErrManifest, len(l.mu.parts), l.manifest.End())
	}
	if err := l.checkDirectories(); err != nil {
		return err
	}
	return l.manifest.Sync()
}

func (l *Logs) readManifest(b record.Batch) error {
	if b.ComputeCRC() != b.CRC() {
		return fmt.Errorf("%w: wrong checksum at %d", ErrManifest, b.BaseOffset())
	}
	for r, err := range b.Records(0) {
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", ErrManifest, err)
		case r.Offset != model.Offset(len(l.mu.parts)):
			return fmt.Errorf("%w: found partition %d, expected %d", ErrManifest, r.Offset, len(l.mu.parts))
		}
		l.addLocked(rfc46.Partition{Subject: string(r.Key), Address: string(r.Value)})
	}
	return nil
}

// checkDirectories fails if a log has a number that is not in the manifest. The manifest has then lost records and
// would assign that number again.
func (l *Logs) checkDirectories() error {
	logs, err := l.dir.Logs()
	if err != nil {
		return err
	}
	for _, d := range logs {
		if int(d.Partition.Index) >= len(l.mu.parts) {
			return fmt.Errorf("%w: %s exists, but partition %d is missing", ErrManifest, d.Name, d.Partition.Index)
		}
	}
	return nil
}

func (l *Logs) addLocked(p rfc46.Partition) *Partition {
	it := &Partition{Partition: p, Number: len(l.mu.parts)}
	it.name = model.Partition{Topic: legalName(p.Subject), Index: int32(it.Number)}
	l.mu.parts = append(l.mu.parts, it)
	l.mu.known[p] = it
	return it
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

// assignNumbers durably assigns numbers to new partitions.
func (l *Logs) assignNumbers(fresh []rfc46.Partition) error {
	if len(fresh) == 0 {
		return nil
	}
	now := l.opts.Now().UnixMilli()
	b := record.NewBuilder(record.BuilderOptions{BaseOffset: l.manifest.End(), LeaderEpoch: model.NoEpoch})
	for _, p := range fresh {
		if err := b.Add(record.Record{Timestamp: now, Key: []byte(p.Subject), Value: []byte(p.Address)}); err != nil {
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
	if err := l.manifest.Sync(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range fresh {
		l.addLocked(p)
	}
	return nil
}

// createLog creates a partition's directory and log.
func (l *Logs) createLog(p *Partition) (*commitlog.Log, error) {
	dir := l.dir.LogPath(p.name.String())
	if err := l.opts.FS.MkdirAll(dir); err != nil {
		return nil, err
	}
	log, err := commitlog.Open(l.opts.FS, dir, l.options())
	if err != nil {
		return nil, err
	}
	p.log.Store(log)
	return log, nil
}
