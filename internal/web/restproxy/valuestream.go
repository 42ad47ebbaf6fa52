package restproxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

const (
	// streamIdleTimeout is how long a produce stream may pause between records.
	streamIdleTimeout = 5 * time.Minute
	// streamValueTimeout is how long one record may take to arrive, during which it holds memory.
	streamValueTimeout = 30 * time.Second
	// streamReadBytes bounds a read, and so the memory of a stream that is not charged to the budget.
	streamReadBytes = 32 << 10
	// maxSeparators bounds the empty lines between two records that are not charged to the budget.
	maxSeparators = 1000
)

// valueStream reads a body of JSON values that follow each other. The body limit and the memory budget apply to each
// value, so the stream can be endless.
type valueStream struct {
	ctx     context.Context
	q       *request
	decoder *json.Decoder
	// readAhead is what a replaced decoder had read past its last value.
	readAhead []byte
	// size is the number of bytes read for the current value. The value must be complete by deadline.
	size     int64
	deadline time.Time
	// separators counts the reads before the current value that had only a line break.
	separators int
	close      func() bool
}

func newValueStream(ctx context.Context, q *request) *valueStream {
	s := &valueStream{ctx: ctx, q: q}
	s.decoder = json.NewDecoder(s)
	s.close = context.AfterFunc(ctx, func() { s.setReadDeadline(time.Now()) })
	return s
}

func (s *valueStream) setReadDeadline(t time.Time) {
	_ = http.NewResponseController(s.q.w).SetReadDeadline(t) // A request from within the process has no connection.
}

// next releases the memory of the previous value, and returns the next one or io.EOF.
func (s *valueStream) next() (value json.RawMessage, err error) {
	if s.size > streamReadBytes { // A decoder never shrinks its buffer.
		buffered, _ := io.ReadAll(s.decoder.Buffered())
		s.readAhead, s.decoder = append(buffered, s.readAhead...), json.NewDecoder(s)
	}
	s.q.caller.Claim().Release()
	s.size, s.separators, s.deadline = 0, 0, time.Now().Add(streamIdleTimeout)
	err = s.decoder.Decode(&value)
	_, isOwn := errors.AsType[*gateway.Error](err)
	switch {
	case err == nil && int64(len(value)) > s.q.caller.MaxBodyBytes():
		return nil, s.errTooLarge()
	case err == nil || err == io.EOF || isOwn:
		return value, err
	case s.ctx.Err() != nil:
		return nil, gateway.Errorf(50301, "the stream has ended because the node is shutting down or the credentials are no longer valid")
	}
	return nil, gateway.Errorf(400, "cannot read the next record: %v", err)
}

func (s *valueStream) errTooLarge() error {
	return gateway.Errorf(41301, "a record is larger than http.api.max.body.bytes (%d)", s.q.caller.MaxBodyBytes())
}

// Read implements [io.Reader] for the decoder.
func (s *valueStream) Read(p []byte) (n int, err error) {
	if len(s.readAhead) > 0 {
		n = copy(p, s.readAhead)
		s.readAhead = s.readAhead[n:]
		return n, nil
	}
	if s.size > s.q.caller.MaxBodyBytes() {
		return 0, s.errTooLarge()
	}
	if s.setReadDeadline(s.deadline); s.ctx.Err() != nil { // Check ctx after setting the deadline, so that a cancellation is never overwritten.
		return 0, s.ctx.Err()
	}
	n, err = s.q.Body.Read(p[:min(len(p), streamReadBytes)])
	if err == io.EOF {
		s.setReadDeadline(time.Time{})
	}
	if s.size == 0 {
		if n <= len("\r\n") && len(bytes.TrimSpace(p[:n])) == 0 && s.separators < maxSeparators {
			s.separators++ // A line break after a record must not start the timeout for the next record.
			return n, err
		}
		s.deadline = time.Now().Add(streamValueTimeout)
	}
	s.size += int64(n)
	ctx, cancel := context.WithDeadline(s.ctx, s.deadline)
	defer cancel()
	if !s.q.caller.Claim().Grow(ctx, n) {
		return 0, gateway.Errorf(50302, "the memory for request bodies is exhausted: retry later")
	}
	return n, err
}
