package replicas

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/quota/ratelimit"
	"github.com/barnabas-log/barnabas/internal/storage/iosched"
)

// compactionLeadRatio is how many bytes a cleaner worker must read and write for each byte that is appended to compacted
// logs. Keeping a log at dirty ratio r takes a ratio of 2/r. With less, the log would grow without bound.
const compactionLeadRatio = 8

// maxBurst is how far a pass may run ahead of its rate limit. A smaller value would cost a timer per read, and a larger one
// would cause noticeable bursts.
const maxBurst = 50 * time.Millisecond

// backgroundPass paces a pass of the cleaner or the scrubber by its rate limit, and by the pauses that the disks' policies ask for.
type backgroundPass struct {
	limiter *ratelimit.Limiter
	pause   func(worked time.Duration, debt iosched.Debt) time.Duration
	// required, if not nil, returns a total of bytes that the pass has to keep up with. seen is its last result.
	required func() int64
	seen     int64
	debt     iosched.Debt
	began    time.Time // Of the current piece.
}

// begin is called before each pass.
func (p *backgroundPass) begin() {
	if p.debt, p.began = 0, time.Now(); p.required != nil {
		p.seen = p.required()
	}
}

// pace is called after each piece of work. Its only error is that of ctx.
func (p *backgroundPass) pace(ctx context.Context, bytes int) error {
	ended, before := time.Now(), p.seen
	if p.required != nil {
		p.seen = p.required()
	}
	p.debt.Note(int64(bytes), p.seen-before)
	if err := p.limiter.Acquire(ctx, bytes); err != nil {
		return err
	}
	if rest := p.pause(ended.Sub(p.began), p.debt) - time.Since(ended); rest > 0 {
		backoff.Sleep(ctx, rest)
	}
	p.began = time.Now()
	return ctx.Err()
}

// backgroundPause returns the longest pause that any disk asks for, because the producers of all disks share the processors.
func (r *Replicas) backgroundPause(worked time.Duration, debt iosched.Debt) (longest time.Duration) {
	for _, d := range r.disks {
		longest = max(longest, d.device.Policy().Pause(worked, debt))
	}
	return longest
}

// requiredCompaction returns how many bytes the appends since startup require the cleaner to read and write.
func (r *Replicas) requiredCompaction() (bytes int64) {
	for _, d := range r.disks {
		bytes += compactionLeadRatio * d.compactedBytes.Load()
	}
	return bytes
}
