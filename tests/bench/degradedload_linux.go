package main

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// pauseThreshold is the latency from which writes count as paused.
const pauseThreshold = time.Second

// write is one record of a steady load.
type write struct {
	due, ended time.Time
	pending    bool // If so, ended is the time of the snapshot.
	failed     bool
	partition  int32
	offset     int64
}

func (w write) latency() time.Duration { return w.ended.Sub(w.due) }

// steadyLoad writes records of 1 KiB at a fixed rate, to each partition in turn.
type steadyLoad struct {
	mu     sync.Mutex
	writes writes
}

func (l *steadyLoad) run(ctx context.Context, client *kgo.Client, partitions int32) {
	value, order := make([]byte, 1024), rand.Perm(int(partitions))
	for i, due := 0, time.Now(); sleep(ctx, time.Until(due)); i, due = i+1, due.Add(time.Second/time.Duration(*steadyRate)) {
		l.mu.Lock()
		l.writes = append(l.writes, write{due: due, pending: true})
		l.mu.Unlock()
		client.Produce(ctx, &kgo.Record{Partition: int32(order[i%len(order)]), Value: value}, func(r *kgo.Record, err error) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.writes[i] = write{due: due, ended: time.Now(), failed: err != nil, partition: r.Partition, offset: r.Offset}
		})
	}
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func (l *steadyLoad) snapshot() writes {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, now := slices.Clone(l.writes), time.Now()
	for i := range all {
		if all[i].pending {
			all[i].ended = now
		}
	}
	return all
}

// writes are in the order in which they were due.
type writes []write

func (ws writes) where(keep func(write) bool) writes {
	return slices.DeleteFunc(slices.Clone(ws), func(w write) bool { return !keep(w) })
}

func (ws writes) dueAfter(t time.Time) writes {
	return ws.where(func(w write) bool { return w.due.After(t) })
}

// percentileMillis returns a percentile of the latencies.
func (ws writes) percentileMillis(percent int) float64 {
	if len(ws) == 0 { // The run was interrupted.
		return 0
	}
	var latencies []time.Duration
	for _, w := range ws {
		latencies = append(latencies, w.latency())
	}
	slices.Sort(latencies)
	return latencies[(len(latencies)-1)*percent/100].Seconds() * 1000
}

// pauses returns the number of periods in which some write failed or waited for too long, and when the last one ended.
func (ws writes) pauses() (count int, end time.Time) {
	for _, w := range ws.where(func(w write) bool { return w.failed || w.latency() > pauseThreshold }) {
		if w.due.After(end) {
			count++
		}
		if w.ended.After(end) {
			end = w.ended
		}
	}
	return count, end
}

func (ws writes) arePaused() bool {
	return slices.ContainsFunc(ws, func(w write) bool { return w.pending && w.latency() > pauseThreshold })
}

// lost counts the acknowledged records whose offset lies beyond the end of the log, or was given to a later record.
func (ws writes) lost(endOffsets map[int32]int64) (count int) {
	taken := map[[2]int64]bool{}
	for _, w := range ws.where(func(w write) bool { return !w.pending && !w.failed && w.offset >= 0 }) {
		at := [2]int64{int64(w.partition), w.offset}
		if taken[at] || w.offset >= endOffsets[w.partition] {
			count++
		}
		taken[at] = true
	}
	return count
}
