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

// positionStore stores positions across restarts of a consumer.
type positionStore interface {
	load(context.Context) (positions, error)
	save(context.Context, positions) error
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
		return newPositionsGroup(x.Group, x.Brokers)
	}
	return nil
}

// loadPositions fills c.done. Stored positions take precedence over the options.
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
	maps.Copy(c.delivered, kept)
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
			if err := c.savePositions(c.closing); err != nil && c.closing.Err() == nil {
				c.log.Error("cannot save the consumer position", "err", err)
			}
		}
	}
}

// savePositions stores the positions if they have changed.
func (c *Consumer) savePositions(ctx context.Context) error {
	c.mu.Lock()
	if c.positionStore == nil || c.saved {
		c.mu.Unlock()
		return nil
	}
	done := maps.Clone(c.delivered)
	maps.Copy(done, c.held)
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
}

func (name positionsFile) load(context.Context) (positions, error) {
	text, err := os.ReadFile(string(name))
	if errors.Is(err, fs.ErrNotExist) {
		if _, err = os.Stat(filepath.Dir(string(name))); err == nil {
			return nil, nil
		}
	}
	var list []position
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: consumer/positions: %s: %w", ErrConfig, name, err)
	}
	kept := positions{}
	for _, p := range list {
		if rfc46.CheckName(p.Topic) != nil || rfc46.CheckName(p.Producer) != nil || p.Next > rfc46.MaxSequence+1 {
			return nil, fmt.Errorf("%w: consumer/positions: %s: no position: %+v", ErrConfig, name, p)
		}
		kept[rfc46.Partition{Subject: p.Topic, Address: p.Producer}] = p.Next
	}
	return kept, nil
}

func (name positionsFile) save(_ context.Context, done positions) error {
	list := make([]position, 0, len(done))
	for p, next := range done {
		list = append(list, position{Partition{p.Subject, p.Address}, next})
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

func (name positionsFile) close() error { return nil }
