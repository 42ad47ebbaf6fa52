package dafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
)

// position is where a consumer resumes in a partition.
type position struct {
	next    uint64
	history rfc46.History // Empty if the records have no epochs.
	gaps    rfc46.Gaps
}

// movePast counts the records of one epoch from first to last as processed. It may modify the history in place.
func (p *position) movePast(e rfc46.Epoch, first, last uint64) {
	p.moveBefore(e, first)
	p.next, p.history = max(p.next, last+1), p.history.Add(e, first).Add(e, last)
	p.gaps = p.gaps.Without(e.ID, rfc46.Range{From: first, To: last + 1})
}

// moveBefore makes a record the next one, unless it is in a gap. The earlier records of its epoch have been processed or passed.
func (p *position) moveBefore(e rfc46.Epoch, sequence uint64) {
	if e.ID != 0 {
		p.history = p.history.OrBefore(p.next).Extend(e, sequence)
	}
	if _, isLate := p.gaps.Find(e.ID, rfc46.Range{From: sequence, To: sequence + 1}); !isLate {
		p.next = sequence
	}
}

func (p position) equal(q position) bool {
	return p.next == q.next && slices.Equal(p.history, q.history) && slices.Equal(p.gaps, q.gaps)
}

type positions map[rfc46.Partition]position

// clone copies the histories too.
func (all positions) clone() positions {
	out := make(positions, len(all))
	for of, p := range all {
		out[of] = position{p.next, slices.Clone(p.history), p.gaps}
	}
	return out
}

// progress is what a consumer stores.
type progress struct {
	positions positions
	since     map[string]time.Time // When each topic was first subscribed to.
}

// positionStore stores positions across restarts of a consumer.
type positionStore interface {
	load(context.Context) (progress, error)
	save(context.Context, progress) error
	// isExpiring reports that save is due although nothing has changed.
	isExpiring() bool
	close() error
}

const (
	// saveInterval is how often the positions are stored.
	saveInterval = time.Second
	// positionStoreTimeout is the timeout for loading and storing them.
	positionStoreTimeout = 10 * time.Second
)

// newPositionStore returns nil if positions are not stored.
func newPositionStore(c *Config) positionStore {
	x := &c.Consumer
	switch {
	case x.Positions != "":
		return positionsFile(x.Positions)
	case x.Group != "":
		return newPositionsGroup(x.Group, x.Brokers, x.Reset)
	}
	return nil
}

// loadPositions fills c.delivered and c.since. Stored positions take precedence over the options.
func (c *Consumer) loadPositions() error {
	for p, next := range c.o.Positions {
		c.delivered[rfc46.Partition{Subject: p.Topic, Address: p.Producer}] = position{next: next}
	}
	if len(c.o.Checkpoint) > 0 {
		kept, err := decodeProgress(c.o.Checkpoint)
		if err != nil {
			return fmt.Errorf("%w: ConsumerOptions.Checkpoint: %w", ErrConfig, err)
		}
		c.resume(kept)
	}
	if c.positionStore = newPositionStore(c.config); c.positionStore == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), positionStoreTimeout)
	defer cancel()
	kept, err := c.positionStore.load(ctx)
	if err != nil {
		return errors.Join(err, c.positionStore.close())
	}
	c.resume(kept)
	return nil
}

func (c *Consumer) resume(kept progress) {
	maps.Copy(c.delivered, kept.positions.clone())
	maps.Copy(c.since, kept.since)
}

// maxClockSkew is by how much the machines that share stored positions may disagree.
const maxClockSkew = time.Minute

// resetPolicy returns where to start in a partition without a position. A clock that is behind the first subscription would make
// all records look older than that.
func (c *Consumer) resetPolicy() rfc46.Reset {
	reset := c.config.Consumer.Reset
	for topic, since := range c.since {
		if reset != Earliest && time.Until(since) > maxClockSkew {
			c.log.Warn("the clock is behind the first subscription, consuming partitions without a position from the beginning", "topic", topic, "since", since)
			reset = Earliest
		}
	}
	return map[Reset]rfc46.Reset{Latest: rfc46.Latest, AfterLatest: rfc46.AfterLatest, Earliest: rfc46.Earliest}[reset]
}

// progressLocked returns a copy of the progress after the delivered records.
func (c *Consumer) progressLocked() progress {
	return progress{c.delivered.clone(), maps.Clone(c.since)}
}

// savePeriodically stores the positions periodically until the consumer is closed.
func (c *Consumer) savePeriodically() {
	tick := time.NewTicker(saveInterval)
	defer tick.Stop()
	for {
		select {
		case <-c.closing.Done():
			return
		case <-tick.C:
			c.saveOrLog()
		}
	}
}

// saveOrLog stores the positions, or leaves that to the next attempt.
func (c *Consumer) saveOrLog() {
	if err := c.savePositions(c.closing); err != nil && c.closing.Err() == nil {
		c.log.Error("cannot save the consumer position", "err", err)
	}
}

// savePositions stores the positions if they have changed.
func (c *Consumer) savePositions(ctx context.Context) error {
	c.saving.Lock()
	defer c.saving.Unlock()
	c.mu.Lock()
	if c.positionStore == nil || c.saved && !c.positionStore.isExpiring() {
		c.mu.Unlock()
		return nil
	}
	done := c.progressLocked()
	maps.Copy(done.positions, c.held.clone())
	c.saved = true
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, positionStoreTimeout)
	defer cancel()
	err := c.positionStore.save(ctx, done)
	if err != nil {
		c.mu.Lock()
		c.saved = false
		c.mu.Unlock()
	}
	return err
}
