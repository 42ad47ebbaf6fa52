package dafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// positions holds the next sequence of each partition.
type positions map[rfc46.Partition]uint64

// progress is what a consumer stores.
type progress struct {
	next  positions
	since map[string]time.Time // When each topic was first subscribed to.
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
		c.delivered[rfc46.Partition{Subject: p.Topic, Address: p.Producer}] = next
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
	maps.Copy(c.delivered, kept.next)
	maps.Copy(c.since, kept.since)
	return nil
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
	done := progress{maps.Clone(c.delivered), maps.Clone(c.since)}
	maps.Copy(done.next, c.held)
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

// positionsFile is a file with a JSON list.
type positionsFile string

// position is one element of a positionsFile.
type position struct {
	Partition
	Next uint64 `json:"next"`
	// Since is the time of the first subscription to the topic. A topic without positions has an element without a producer.
	Since time.Time `json:"since,omitzero"`
}

func (name positionsFile) load(context.Context) (progress, error) {
	kept := progress{positions{}, map[string]time.Time{}}
	text, err := os.ReadFile(string(name))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err = os.Stat(filepath.Dir(string(name))); err == nil {
			return kept, nil
		}
	}
	var list []position
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil {
		return kept, fmt.Errorf("%w: consumer/positions: %s: %w", ErrConfig, name, err)
	}
	for _, p := range list {
		if rfc46.CheckName(p.Topic) != nil || rfc46.CheckName(p.Producer) != nil || p.Next > rfc46.MaxSequence+1 {
			return kept, fmt.Errorf("%w: consumer/positions: %s: no position: %+v", ErrConfig, name, p)
		}
		if p.Producer != "" {
			kept.next[rfc46.Partition{Subject: p.Topic, Address: p.Producer}] = p.Next
		}
		if !p.Since.IsZero() {
			kept.since[p.Topic] = p.Since
		}
	}
	if info, err := os.Stat(string(name)); err == nil && len(kept.since) == 0 { // An earlier release wrote the file.
		for p := range kept.next {
			kept.since[p.Subject] = info.ModTime()
		}
	}
	return kept, nil
}

func (name positionsFile) save(_ context.Context, done progress) error {
	list := make([]position, 0, len(done.next))
	unplaced := maps.Clone(done.since)
	for p, next := range done.next {
		list = append(list, position{Partition{p.Subject, p.Address}, next, done.since[p.Subject].UTC()})
		delete(unplaced, p.Subject)
	}
	for topic, since := range unplaced {
		list = append(list, position{Partition: Partition{Topic: topic}, Since: since.UTC()})
	}
	slices.SortFunc(list, func(a, b position) int {
		return strings.Compare(a.Topic+"\x00"+a.Producer, b.Topic+"\x00"+b.Producer)
	})
	text, err := json.MarshalIndent(list, "", "\t")
	if err != nil {
		return err
	}
	return vfs.WriteFile(vfs.OS{}, string(name), append(text, '\n'))
}

func (name positionsFile) isExpiring() bool { return false }

func (name positionsFile) close() error { return nil }
