package partition

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// pair are two replicas of one partition, each on its own node.
type pair struct {
	testing.TB
	of  []*Partition // By node; there is no node 0.
	now time.Time
}

func newPair(t testing.TB, config ...string) *pair {
	p := &pair{TB: t, of: make([]*Partition, 3), now: now}
	for id := model.NodeID(1); id <= 2; id++ {
		p.of[id] = open(t, vfs.NewMem(), topicConfig(t, config...), func(o *Options) { o.Self, o.MaxLag = id, 30*time.Second })
	}
	return p
}

// lead begins an epoch.
func (p *pair) lead(e model.Epoch, leader model.NodeID) {
	both := []model.NodeID{1, 2}
	for _, x := range p.of[1:] {
		x.Assign(isr.Assignment{Epoch: e, PartitionEpoch: int32(e), Leader: leader, Members: both, Replicas: both})
	}
}

// fetch lets a follower ask its leader once, and take the answer.
func (p *pair) fetch(follower model.NodeID) Read {
	p.Helper()
	x := p.of[follower]
	at, err := x.Position()
	if err != nil {
		p.Fatal(err)
	}
	r, err := p.of[at.Leader].Read(Want{
		From: at.End, MaxBytes: 1 << 20, Isolation: Everything, Believes: at.Epoch, LastEpoch: at.LastEpoch,
		Follower: isr.Follower{ID: follower, Epoch: 1}, Synced: at.Synced, Now: p.now,
	})
	defer func() { r.View.Close() }() // Nothing, if there is an error.
	switch {
	case errors.Is(err, ErrOutOfRange):
		err = x.RestartAt(at, r.State.Start)
	case err != nil:
	case r.Diverged != nil:
		err = x.Diverged(at, *r.Diverged)
	default:
		var b []byte
		if b, err = r.View.Bytes(nil); err == nil {
			err = x.Replicate(at, b, Progress{r.State.Committed, r.State.Start}, p.now)
		}
	}
	if err != nil {
		p.Fatal(err)
	}
	return r
}

// What a leader and its follower tell each other, and what clients of both see.
func TestFollow(t *testing.T) {
	p := newPair(t, "durability", "os")
	p.lead(1, 1)
	leader, follower := p.of[1], p.of[2]
	copies := &bell{}
	if !leader.AwaitData(state(t, leader), NewNeed(copies, 1, Everything)) {
		t.Fatal("not registered")
	}
	for i := range 5 {
		b := batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7, Sequence: int32(i)}}, fmt.Sprint(i))
		if _, err := leader.Append(b, true, now); err != nil {
			t.Fatal(err)
		}
	}
	if !copies.rung() {
		t.Error("a follower sleeps on")
	}
	if s := state(t, leader); s.Committed != 0 {
		t.Error("committed with one of two", s)
	}
	p.fetch(2)
	p.fetch(2)
	if s := state(t, leader); s.Committed != 5 {
		t.Error("not committed with both", s)
	}
	if got, want := left(t, follower), left(t, leader); got != want {
		t.Errorf("copied %s of %s", got, want)
	}
	// Clients near the follower.
	w := Want{MaxBytes: 1 << 20, Believes: 1, LastEpoch: model.NoEpoch}
	if _, err := follower.Read(w); !errors.Is(err, ErrNotLeader) {
		t.Error(err)
	}
	w.Anywhere = true
	r, err := follower.Read(w)
	if err != nil || r.View.Size() == 0 || r.State.Committed != 5 {
		t.Error(r, err)
	}
	r.View.Close()
	// The follower leads, and knows the producer.
	p.lead(2, 2)
	b := batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7, Sequence: 4}}, "4")
	if a, err := follower.Append(b, true, now); err != nil || !a.Duplicate || a.Base != 4 {
		t.Errorf("%+v %v", a, err)
	}
}

// Who was leader cuts off what nobody else has, and forgets whose it was.
func TestDiverged(t *testing.T) {
	p := newPair(t, "durability", "os")
	p.lead(1, 1)
	add(t, p.of[1], "a")
	p.fetch(2)
	send := func(x *Partition) Appended {
		a, err := x.Append(batch(t, record.BuilderOptions{Producer: &record.Producer{ID: 7}}, "b"), true, now)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	send(p.of[1]) // Never copied.
	p.lead(3, 2)
	add(t, p.of[2], "c")
	for range 3 {
		p.fetch(1)
	}
	if got := left(t, p.of[1]); got != "0:=a 1:=c" {
		t.Error(got)
	}
	p.lead(4, 1)
	if a := send(p.of[1]); a.Duplicate || a.Base != 2 {
		t.Errorf("%+v", a)
	}
}

// A follower that its leader's retention has overtaken begins anew.
func TestRestart(t *testing.T) {
	p := newPair(t, "durability", "os")
	p.lead(1, 1)
	add(t, p.of[1], "a")
	p.fetch(2)
	p.fetch(2)
	add(t, p.of[1], "b", "c")
	p.of[1].Assign(leading(2)) // Alone, it goes on.
	if _, err := p.of[1].Trim(ToCommitted); err != nil {
		t.Fatal(err)
	}
	add(t, p.of[1], "d")
	p.lead(3, 1)
	for range 3 {
		p.fetch(2)
	}
	if got := left(t, p.of[2]); got != "3:=d" || p.of[2].Log().Start() != 3 {
		t.Error(got)
	}
	if s := state(t, p.of[1]); s.Committed != 4 {
		t.Error(s)
	}
}

// A follower that waits hears of what is committed when clients read from followers.
func TestNearby(t *testing.T) {
	p := newPair(t, "durability", "os")
	p.lead(1, 1)
	f := func(want bool) {
		t.Helper()
		add(t, p.of[1], "a")
		p.fetch(2)
		r := p.fetch(2)
		b := &bell{}
		if !p.of[1].AwaitData(r.State, NewNeed(b, 1000, Everything)) {
			t.Fatal("not registered")
		}
		add(t, p.of[1], "b") // Too little to wake it.
		p.fetch(2)
		p.fetch(2)
		if b.rung() != want {
			t.Errorf("woken: %v", !want)
		}
	}
	f(false)
	if id := p.of[1].Nearest(0, func(model.NodeID) bool { return true }); id != 2 {
		t.Error(id)
	}
	f(true)
	p.lead(2, 1)
	f(false)
}

// What a follower refuses, and that it goes on.
func TestFollowerRefuses(t *testing.T) {
	var full fullHome
	p := newPair(t, "durability", "os")
	p.of[2] = open(t, vfs.NewMem(), p.of[1].Config(), func(o *Options) { o.Self, o.Home = 2, &full })
	p.lead(1, 1)
	add(t, p.of[1], "a")
	r, err := p.of[1].Read(Want{MaxBytes: 1 << 20, Isolation: Everything, Believes: 1, LastEpoch: model.NoEpoch, Follower: isr.Follower{ID: 2}})
	if err != nil {
		t.Fatal(err)
	}
	defer r.View.Close()
	good, err := r.View.Bytes(nil)
	if err != nil {
		t.Fatal(err)
	}
	at, err := p.of[2].Position()
	if err != nil {
		t.Fatal(err)
	}
	f := func(at Position, b []byte, want error) {
		t.Helper()
		if err := p.of[2].Replicate(at, b, Progress{}, now); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
	bad := append([]byte(nil), good...)
	bad[len(bad)-1]++
	f(at, bad, record.ErrCorrupt)
	full.Store(true)
	f(at, good, ErrDiskFull)
	full.Store(false)
	f(Position{Epoch: 0}, good, ErrFencedEpoch)
	if got := left(t, p.of[2]); got != "" {
		t.Error(got)
	}
	f(at, good, nil)
	p.lead(2, 2)
	f(at, good, ErrNotFollower)
	if got := left(t, p.of[2]); got != "0:=a" {
		t.Error(got)
	}
	// Who is no replica, or does not say in which epoch, is not counted.
	w := Want{Isolation: Everything, Believes: 2, LastEpoch: model.NoEpoch, Follower: isr.Follower{ID: 9}}
	if _, err := p.of[2].Read(w); !errors.Is(err, ErrNotReplica) {
		t.Error(err)
	}
	w.Follower.ID, w.Believes = 1, model.NoEpoch
	if _, err := p.of[2].Read(w); !errors.Is(err, ErrFencedEpoch) {
		t.Error(err)
	}
}

// A copy in another directory follows a follower that cuts its log.
func TestMoveOfFollower(t *testing.T) {
	fs := vfs.NewMem()
	p := newPair(t, "durability", "os")
	p.of[1] = open(t, fs, topicConfig(t, "durability", "os"), func(o *Options) { o.MaxLag = time.Minute })
	p.lead(1, 1)
	add(t, p.of[1], "a")
	p.fetch(2)
	add(t, p.of[1], "b", "c")
	f := future(t, fs, p.of[1])
	if _, err := f.Copy(1 << 20); err != nil || f.End() != 3 {
		t.Fatal(f.End(), err)
	}
	p.lead(2, 2)
	add(t, p.of[2], "d", "e", "f")
	for range 3 {
		p.fetch(1)
	}
	left1, err := f.Take(1 << 20)
	if err != nil || left1 == nil {
		t.Fatal(left1, err)
	}
	defer left1.Close()
	if got := left(t, p.of[1]); got != "0:=a 1:=d 2:=e 3:=f" {
		t.Error(got)
	}
}

// Who has resigned still lets followers have what it promised to commit.
func TestResignedLeader(t *testing.T) {
	p := newPair(t, "durability", "os")
	p.lead(1, 1)
	a := add(t, p.of[1], "a")
	who := &bell{}
	if !p.of[1].AwaitCommitted(a.End, a.Epoch, who) {
		t.Fatal("not registered")
	}
	p.of[1].Resign()
	// Clients are told to look for the leader, also those that would read from a follower.
	for _, anywhere := range []bool{false, true} {
		if _, err := p.of[1].Read(Want{MaxBytes: 1 << 20, Believes: 1, LastEpoch: model.NoEpoch, Anywhere: anywhere}); !errors.Is(err, ErrNotLeader) {
			t.Error(anywhere, err)
		}
	}
	p.fetch(2)
	r := p.fetch(2)
	if done, err := p.of[1].Acknowledged(a.End, a.Epoch); !done || err != nil || !who.rung() {
		t.Error(done, err)
	}
	if !p.of[1].AwaitData(r.State, NewNeed(who, 1, Everything)) {
		t.Error("a follower may not wait")
	}
}

// copying is a leader with so many records a batch, and the means of its follower.
type copying struct {
	*pair
	batch record.Batch
	buf   []byte
}

func newCopying(t testing.TB, p *pair, records int) *copying {
	values := make([]string, records)
	for i := range values {
		values[i] = fmt.Sprintf("%01024d", i)
	}
	p.lead(1, 1)
	return &copying{pair: p, batch: batch(t, record.BuilderOptions{}, values...)}
}

// once appends a batch, and has it copied.
func (c *copying) once() {
	c.batch.SetBaseOffset(0)
	if _, err := c.of[1].Append(c.batch, true, now); err != nil {
		c.Fatal(err)
	}
	at, err := c.of[2].Position()
	if err != nil {
		c.Fatal(err)
	}
	r, err := c.of[1].Read(Want{
		From: at.End, MaxBytes: 1 << 20, Isolation: Everything, Believes: at.Epoch, LastEpoch: at.LastEpoch,
		Follower: isr.Follower{ID: 2, Epoch: 1}, Synced: model.NoOffset, Now: now,
	})
	if err != nil {
		c.Fatal(err)
	}
	if c.buf, err = r.View.Bytes(c.buf); err == nil {
		err = c.of[2].Replicate(at, c.buf, Progress{r.State.Committed, r.State.Start}, now)
	}
	if r.View.Close(); err != nil {
		c.Fatal(err)
	}
}

// Nothing is allocated for a record on either side.
func TestCopyAllocates(t *testing.T) {
	few, many := newCopying(t, newPair(t, "durability", "os"), 1), newCopying(t, newPair(t, "durability", "os"), 200)
	for range 20 {
		few.once()
		many.once()
	}
	if f, m := testing.AllocsPerRun(100, few.once), testing.AllocsPerRun(100, many.once); m > f+5 {
		t.Errorf("%v allocations with 1 record, %v with 200", f, m)
	}
}

// BenchmarkCopy appends a batch of 256 records of 1 KiB to a leader, and has it copied.
func BenchmarkCopy(b *testing.B) {
	p := &pair{TB: b, now: now}
	cfg := topicConfig(b, "durability", "os", "segment.bytes", "16777216")
	for id := model.NodeID(1); id <= 2; id++ {
		o := Options{FS: vfs.OS{}, Dir: b.TempDir(), ID: model.Partition{Topic: "x"}, Self: id, Config: cfg, MaxLag: time.Minute}
		var err error
		if p.of[id], err = Open(o); err != nil {
			b.Fatal(err)
		}
		defer p.of[id].Close()
	}
	c := newCopying(b, p, 256)
	b.ReportAllocs()
	b.SetBytes(int64(len(c.batch)))
	for i := 1; b.Loop(); i++ {
		if c.once(); i%1000 == 0 {
			b.StopTimer()
			c.tidy()
			b.StartTimer()
		}
	}
}

// tidy deletes what was copied.
func (c *copying) tidy() {
	if _, err := c.of[1].Trim(ToCommitted); err != nil {
		c.Fatal(err)
	}
	c.fetch(2)
	for _, x := range c.of[1:] {
		if _, err := x.DropTrimmed(now); err != nil {
			c.Fatal(err)
		}
		if _, err := x.Log().DeleteExpired(now, 0); err != nil {
			c.Fatal(err)
		}
	}
}

// BenchmarkIdleFollower asks, waits and forgets where there is nothing new: followers
// of thousands of partitions do so all the time.
func BenchmarkIdleFollower(b *testing.B) {
	for name, epoch := range map[string]model.Epoch{"same epoch": 1, "new epoch": 2} {
		b.Run(name, func(b *testing.B) {
			p := newPair(b, "durability", "os")
			p.lead(1, 1)
			add(b, p.of[1], "a")
			p.fetch(2)
			p.lead(epoch, 1)
			at, err := p.of[2].Position()
			if err != nil {
				b.Fatal(err)
			}
			w := Want{
				From: at.End, MaxBytes: 1 << 20, Isolation: Everything, Believes: at.Epoch, LastEpoch: at.LastEpoch,
				Follower: isr.Follower{ID: 2, Epoch: 1}, Synced: model.NoOffset, Now: now,
			}
			n := NewNeed(&bell{}, 1, Everything)
			b.ReportAllocs()
			for b.Loop() {
				r, err := p.of[1].Read(w)
				if err != nil || !p.of[1].AwaitData(r.State, n) {
					b.Fatal(err)
				}
				p.of[1].ForgetData(n)
			}
		})
	}
}

// Producers, flushers, followers that wait, and clients of leader and follower, all at
// once: everybody gets on.
func TestEverybodyTogether(t *testing.T) {
	const appends, producers = 100, 3
	work := newChime()
	p := newPair(t, "durability", "fsync")
	p.of[1] = open(t, vfs.NewMem(), p.of[1].Config(), func(o *Options) { o.MaxLag, o.Home = time.Minute, dirtyHome{work: work} })
	p.lead(1, 1)
	p.fetch(2)
	if p.of[1].Nearest(0, func(model.NodeID) bool { return true }) != 2 { // Its clients want to know at once what is committed.
		t.Fatal("no follower for clients")
	}
	var helpers, clients sync.WaitGroup
	var done atomic.Bool
	sync := func(x *Partition) {
		s, err := x.BeginSync()
		if err != nil {
			t.Error(err)
		}
		x.Synced(s, s.Flush())
	}
	helpers.Go(func() {
		for range work {
			sync(p.of[1])
		}
	})
	helpers.Go(func() {
		for c := newChime(); !done.Load(); {
			r := p.fetch(2)
			sync(p.of[2])
			if n := NewNeed(c, 1, Everything); r.View.Size() == 0 && p.of[1].AwaitData(r.State, n) {
				<-c
			}
		}
	})
	for range producers {
		clients.Go(func() {
			for range appends {
				a := add(t, p.of[1], "v")
				for c := newChime(); p.of[1].AwaitCommitted(a.End, a.Epoch, c); {
					<-c
				}
			}
		})
	}
	for _, x := range p.of[1:] {
		clients.Go(func() {
			for at := model.Offset(0); at < producers*appends; {
				r, err := x.Read(Want{From: at, MaxBytes: 1000, AtLeast: true, Believes: 1, LastEpoch: model.NoEpoch, Anywhere: true})
				if err != nil {
					t.Error(err)
					return
				}
				at = max(at, r.View.End())
				r.View.Close()
				if c := newChime(); r.View.Size() == 0 && x.AwaitData(r.State, NewNeed(c, 1, Uncommitted)) {
					<-c
				}
			}
		})
	}
	clients.Wait()
	done.Store(true)
	add(t, p.of[1], "the last")
	close(work)
	helpers.Wait()
}
