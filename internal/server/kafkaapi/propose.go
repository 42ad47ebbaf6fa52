package kafkaapi

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// propose waits for the metadata log as long as the client does. What decide returns
// is kept after the answer: it must not point into the frame.
func (s *session) propose(timeoutMs int32, decide func(*metadata.Image) ([]metadata.Record, error)) error {
	began := s.opts.Now()
	defer func() { s.call.idle += s.opts.Now().Sub(began) }()
	timeout := min(time.Duration(timeoutMs)*time.Millisecond, adminTimeout)
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	return s.opts.Metadata.Propose(ctx, decide)
}

// decidedImage is all that has been decided, for a controller that looks before it proposes
// or answers. The image that it acts on will not do: one that has just taken over may still
// be opening the logs of older changes, and would deny what clients were told by the one before.
func (s *session) decidedImage(timeoutMs int32) (image *metadata.Image, err error) {
	err = s.propose(timeoutMs, func(newest *metadata.Image) ([]metadata.Record, error) {
		image = newest
		return nil, nil
	})
	return image, err
}

// left is what remains now of the time that a request gives.
func (s *session) left(c *call, timeoutMs int32) int32 {
	return int32(max(0, int64(timeoutMs)-s.opts.Now().Sub(c.began).Milliseconds()))
}
