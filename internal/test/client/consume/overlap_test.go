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

// late is a connection that delays the first response of one API by a second.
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

// withLate starts a broker in virtual time, with a topic of ten records.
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

// idle polls for a duration in which no record may arrive.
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

// The application seeks while the starting offset is being looked up. The stale response is ignored.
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

// A worker commits its record while the commit of a later one is in flight. The committed offset does not move back.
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

// An idle group has no lag, because the markers and aborted records after the last record are committed too.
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

// Retention overtakes a slow consumer. It gets its buffered records before it continues after the gap.
func TestFetchedBeforeRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := private(t).dial(t)
		topic := create(t, m, "a", 1)
		write(t, m, topic, 0, numbers(0, 10)...)
		// The next fetch waits for more bytes than are written, so it completes only when the records are deleted.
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
			t.Errorf("got %q after the gap", got)
		}
	})
}

// An interrupted program closes its consumer with a context that has ended. The processed records are still
// committed, and the other members need not wait for a session timeout.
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
		soon, cancel := context.WithTimeout(t.Context(), 20*time.Second) // The session timeout is 45 s.
		defer cancel()
		if _, err := read(t, m, consume.Options{Group: "g", Topics: []string{at.Topic}}).Poll(soon); err != nil {
			t.Errorf("the next member: %v", err)
		}
	})
}

// A closed consumer releases its fetched records, even while the program still references it.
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
			t.Error("the response is still in memory")
		}
	})
}

// The Records loop allocates for each response, not for each record.
func TestRecordsAllocate(t *testing.T) {
	m := private(t).dial(t)
	topic := create(t, m, "a", 1)
	const n = 10_000
	write(t, m, topic, 0, numbers(0, 2*n+1)...)
	r := read(t, m, consume.Options{Topics: []string{topic}})
	allocations := testing.AllocsPerRun(1, func() { // AllocsPerRun calls the function twice, and the first call fetches everything.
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
	if allocations > n/2 { // The count includes the broker's allocations.
		t.Errorf("%.0f allocations for %d records", allocations, n)
	}
}
