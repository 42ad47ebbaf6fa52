package dafka

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/mesh"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrDir means that the directory of a durable producer cannot be used.
var ErrDir = errors.New("dafka: bad producer directory")

// outbox is a durable producer's persistent state: its identity and a log of unacknowledged records. A record is
// logged before it is published, so that its sequence is not reused after a restart.
type outbox struct {
	name   string // The path of the identity file.
	id     identity
	lock   io.Closer
	log    *commitlog.Log
	sync   bool
	build  *record.Builder
	buffer []byte
}

// identity is the content of the identity file.
type identity struct {
	Topic   string `json:"topic"`
	Address string `json:"address"`
	// First is the first record that was unacknowledged at Close. The log may start earlier, because it deletes
	// whole segments.
	First model.Offset `json:"first"`
}

const (
	identityFile  = "producer.json"
	outboxLog     = "records"
	outboxSegment = 16 << 20
	outboxBatch   = 1 << 20 // Bytes of content in a batch, unless one record is larger.
)

// openOutbox opens or creates a directory and loads its state.
func openOutbox(dir, topic string, sync bool) (*outbox, string, *rfc46.ProducerState, error) {
	if err := os.MkdirAll(filepath.Join(dir, outboxLog), 0o755); err != nil {
		return nil, "", nil, fmt.Errorf("%w: %w", ErrDir, err)
	}
	lock, err := vfs.OS{}.Lock(filepath.Join(dir, ".lock"))
	if err != nil {
		return nil, "", nil, fmt.Errorf("%w: %s: cannot lock it, another producer may be using it: %w", ErrDir, dir, err)
	}
	o := &outbox{lock: lock, sync: sync, build: record.NewBuilder(record.BuilderOptions{})}
	address, state, err := o.open(dir, topic)
	if err != nil {
		return nil, "", nil, errors.Join(fmt.Errorf("%w: %s: %w", ErrDir, dir, err), o.close())
	}
	return o, address, state, nil
}

func (o *outbox) open(dir, topic string) (string, *rfc46.ProducerState, error) {
	o.name = filepath.Join(dir, identityFile)
	var err error
	if o.id, err = readIdentity(o.name, topic); err != nil {
		return "", nil, err
	}
	if o.log, err = commitlog.Open(vfs.OS{}, filepath.Join(dir, outboxLog), commitlog.Options{SegmentBytes: outboxSegment}); err != nil {
		return "", nil, err
	}
	first := max(o.log.Start(), o.id.First)
	if first > o.log.End() {
		return "", nil, fmt.Errorf("records up to %d are missing: the log ends at %d", first, o.log.End())
	}
	state := &rfc46.ProducerState{First: uint64(first)}
	err = o.log.Scan(first, func(b record.Batch) error {
		for r, err := range b.Records(0) {
			if err != nil {
				return err
			}
			if r.Offset >= first {
				state.Contents = append(state.Contents, append([]byte{}, r.Value...))
			}
		}
		return nil
	})
	return o.id.Address, state, err
}

// readIdentity reads the producer's identity, or creates one in a new directory.
func readIdentity(name, topic string) (id identity, err error) {
	text, err := os.ReadFile(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		id = identity{Topic: topic, Address: mesh.NewAddress()}
		return id, id.write(name)
	case err != nil:
		return id, err
	}
	if err := json.Unmarshal(text, &id); err != nil {
		return id, fmt.Errorf("%s: %w", identityFile, err)
	}
	if id.Address == "" || rfc46.CheckName(id.Address) != nil {
		return id, fmt.Errorf("%s has no address", identityFile)
	}
	if id.Topic != topic {
		return id, fmt.Errorf("it is a producer of topic %q", id.Topic)
	}
	return id, nil
}

func (id identity) write(name string) error {
	text, err := json.Marshal(id)
	if err != nil {
		return err
	}
	return vfs.WriteFile(vfs.OS{}, name, append(text, '\n'))
}

// persist writes the new records among sends, and returns when they would survive a crash.
func (o *outbox) persist(sends []rfc46.Send) error {
	end := o.log.End()
	for i := range sends {
		s := &sends[i]
		if s.Kind != rfc46.Record || model.Offset(s.Sequence) != o.log.End()+model.Offset(o.build.Count()) {
			continue
		}
		if err := o.build.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: s.Content}); err != nil {
			return err
		}
		if o.build.Size() >= outboxBatch {
			if err := o.write(); err != nil {
				return err
			}
		}
	}
	if o.build.Count() > 0 {
		if err := o.write(); err != nil {
			return err
		}
	}
	if o.sync && o.log.End() > end {
		return o.log.Sync()
	}
	return nil
}

func (o *outbox) write() (err error) {
	if o.buffer, _, err = o.build.Build(o.buffer[:0]); err == nil {
		_, _, err = o.log.Append(o.buffer, 0, time.Now())
	}
	o.build.Reset(record.BuilderOptions{})
	return err
}

// deleteAcked deletes acknowledged records. Only whole segments are deleted, so some are published again after a crash,
// and stores drop the duplicates.
func (o *outbox) deleteAcked(first uint64, log *slog.Logger) {
	if model.Offset(first) < o.log.Start()+1 || model.Offset(first) > o.log.End() {
		return
	}
	err := o.log.SetStart(model.Offset(first))
	if err == nil {
		_, err = o.log.Retain(time.Now(), commitlog.Retention{Limit: model.Offset(first)})
	}
	if err == nil {
		_, err = o.log.DeleteExpired(time.Now(), 0)
	}
	if err != nil {
		log.Warn("cannot delete acknowledged records from the producer's log", "err", err)
	}
}

func (o *outbox) close() error {
	var err error
	if o.log != nil {
		if o.id.First = max(o.id.First, o.log.Start()); o.id.First > 0 {
			err = o.id.write(o.name)
		}
		err = errors.Join(err, o.log.Close())
	}
	return errors.Join(err, o.lock.Close())
}
