package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// reading is the state of a command that prints records.
type reading struct {
	flags *consumeFlags
	ctx   context.Context
	m     *cluster.Map
	// topics are those that are read, parts their partitions, both in their order.
	topics []string
	parts  []model.Partition
	// awaited holds topics created during the wait, all of whose records are new.
	awaited map[string]bool
	out     *bufio.Writer
	notes   io.Writer // for messages other than records and errors
	show    func(cluster.Record) error
}

// begin checks the flags and looks up the topics, which may be patterns.
func (f *consumeFlags) begin(cmd *cobra.Command, topics []string) (*reading, error) {
	if f.number < 0 {
		return nil, usage("-n %d: want 0 or more", f.number)
	}
	d := &reading{flags: f, ctx: cmd.Context(), awaited: map[string]bool{}, out: bufio.NewWriter(cmd.OutOrStdout()), notes: cmd.ErrOrStderr()}
	valueOf, err := f.valueReader(d.ctx, f.encoding)
	if err != nil {
		return nil, err
	}
	if f.encoding == asIs && !f.json && isTerminal(cmd.OutOrStdout()) {
		valueOf = legible(valueOf)
	}
	if d.show, err = newPrinter(d.out, f.format, f.json, valueOf); err != nil {
		return nil, err
	}
	if f.payload.field != "" {
		if f.payload.valueOf, err = f.valueReader(d.ctx, cmp.Or(f.encoding, autoText)); err != nil {
			return nil, err
		}
	}
	d.m = f.open()
	if err := d.find(topics); err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

func (d *reading) close() { d.m.Close() }

// note prints a message separately from the records.
func (d *reading) note(format string, args ...any) {
	fmt.Fprintf(d.notes, "barnabas: "+format+"\n", args...)
}

// read gives the records from the offsets next up to ends to each: see [reader.run].
func (d *reading) read(next, ends offsets, each func(cluster.Record) error, pause func() error) error {
	r, err := newReader(d.m, consume.Isolation(d.flags.level), next, ends)
	if err != nil {
		return err
	}
	return r.run(d.ctx, each, pause)
}

// find fills in the topics and their partitions.
func (d *reading) find(named []string) error {
	var err error
	if d.topics, err = d.flags.topicsLike(d.ctx, named); err != nil {
		return err
	}
	ctx, cancel := d.flags.bounded(d.ctx)
	learnTopics(ctx, d.m, d.topics)
	cancel()
	for _, name := range d.topics {
		t, err := d.await(name)
		if err != nil {
			return err
		}
		parts, err := choosePartitions(t, d.flags.partitions)
		if err != nil {
			return err
		}
		for _, p := range parts {
			d.parts = append(d.parts, model.Partition{Topic: name, Index: p})
		}
	}
	return nil
}

// await looks up a topic. A command that waits for new records also waits for the topic to be created.
func (d *reading) await(name string) (cluster.Topic, error) {
	for {
		ctx, cancel := d.flags.bounded(d.ctx)
		t, err := d.m.Topic(ctx, name)
		cancel()
		if !d.flags.follow || !errors.Is(err, wire.UnknownTopicOrPartition) {
			return t, err
		}
		if !d.awaited[name] {
			d.awaited[name] = true
			d.note("topic %s does not exist yet: waiting for it", name)
		}
		select {
		case <-time.After(cluster.RetryPause):
		case <-d.ctx.Done():
			return t, d.ctx.Err()
		}
	}
}

// choosePartitions are all partitions of a topic, or those wanted if there are
// any.
func choosePartitions(t cluster.Topic, wanted []int32) ([]int32, error) {
	all := indexesOf(t)
	for _, p := range wanted {
		if _, ok := slices.BinarySearch(all, p); !ok {
			return nil, fmt.Errorf("topic %s has no partition %d", t.Name, p)
		}
	}
	if len(wanted) > 0 {
		all = slices.Sorted(slices.Values(wanted))
	}
	return slices.Compact(all), nil
}

// offsetsAt returns the offsets for a timestamp at the selected isolation level.
func (d *reading) offsetsAt(ctx context.Context, timestamp int64) (offsets, error) {
	return offsetsAt(ctx, d.m, d.parts, timestamp, d.flags.level)
}

// starts are the offsets to begin with.
func (d *reading) starts() (offsets, error) {
	choose, err := d.lookForStarts()
	if err != nil {
		return nil, err
	}
	return choose(d.parts)
}

// startChooser returns the start offsets for a subset of the looked-up partitions, without further requests. It
// reports errors only for that subset, because in a group the others may have committed offsets.
type startChooser func([]model.Partition) (offsets, error)

// lookForStarts asks the brokers about all partitions together.
func (d *reading) lookForStarts() (startChooser, error) {
	ctx, cancel := d.flags.bounded(d.ctx)
	defer cancel()
	known := func(starts offsets, err error) (startChooser, error) {
		return func([]model.Partition) (offsets, error) { return starts, nil }, err
	}
	switch f := d.flags; {
	case f.fromBeginning:
		return known(d.offsetsAt(ctx, timeEarliest))
	case f.from != "":
		at, err := parseTime(f.from, time.Now())
		if err != nil {
			return nil, usage("--from-time %q: %w", f.from, err)
		}
		return known(d.offsetsOrEnd(ctx, at))
	}
	offset := cmp.Or(d.flags.offset, "-0")
	n, err := strconv.ParseInt(offset, 10, 64)
	if err != nil {
		return nil, usage("--offset %q: want a number", offset)
	}
	firsts, err := d.offsetsAt(ctx, timeEarliest)
	if err != nil {
		return nil, err
	}
	ends, err := d.offsetsAt(ctx, timeLatest)
	if err != nil {
		return nil, err
	}
	return func(parts []model.Partition) (offsets, error) {
		return d.startsAt(parts, firsts, ends, model.Offset(n), strings.HasPrefix(offset, "-"))
	}, nil
}

// startsAt returns the start offsets for --offset, either absolute or relative to each partition's end. An offset
// below the log start offset becomes the log start offset. One past the end is reported.
func (d *reading) startsAt(parts []model.Partition, firsts, ends offsets, offset model.Offset, fromEnd bool) (offsets, error) {
	starts := make(offsets, len(parts))
	var past []string
	for _, p := range parts {
		switch end := ends[p]; {
		case fromEnd && d.awaited[p.Topic]:
			starts[p] = firsts[p]
		case fromEnd:
			starts[p] = max(end+offset, firsts[p])
		case offset > end:
			past = append(past, fmt.Sprintf("%s ends at %d", p, end))
		case offset < firsts[p]:
			d.note("%s begins at %d", p, firsts[p])
			starts[p] = firsts[p]
		default:
			starts[p] = offset
		}
	}
	if len(past) == 0 {
		return starts, nil
	}
	why := fmt.Errorf("offset %d is past the end: %s: %w", offset, strings.Join(past, ", "), wire.OffsetOutOfRange)
	if len(starts) == 0 || d.flags.follow { // A broker would reject the fetch as out of range.
		return nil, why
	}
	d.note("%v", why)
	return starts, nil
}

// ends returns the offsets to stop at, or none to read indefinitely.
func (d *reading) ends() (offsets, error) {
	ctx, cancel := d.flags.bounded(d.ctx)
	defer cancel()
	switch f := d.flags; {
	case f.to != "":
		at, err := parseTime(f.to, time.Now())
		if err != nil {
			return nil, usage("--to-time %q: %w", f.to, err)
		}
		return d.offsetsOrEnd(ctx, at)
	case f.follow:
		return nil, nil
	}
	return d.offsetsAt(ctx, timeLatest)
}

func (d *reading) offsetsOrEnd(ctx context.Context, timestamp int64) (offsets, error) {
	return offsetsOrEnd(ctx, d.m, d.parts, timestamp, d.flags.level)
}
