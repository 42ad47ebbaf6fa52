package consume_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/group"
	"github.com/barnabas-log/barnabas/model"
)

// quick is short, so that members notice a rebalance quickly.
const quick = 100 * time.Millisecond

// protocols runs a test with the consumer protocol, and with eager and cooperative classic rebalancing.
func protocols(t *testing.T, f func(*testing.T, *cluster.Map, consume.Options)) {
	for name, o := range map[string]consume.Options{
		"consumer":    {Protocol: group.Consumer},
		"eager":       {Protocol: group.Classic, Heartbeat: quick},
		"cooperative": {Protocol: group.Classic, Heartbeat: quick, Strategies: []group.Strategy{group.CooperativeSticky}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			timed(t, func(t *testing.T, s site) { f(t, s.dial(t), o) })
		})
	}
}

// A new member resumes at the offsets that the previous one committed.
func TestGroupGoesOn(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		topic := create(t, m, "a", 3)
		o.Group, o.Topics = topic, []string{topic}
		for p := range int32(3) {
			write(t, m, topic, p, numbers(0, 100)...)
		}
		r := read(t, m, o)
		r.want(300)
		r.close()
		for p := range int32(3) {
			write(t, m, topic, p, numbers(100, 150)...)
		}
		again := read(t, m, o)
		again.next = r.next
		again.want(150)
	})
}

// tally counts how often each record was delivered, across all members of a group.
type tally struct {
	sync.Mutex
	counts map[string]int
}

func (y *tally) add(records []cluster.Record) {
	y.Lock()
	defer y.Unlock()
	for _, r := range records {
		y.counts[fmt.Sprint(r.Partition, "/", string(r.Value))]++
	}
}

func (y *tally) len() int {
	y.Lock()
	defer y.Unlock()
	return len(y.counts)
}

// work reads until ctx ends, and then leaves the group.
func (y *tally) work(ctx context.Context, t *testing.T, c *consume.Consumer) {
	for ctx.Err() == nil {
		records, err := c.Poll(ctx)
		if err != nil && ctx.Err() == nil {
			t.Error(err)
		}
		y.add(records)
	}
	end, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if err := errors.Join(c.Commit(end), c.Close(end)); err != nil {
		t.Error(err)
	}
}

// Members join and leave while records are produced, and each gets partitions. As long as they leave cleanly, each
// record is delivered once.
func TestMembersComeAndGo(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		topic := create(t, m, "a", 6)
		o.Group, o.Topics, o.MaxRecords = topic, []string{topic}, 7
		y := &tally{counts: map[string]int{}}
		ctx := enough(t)
		var all sync.WaitGroup
		total := 0
		members := map[*consume.Consumer]context.CancelFunc{}
		// rest produces records until all partitions are assigned and every member has some.
		rest := func() {
			t.Helper()
			for have := 0; have != 6 && ctx.Err() == nil; {
				for p := range int32(6) {
					write(t, m, topic, p, numbers(total, total+10)...)
				}
				total += 10
				time.Sleep(quick) // Virtual time advances only while all goroutines are blocked.
				have = 0
				for c := range members {
					n := len(c.Assignment())
					if have += n; n == 0 {
						have = -100
					}
				}
			}
		}
		for range 3 {
			c := consume.New(m, o)
			ctx, stop := context.WithCancel(ctx)
			members[c] = stop
			all.Go(func() { y.work(ctx, t, c) })
			rest()
		}
		for c, stop := range members {
			delete(members, c)
			stop()
			rest()
			if len(members) == 1 {
				break
			}
		}
		for y.len() < 6*total && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		for _, stop := range members {
			stop()
		}
		all.Wait()
		if len(y.counts) != 6*total {
			t.Errorf("%d of %d records were delivered", len(y.counts), 6*total)
		}
		for value, n := range y.counts {
			if n != 1 {
				t.Errorf("record %s was delivered %d times", value, n)
			}
		}
	})
}

// After a member stalls, the others get exactly the records that it had not committed. The stalled member is
// notified of the loss and cannot commit.
func TestMemberDies(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		topic := create(t, m, "a", 2)
		o.Group, o.Topics, o.CommitEvery = topic, []string{topic}, -1
		for p := range int32(2) {
			write(t, m, topic, p, numbers(0, 20)...)
		}
		var lost []model.Partition
		busy := o
		busy.RebalanceTimeout = 5 * time.Second
		untold, told := context.WithCancel(enough(t))
		defer told()
		busy.OnLost = func(_ context.Context, list []model.Partition) {
			lost = append(lost, list...)
			told()
		}
		first := consume.New(m, busy)
		defer first.Close(context.Background())
		var records []cluster.Record
		for len(records) < 40 {
			got, err := first.Poll(enough(t))
			if err != nil {
				t.Fatal(err)
			}
			records = append(records, got...)
		}
		done := slices.DeleteFunc(slices.Clone(records), func(r cluster.Record) bool { n, _ := strconv.Atoi(string(r.Value)); return n >= 12 })
		if err := first.CommitRecords(enough(t), done...); err != nil {
			t.Fatal(err)
		}
		second := read(t, m, o) // The first member exceeds the poll interval.
		got := second.want(16)
		slices.Sort(got)
		if want := slices.Sorted(slices.Values(append(numbers(12, 20), numbers(12, 20)...))); !slices.Equal(got, want) {
			t.Errorf("%q come", got)
		}
		if err := first.CommitRecords(enough(t), records...); !errors.Is(err, consume.ErrNotAssigned) {
			t.Errorf("records of lost partitions are committed: %v", err)
		}
		second.close()
		if _, err := first.Poll(untold); !errors.Is(err, context.Canceled) {
			t.Errorf("a consumer with nothing to read: %v", err)
		}
		if len(lost) != 2 {
			t.Errorf("%v are lost", lost)
		}
	})
}

// OnRevoked can commit the revoked partitions manually.
func TestRevoked(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		topic := create(t, m, "a", 2)
		o.Group, o.Topics, o.CommitEvery = topic, []string{topic}, -1
		for p := range int32(2) {
			write(t, m, topic, p, numbers(0, 20)...)
		}
		var c *consume.Consumer
		first := o
		revoked := 0
		first.OnRevoked = func(ctx context.Context, list []model.Partition) {
			if revoked += len(list); revoked > 0 {
				if err := c.Commit(context.WithoutCancel(ctx)); err != nil { // The contexts of Poll are short in this test.
					t.Error(err)
				}
			}
		}
		r := read(t, m, first)
		c = r.Consumer
		r.want(40)
		others := o
		others.OnAssigned = func(context.Context, []model.Partition) {}
		second := consume.New(m, others)
		ctx, stop := context.WithCancel(enough(t))
		var all sync.WaitGroup
		all.Go(func() {
			records, err := second.Poll(ctx)
			for _, rec := range records {
				if string(rec.Value) != "new" {
					t.Errorf("%s comes again", rec.Value)
				}
			}
			if err != nil && ctx.Err() == nil {
				t.Error(err)
			}
		})
		for len(second.Assignment()) == 0 {
			short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			if _, err := r.Poll(short); err != nil && short.Err() == nil {
				t.Fatal(err)
			}
			cancel()
			if ctx.Err() != nil {
				t.Fatal("the second member gets nothing")
			}
		}
		for p := range int32(2) {
			write(t, m, topic, p, "new")
		}
		all.Wait()
		stop()
		if err := second.Close(enough(t)); err != nil {
			t.Error(err)
		}
		if revoked == 0 {
			t.Error("nothing was revoked")
		}
	})
}

// A static member that restarts quickly gets its partitions back, without a rebalance for the others.
func TestStaticMember(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		topic := create(t, m, "a", 2)
		o.Group, o.Topics, o.SessionTimeout = topic, []string{topic}, 30*time.Second
		changes := 0
		o.OnAssigned = func(context.Context, []model.Partition) { changes++ }
		o.OnRevoked = o.OnAssigned
		members := make([]*reader, 2)
		for i := range members {
			o.InstanceID = fmt.Sprint("member ", i)
			members[i] = read(t, m, o)
		}
		ctx := enough(t)
		turn := func() {
			for _, r := range members {
				short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
				if _, err := r.Poll(short); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
					t.Fatalf("Poll: %v", err)
				}
				cancel()
			}
		}
		for len(members[0].Assignment()) != 1 || len(members[1].Assignment()) != 1 {
			turn()
		}
		had := members[1].Assignment()
		members[1].close()
		o.InstanceID = "member 1"
		members[1] = read(t, m, o)
		changes = 0
		for len(members[1].Assignment()) != 1 {
			turn()
		}
		if got := members[1].Assignment(); !slices.Equal(got, had) || changes != 1 {
			t.Errorf("the member had %v and gets %v, after %d changes", had, got, changes)
		}
	})
}

// A member can subscribe to a topic that is created later.
func TestTopicComesLater(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		first := create(t, m, "a", 1)
		o.Group, o.Topics = first, []string{first, first + ".later"}
		r := read(t, m, o)
		write(t, m, first, 0, "a")
		r.want(1)
		makeTopic(t, m, first+".later", 1)
		write(t, m, first+".later", 0, "b")
		if got := r.want(1); got[0] != "b" {
			t.Errorf("%q comes", got)
		}
	})
}

// Deleting one topic does not stop the consumption of the others.
func TestTopicDeleted(t *testing.T) {
	t.Parallel()
	protocols(t, func(t *testing.T, m *cluster.Map, o consume.Options) {
		gone, stays := create(t, m, "a", 1), create(t, m, "b", 1)
		o.Group, o.Topics, o.Refresh, o.CommitEvery = stays, []string{gone, stays}, 100*time.Millisecond, 100*time.Millisecond
		c := consume.New(m, o)
		want := func(value string) {
			t.Helper()
			for ctx := enough(t); ; {
				records, err := c.Poll(ctx)
				if ctx.Err() != nil {
					t.Fatalf("%s was not delivered: %v", value, err)
				}
				if len(records) > 0 && string(records[0].Value) == value {
					return
				}
			}
		}
		write(t, m, gone, 0, "a")
		want("a")
		remove(t, m, gone)
		for i := range 3 {
			write(t, m, stays, 0, fmt.Sprint(i))
			want(fmt.Sprint(i))
		}
		for ctx := enough(t); len(c.Assignment()) > 1; {
			short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
			_, _ = c.Poll(short) // Poll may report the deleted topic.
			cancel()
			if ctx.Err() != nil {
				t.Fatalf("%v are read", c.Assignment())
			}
		}
		if err := errors.Join(c.Commit(enough(t)), c.Close(enough(t))); err != nil {
			t.Error(err)
		}
	})
}

// A commit inside the Records loop covers only the records that the loop has seen.
func TestCommitInLoop(t *testing.T) {
	m := dial(t, bootstrap(t))
	topic := create(t, m, "loop", 1)
	write(t, m, topic, 0, numbers(0, 50)...)
	o := consume.Options{Group: topic, Topics: []string{topic}, CommitEvery: -1}
	next := model.Offset(0)
	for range 3 {
		c := consume.New(m, o)
		for r, err := range c.Records(enough(t)) {
			if err != nil {
				t.Fatal(err)
			}
			if r.Offset != next {
				t.Fatalf("record %d is given, not %d", r.Offset, next)
			}
			next++
			if err := c.Commit(enough(t)); err != nil {
				t.Fatal(err)
			}
			if next%5 == 0 {
				break
			}
		}
		if err := c.Close(enough(t)); err != nil {
			t.Fatal(err)
		}
	}
}

// The records of the last Poll are redelivered on request.
func TestAgain(t *testing.T) {
	m := dial(t, bootstrap(t))
	topic := create(t, m, "again", 1)
	write(t, m, topic, 0, numbers(0, 10)...)
	c := consume.New(m, consume.Options{Topics: []string{topic}, MaxRecords: 4})
	defer c.Close(enough(t))
	for i, want := range []model.Offset{0, 4, 4, 8} {
		records, err := c.Poll(enough(t))
		if err != nil || records[0].Offset != want {
			t.Fatalf("%v, %v; want %d", records, err, want)
		}
		if i == 1 {
			c.Again()
		}
	}
}
