package consume_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/wire"
)

// late is a connection on which the first answer of a kind takes a second.
type late struct {
	*conn.Conn
	key  wire.Key
	been *atomic.Bool
}

func (c *late) Do(ctx context.Context, req wire.Request) (wire.Response, error) {
	resp, err := c.Conn.Do(ctx, req)
	if req.Key() == c.key && !c.been.Swap(true) {
		time.Sleep(time.Second)
	}
	return resp, err
}

// withLate is a broker in virtual time, and a topic with ten records.
func withLate(t *testing.T, key wire.Key) (m *cluster.Map, at model.Partition, been *atomic.Bool) {
	s := private(t)
	been = new(atomic.Bool)
	been.Store(true)
	m = cluster.New([]string{s.address}, func(a string) cluster.Conn { return &late{conn.New(a, s.options), key, been} })
	t.Cleanup(func() { m.Close() })
	at.Topic = create(t, m, "a", 1)
	write(t, m, at.Topic, 0, numbers(0, 10)...)
	return m, at, been
}

// idle polls for a while in which nothing comes.
func (r *reader) idle(d time.Duration) {
	r.Helper()
	ctx, cancel := context.WithTimeout(r.Context(), d)
	defer cancel()
	if records, err := r.Poll(ctx); !errors.Is(err, context.DeadlineExceeded) {
		r.Fatalf("%d records come: %v", len(records), err)
	}
}

func (r *reader) wantCommitted(at model.Partition, want model.Offset) {
	r.Helper()
	if got, err := r.Committed(enough(r.TB), at); err != nil || got[at].Offset != want {
		r.Errorf("committed: %v, %v; want %d", got, err, want)
	}
}

// The program seeks while a broker is asked where to begin. The answer is to another question then.
func TestSeekWhilePlaceIsLookedFor(t *testing.T) {
	t.Parallel()
	f := func(name string, key wire.Key, group string) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, at, been := withLate(t, key)
				if group != "" {
					before := read(t, m, consume.Options{Group: group, Topics: []string{at.Topic}})
					before.want(10)
					before.close()
				}
				been.Store(false)
				r := read(t, m, consume.Options{Group: group, Start: consume.Latest})
				if err := r.Assign(at); err != nil {
					t.Fatal(err)
				}
				r.idle(time.Second / 2)
				if err := r.SeekTo(consume.Earliest); err != nil {
					t.Fatal(err)
				}
				r.want(10)
			})
		})
	}
	f("the end", wire.ListOffsetsKey, "")
	f("what is committed", wire.OffsetFetchKey, "g")
}

// A worker commits its record while the commit of a later one is on its way. The group stays at the later one.
func TestCommitsOfWorkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, at, been := withLate(t, wire.OffsetCommitKey)
		r := read(t, m, consume.Options{Group: "g", Topics: []string{at.Topic}, CommitEvery: -1})
		records, err := r.Poll(enough(t))
		if err != nil {
			t.Fatal(err)
		}
		been.Store(false)
		var workers sync.WaitGroup
		for _, i := range []int{9, 2} {
			workers.Go(func() {
				if err := r.CommitRecords(t.Context(), records[i]); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		workers.Wait()
		r.wantCommitted(at, 10)
	})
}

// A group that waits for records has no lag: markers and aborted records behind the last one are done, too.
func TestCommitPassesMarkers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := private(t).dial(t)
		at, ctx := model.Partition{Topic: create(t, m, "a", 1)}, enough(t)
		r := read(t, m, consume.Options{Group: "g", Topics: []string{at.Topic}, Isolation: consume.ReadCommitted})
		p := produce.New(m, produce.Options{TransactionalID: "p"})
		defer p.Close(ctx)
		if err := errors.Join(p.Begin(ctx), p.Produce(ctx, cluster.Record{Topic: at.Topic}), p.Abort(ctx)); err != nil {
			t.Fatal(err)
		}
		r.idle(20 * time.Second)
		r.wantCommitted(at, 2)
	})
}

// Retention overtakes a slow reader. It gets what was fetched for it before it goes on behind the gap.
func TestFetchedBeforeRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := private(t).dial(t)
		topic := create(t, m, "a", 1)
		write(t, m, topic, 0, numbers(0, 10)...)
		// The fetch behind these waits for more than is written: its answer comes when the log is trimmed.
		r := read(t, m, consume.Options{Topics: []string{topic}, MaxRecords: 1, MinBytes: 1 << 20, MaxWait: time.Second})
		r.want(1)
		write(t, m, topic, 0, numbers(10, 20)...)
		trim(t, m, topic, 15)
		time.Sleep(5 * time.Second)
		if got := r.want(9); !slices.Equal(got, numbers(1, 10)) {
			t.Errorf("%q come", got)
		}
		clear(r.next)
		if got := r.want(5); !slices.Equal(got, numbers(15, 20)) {
			t.Errorf("%q come behind the gap", got)
		}
	})
}

// A program that is interrupted closes its consumer with the context that has ended. What it has finished is
// committed all the same, and the others do not wait for it.
func TestCloseWhenInterrupted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, at, _ := withLate(t, wire.OffsetCommitKey)
		r := &reader{t, consume.New(m, consume.Options{Group: "g", Topics: []string{at.Topic}, CommitEvery: time.Hour}), map[model.Partition]model.Offset{}}
		r.want(10)
		r.idle(time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := r.Close(ctx); err != nil {
			t.Error(err)
		}
		r.wantCommitted(at, 10)
		write(t, m, at.Topic, 0, "new")
		soon, cancel := context.WithTimeout(t.Context(), 20*time.Second) // A session lasts 45.
		defer cancel()
		if _, err := read(t, m, consume.Options{Group: "g", Topics: []string{at.Topic}}).Poll(soon); err != nil {
			t.Errorf("the next member: %v", err)
		}
	})
}

// A closed consumer holds nothing of what it had fetched, however long the program holds the consumer.
func TestCloseFreesRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, at, _ := withLate(t, wire.OffsetCommitKey)
		r := read(t, m, consume.Options{Topics: []string{at.Topic}, MaxRecords: 1})
		records, err := r.Poll(enough(t))
		if err != nil {
			t.Fatal(err)
		}
		answer := weak.Make(&records[0].Value[0])
		r.close()
		synctest.Wait()
		if runtime.GC(); answer.Value() != nil {
			t.Error("the answer is still there")
		}
	})
}

// The loop over records allocates for each answer, not for each record.
func TestRecordsAllocate(t *testing.T) {
	m := private(t).dial(t)
	topic := create(t, m, "a", 1)
	const n = 10_000
	write(t, m, topic, 0, numbers(0, 2*n+1)...)
	r := read(t, m, consume.Options{Topics: []string{topic}})
	allocations := testing.AllocsPerRun(1, func() { // It runs twice: the first time has fetched all.
		left := n
		for _, err := range r.Records(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			if left--; left == 0 {
				break
			}
		}
	})
	if allocations > n/2 { // The broker's are counted, too.
		t.Errorf("%.0f allocations for %d records", allocations, n)
	}
}
