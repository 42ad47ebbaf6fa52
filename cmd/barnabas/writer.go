package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

type writerOptions struct {
	clientFlags
	codec     record.Codec
	acks      produce.Acks
	partition int32 // or -1
	notes     io.Writer
}

// troublePatience is how long a record is retried before the user is told why.
const troublePatience = 500 * time.Millisecond

// writer produces the records of one command to a topic, and stops at the first failure.
type writer struct {
	ctx      context.Context
	sending  context.Context // canceled at the first failure; unsent records are dropped
	stop     context.CancelFunc
	topic    string
	opts     writerOptions
	producer *produce.Producer
	began    time.Time // time of the first retriable error, or zero
	told     bool
	// records and bytes are those acknowledged; bytes are of keys and values.
	records, bytes atomic.Int64
	mu             struct {
		sync.Mutex
		failed error
	}
}

func newWriter(ctx context.Context, m *cluster.Map, topic string, o writerOptions) *writer {
	w := &writer{ctx: ctx, topic: topic, opts: o}
	w.sending, w.stop = context.WithCancel(ctx)
	po := produce.Options{Acks: o.acks, Codec: o.codec, Timeout: o.timeout, MustExist: true, OnTrouble: w.tell}
	if o.partition >= 0 {
		po.Partitioner = func(*cluster.Record, int) int { return int(o.partition) }
	}
	w.producer = produce.New(m, po)
	return w
}

// write enqueues a copy of a record. It returns false if the writer has failed, in which case close returns the
// error.
func (w *writer) write(r record.Record) bool {
	size := int64(len(r.Key) + len(r.Value))
	out := cluster.Record{Topic: w.topic, Key: r.Key, Value: r.Value, Headers: r.Headers, Timestamp: time.UnixMilli(r.Timestamp)}
	err := w.producer.Send(w.sending, out, func(result produce.Result) {
		if result.Err != nil {
			w.fail(result.Err)
			return
		}
		w.records.Add(1)
		w.bytes.Add(size)
	})
	if err != nil {
		w.fail(err)
	}
	return w.failure() == nil
}

// fail stops the writer. The first error is kept.
func (w *writer) fail(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.failed == nil {
		w.mu.failed = err
		w.stop()
	}
}

func (w *writer) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.failed
}

// close flushes the remaining records and waits for all responses.
func (w *writer) close() error {
	defer w.stop()
	err := w.producer.Close(w.ctx)
	if failed := w.failure(); failed != nil {
		return failed
	}
	return err
}

// tell reports, once, why records are delayed.
func (w *writer) tell(at model.Partition, err error) {
	if w.began.IsZero() {
		w.began = time.Now()
	}
	// A storage error rarely passes in a moment, so it is reported at once.
	if w.told || time.Since(w.began) < troublePatience && !errors.Is(err, wire.KafkaStorageError) {
		return
	}
	w.told = true
	hint := ""
	if errors.Is(err, wire.KafkaStorageError) {
		hint = " (is the broker's disk full? \"barnabas node status\" shows it)"
	}
	fmt.Fprintf(w.opts.notes, "barnabas: %s: %v%s: trying again for %v\n", at, err, hint, w.opts.timeout)
}
