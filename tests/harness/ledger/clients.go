package ledger

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// options returns options for clients that retry forever and quickly detect an unresponsive broker or a leader
// change. An isolated broker cannot report the change itself.
func (l *Ledger) options(further ...kgo.Opt) []kgo.Opt {
	return slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(l.seeds...), kgo.AlwaysRetryEOF(), kgo.Dialer((&failFastDialer{until: map[string]time.Time{}}).dial), kgo.RetryTimeout(stepTimeout), kgo.RequestRetries(10_000),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }), kgo.MetadataMinAge(50 * time.Millisecond), kgo.MetadataMaxAge(300 * time.Millisecond),
		kgo.RequestTimeoutOverhead(time.Second), kgo.ProduceRequestTimeout(500 * time.Millisecond),
	}, l.clientOptions, further)
}

func (l *Ledger) client(further ...kgo.Opt) *kgo.Client {
	l.t.Helper()
	c, err := kgo.NewClient(l.options(further...)...)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(c.Close)
	return c
}

// create creates a topic.
func (l *Ledger) create(name string) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	var configs map[string]*string
	if l.replicationFactor > 2 { // Require a majority, so that acknowledged records survive the loss of any minority.
		configs = map[string]*string{"min.insync.replicas": new(strconv.Itoa(int(l.replicationFactor)/2 + 1))}
	}
	if _, err := l.admin.CreateTopic(ctx, Partitions, l.replicationFactor, configs, name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) { // An earlier response may have been lost.
		l.t.Fatal(err)
	}
	l.topics = append(l.topics, name)
}

// fetchMaxWait is the maximum wait time of a fetch.
const fetchMaxWait = 500 * time.Millisecond

// rack matches no broker. A consumer that sets a rack may be directed to the tail of a chain.
const rack = "reader"

// reader returns a read_committed consumer that also sees transaction markers.
func (l *Ledger) reader(of string) *kgo.Client {
	l.t.Helper()
	return l.client(kgo.ConsumeTopics(of), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(fetchMaxWait), kgo.Rack(rack),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
}

// poll reads some records, checks them against the expected sequence, and returns the offsets after them.
func (l *Ledger) poll(ctx context.Context, c *kgo.Client, next *[Partitions]int64) map[int32]int64 {
	ends := map[int32]int64{}
	c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
		if ends[r.Partition] = r.Offset + 1; r.Attrs.IsControl() {
			return
		}
		if want := next[r.Partition]; string(r.Value) != strconv.FormatInt(want, 10) {
			l.t.Errorf("%s, partition %d, offset %d: found %s, want %d", r.Topic, r.Partition, r.Offset, r.Value, want)
		}
		next[r.Partition]++
	})
	return ends
}

// audit reads a whole topic and checks that each partition has exactly the given number of records.
func (l *Ledger) audit(of string, total [Partitions]int64) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepTimeout)
	defer cancel()
	ends, err := l.admin.ListEndOffsets(ctx, of)
	if err != nil || ends.Error() != nil {
		l.t.Fatal(err, ends.Error())
	}
	var next [Partitions]int64
	at := map[int32]int64{}
	c := l.reader(of)
	for left := true; left; {
		maps.Copy(at, l.poll(ctx, c, &next))
		left = false
		ends.Each(func(o kadm.ListedOffset) { left = left || at[o.Partition] < o.Offset })
		if left && ctx.Err() != nil {
			l.t.Fatalf("%s: read up to %v of %v", of, at, ends[of])
		}
	}
	if next != total {
		l.t.Errorf("%s has %v records, want %v", of, next, total)
	}
	l.t.Logf("%s: %v records, each there once", of, next)
}
