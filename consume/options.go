package consume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/model"
)

// Options of a [Consumer]. The zero value reads what [Consumer.Assign] names.
type Options struct {
	// Group is the consumer group whose offsets are used. With Topics or Pattern the consumer
	// is a member, and shares the partitions with the others.
	Group string
	// Topics to read. Those that do not exist yet are read as soon as they do.
	Topics []string
	// Pattern is a regular expression (RE2) for the whole names of further topics.
	Pattern string

	// InstanceID makes a static member (KIP-345): its partitions wait for it while it is away
	// for less than the session's time.
	InstanceID string
	// Protocol is how the members of the group agree; by itself the consumer finds out.
	Protocol group.Protocol
	// Strategies of the classic protocol, the best first; nil are those of Kafka's Java client.
	// [group.CooperativeSticky] alone lets a member go on while the group changes.
	Strategies []group.Strategy
	// SessionTimeout is how long a member may be silent before others get its partitions; 0
	// means 45 s. With the consumer protocol the broker says.
	SessionTimeout time.Duration
	// Heartbeat is how often a member of the classic protocol learns that others came or went; 0
	// means 3 s. With the consumer protocol the broker says.
	Heartbeat time.Duration
	// RebalanceTimeout is how long the program may take from one Poll to the next; 0 means 5
	// min. After that the member leaves, and joins again with the next Poll.
	RebalanceTimeout time.Duration

	// Start is where partitions begin of which no offset is committed, and where they go on
	// when retention took what would come next.
	Start Start
	// Isolation says whether records of transactions that are open, or were aborted, are seen.
	Isolation Isolation
	// Rack is where the program runs. Brokers that know racks have it read from the closest
	// copy (KIP-392).
	Rack string

	// CommitEvery is how often finished records are committed to the Group; 0 means 5 s, and
	// less that only Commit does.
	CommitEvery time.Duration

	// MaxRecords is the most that one Poll returns; 0 means 500.
	MaxRecords int
	// MinBytes is how much a broker waits for, for at most MaxWait; 0 means 1, and 500 ms.
	MinBytes int
	MaxWait  time.Duration
	// MaxBytes and PartitionBytes bound one answer, and one partition in it; 0 means 50 MiB and
	// 1 MiB, or 8 MiB shared out where a broker has fewer than eight. A larger batch comes nevertheless.
	MaxBytes, PartitionBytes int
	// BufferBytes bounds what was fetched and not given yet; 0 means 64 MiB.
	BufferBytes int
	// Reuse says that what a Poll returns, with all keys, values and headers, counts only until the next
	// Poll is called, so not in OnRevoked: its memory is used again. The program and its Observers have
	// to copy what they keep. That saves the collector most of its work; buffers may take four times BufferBytes.
	Reuse bool
	// Refresh is how often new partitions, and new topics of the Pattern, are looked for; 0
	// means 5 min.
	Refresh time.Duration

	// OnAssigned, OnRevoked and OnLost are told which partitions come and go in a group. They
	// are called from within Poll and Close. OnRevoked comes before others get the partitions:
	// what was read of them can still be finished and committed. Of lost ones it cannot.
	OnAssigned, OnRevoked, OnLost func(ctx context.Context, partitions []model.Partition)

	// Observers are told of records.
	Observers []Observer
}

// Observer is told of records, for metrics and traces.
type Observer interface {
	// Given comes with the records of each Poll before it returns them.
	Given(records []cluster.Record)
}

// Start says where to begin: [Earliest], [Latest], [Fail], or what [Since] returns.
type Start int64

const (
	// Earliest is the oldest record that is kept.
	Earliest Start = 0
	// Latest leaves out all that is there already.
	Latest Start = -1
	// Fail has Poll return an [OffsetError], until [Consumer.Seek] says where to go on.
	Fail Start = -2
)

// Since is the first record of that time or later.
func Since(t time.Time) Start { return Start(max(1, t.UnixMilli())) }

// timestamp is how ListOffsets calls the place.
func (s Start) timestamp() int64 {
	if s == Earliest {
		return -2
	}
	return int64(s)
}

// Isolation says which records of transactions are read.
type Isolation int8

const (
	// ReadUncommitted gives all there are.
	ReadUncommitted Isolation = iota
	// ReadCommitted gives none of aborted transactions, and waits for those that are open.
	ReadCommitted
)

func (o Options) filled() Options {
	o.SessionTimeout = cmp.Or(o.SessionTimeout, 45*time.Second)
	o.RebalanceTimeout = cmp.Or(o.RebalanceTimeout, 5*time.Minute)
	o.CommitEvery = cmp.Or(o.CommitEvery, 5*time.Second)
	o.MaxRecords = cmp.Or(o.MaxRecords, 500)
	o.MinBytes = cmp.Or(o.MinBytes, 1)
	o.MaxWait = cmp.Or(o.MaxWait, 500*time.Millisecond)
	o.MaxBytes = min(cmp.Or(o.MaxBytes, 50<<20), math.MaxInt32)
	o.PartitionBytes = min(o.PartitionBytes, math.MaxInt32)
	o.BufferBytes = cmp.Or(o.BufferBytes, 64<<20)
	o.Refresh = cmp.Or(o.Refresh, 5*time.Minute)
	return o
}

// partitionBytes bounds one of so many partitions in an answer. With 1 MiB for each of a few, a reader that
// is behind would spend more on round trips and collections than on its records.
func (o *Options) partitionBytes(of int) int32 {
	return int32(cmp.Or(o.PartitionBytes, max(1<<20, 8<<20/of)))
}

// check says what makes no sense, before anybody is asked.
func (o *Options) check() (pattern *regexp.Regexp, err error) {
	if o.Pattern != "" {
		if pattern, err = regexp.Compile("^(?:" + o.Pattern + ")$"); err != nil {
			return nil, fmt.Errorf("consume: Pattern: %w", err)
		}
	}
	for _, s := range o.Strategies {
		if !s.Known() {
			return nil, fmt.Errorf("consume: there is no strategy %q", string(s))
		}
	}
	if slices.Min([]int{o.MaxRecords, o.MinBytes, o.MaxBytes, o.PartitionBytes, o.BufferBytes}) < 0 || o.MaxWait < 0 || o.Refresh < 0 ||
		o.SessionTimeout < 0 || o.Heartbeat < 0 || o.RebalanceTimeout < 0 {
		return nil, errors.New("consume: a number in the options is negative")
	}
	if o.Start < Fail {
		return nil, fmt.Errorf("consume: Start %d: want Earliest, Latest, Fail or Since", o.Start)
	}
	return pattern, nil
}
