package partition

import (
	"errors"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/producerstate"
	"github.com/barnabas-log/barnabas/record"
)

// maxReplicatedAppend limits the size of one append of replicated batches.
const maxReplicatedAppend = 256 << 10

// appendReplicated appends batches that already have offsets and epochs, several at a time, and applies them to the
// producer state.
func appendReplicated(log *commitlog.Log, state *producerstate.State, cfg *config.Topic, b []byte) error {
	limit := int(min(maxReplicatedAppend, cfg.SegmentBytes))
	for len(b) > 0 {
		n := 0
		for rest := b; len(rest) > 0; {
			batch, tail, err := record.Next(rest)
			if err != nil {
				return err
			}
			if n > 0 && n+len(batch) > limit {
				break
			}
			n, rest = n+len(batch), tail
		}
		if err := appendChunk(log, state, cfg, b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

func appendChunk(log *commitlog.Log, state *producerstate.State, cfg *config.Topic, b []byte) error {
	_, err := log.AppendAt(b)
	if errors.Is(err, commitlog.ErrTooLarge) {
		// The batch was written when segment.bytes was larger. Raise the limit for this append.
		larger := withTopicConfig(commitlog.Options{}, cfg)
		larger.SegmentBytes = int64(len(b))
		log.Reconfigure(larger)
		_, err = log.AppendAt(b)
		log.Reconfigure(withTopicConfig(commitlog.Options{}, cfg))
	}
	for err == nil && len(b) > 0 {
		var batch record.Batch
		if batch, b, err = record.Next(b); err == nil {
			err = applyBatch(log, state, batch)
		}
	}
	return err
}
