package store

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/dafka/tower"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/storelog"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// While the disk is stalled, a store buffers no more than its backlog limit, however much is published. It resumes
// when the disk does.
func TestBacklogIsBounded(t *testing.T) {
	c := dafka.DefaultConfig()
	c.Tower.Sub, c.Tower.Pub, c.Beacon.Bind, c.Beacon.Address = "tcp://127.0.0.1:*", "tcp://127.0.0.1:*", "tcp://127.0.0.1:*", "127.0.0.1"
	c.Beacon.Interval, c.Producer.HeadInterval, c.Store.DB = 50*time.Millisecond, 100*time.Millisecond, "/store"
	tw, err := tower.New(c, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer tw.Close(context.Background())
	c.Beacon.Sub, c.Beacon.Pub = []string{tw.Sub()}, []string{tw.Pub()}

	stalled, resume := make(chan struct{}), make(chan struct{})
	var once sync.Once
	s, err := New(c, Options{FS: vfs.NewFaulty(vfs.NewMem(), func(op vfs.Op) error {
		if op.Kind == vfs.OpSync && strings.Contains(op.Path, "/large-0/") {
			once.Do(func() { close(stalled) })
			<-resume
		}
		return nil
	})})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close(context.Background())
	const most = 1 << 20
	s.writer.mu.Lock()
	s.writer.backlog.Limit = most
	s.writer.mu.Unlock()

	p, err := dafka.NewProducer("large", dafka.ProducerOptions{Config: c})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 4000 {
		if _, err := p.Publish(ctx, make([]byte, 10_000)); err != nil {
			t.Fatal(err)
		}
	}
	<-stalled
	for full := false; !full && ctx.Err() == nil; time.Sleep(time.Millisecond) {
		s.writer.mu.Lock()
		if full = s.writer.backlog.Bytes() >= most; s.writer.backlog.Bytes() > most+(1<<20) {
			t.Errorf("%d bytes are held", s.writer.backlog.Bytes())
		}
		s.writer.mu.Unlock()
	}
	if n := s.Stats().Records; n != 0 {
		t.Errorf("%d records are stored although the disk is stalled", n)
	}
	close(resume)
	if err := p.Close(ctx); err != nil {
		t.Fatal(err)
	}
	if all := s.Partitions(); len(all) != 1 || all[0].End != 4000 {
		t.Errorf("%+v", all)
	}
}

// A store that has reached its partition limit logs that, but not for every record.
func TestStoreLogsPartitionLimitSparingly(t *testing.T) {
	logs, err := storelog.Open("/store", storelog.Options{FS: vfs.NewMem()})
	if err != nil {
		t.Fatal(err)
	}
	defer logs.Close()
	var logged bytes.Buffer
	w := newWriter(logs, newReader(logs, "READER", nil), nil, rfc46.WriterOptions{Address: "WRITER", MaxPartitions: 1}, slog.New(slog.NewTextHandler(&logged, nil)))
	now := time.Now()
	logCount := func() int {
		w.drainEffects()
		return strings.Count(logged.String(), "partition limit reached")
	}
	publish := func(producer string, sequence uint64) {
		w.machine.Handle(now, &rfc46.Message{Kind: rfc46.Record, Subject: []byte("t"), Address: []byte(producer), Sequence: sequence}, []byte("x"), producer)
	}
	publish("A", 0)
	if n := logCount(); n != 0 {
		t.Error("logged although the limit is not reached")
	}
	publish("B", 0)
	publish("B", 1)
	if n := logCount(); n != 1 {
		t.Errorf("logged %d times: %s", n, &logged)
	}
	publish("B", 2)
	if n := logCount(); n != 1 {
		t.Errorf("logged %d times within a minute", n)
	}
}
