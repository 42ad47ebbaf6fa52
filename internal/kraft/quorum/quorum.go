package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/lib/lockorder"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// ErrStopped says that the node stops: nothing is decided any more.
var ErrStopped = errors.New("quorum: stopped")

// Options are what a quorum needs.
type Options struct {
	Dir  *datadir.Dir // The data directory that holds the metadata log.
	Self model.NodeID
	Now  func() time.Time
	Log  *slog.Logger
	// Publish makes the node act on a new image, before requests see it. It is
	// called by one goroutine, in order, and may take its time: newer images are
	// decided meanwhile.
	Publish func(*metadata.Delta, *metadata.Image)
	// AllMade reports whether the data directories are as the published images say;
	// nil is always. Snapshots wait for it: the log knows since when a partition is
	// there, and which topics were deleted. A snapshot does not, and a start that
	// reads it takes what was never made for lost.
	AllMade func() bool
	// SnapshotBytes is how much log makes a new snapshot worth it
	// (metadata.log.max.record.bytes.between.snapshots); SnapshotInterval is the
	// time after which any log does (metadata.log.max.snapshot.interval.ms), 0 for
	// never. Both are looked at when something changes.
	SnapshotBytes    int64
	SnapshotInterval time.Duration
	// SegmentBytes and SegmentAge are of the log's segments; 0 is Kafka's default.
	SegmentBytes int64
	SegmentAge   time.Duration
	// Synced is an offset up to which the log is known to have been synced, 0 if
	// none is: a log that is not whole up to there is damaged, and refused.
	Synced model.Offset
	// Copied says that the log is a copy, of which no such offset is known. It may
	// end in the middle of a batch; whole ones behind a broken one are damage.
	Copied bool

	// Peers reaches other nodes; nil if there are none.
	Peers Peers
	// Seeds returns addresses where other nodes may be found, HOST:PORT, without waiting;
	// nil is none.
	Seeds func() []string
	// Moved returns where a node is by now, HOST:PORT, "" if that is not known; nil is never.
	Moved func(model.NodeID) string
	// Join says that this node never founds a cluster: an empty log waits for one
	// that the seeds know.
	Join bool
	// Founders are the voters of a cluster that is founded with several, this node among
	// them; nil if there is one, or it is to be another.
	Founders []raft.Voter
	// Observer says that this node never votes.
	Observer bool
	// MayVote reports whether a node may get a vote that has none, this one or another; nil is
	// all. It must not wait.
	MayVote func(model.NodeID) bool
	// Endpoint is where other nodes reach this one; nil is nowhere.
	Endpoint func() (listener, host string, port uint16)
	// ElectionTimeout and FetchTimeout are Kafka's controller.quorum.election.timeout.ms
	// and .fetch.timeout.ms; 0 is Kafka's default.
	ElectionTimeout, FetchTimeout time.Duration
	// Random spreads elections in time; nil is a source of its own.
	Random rand.Source
}

func (o *Options) fill() {
	if o.ElectionTimeout <= 0 {
		o.ElectionTimeout = time.Second
	}
	if o.FetchTimeout <= 0 {
		o.FetchTimeout = 2 * time.Second
	}
	if o.MayVote == nil {
		o.MayVote = func(model.NodeID) bool { return true }
	}
	if o.Random == nil {
		o.Random = rand.NewPCG(rand.Uint64(), rand.Uint64())
	}
}

// Quorum is the metadata log of a node.
type Quorum struct {
	opts    Options
	fs      vfs.FS
	dir     string
	me      raft.Replica
	log     *commitlog.Log
	image   atomic.Pointer[metadata.Image]
	changed atomic.Pointer[chan struct{}] // Closed when image changes.
	view    atomic.Pointer[view]
	members atomic.Pointer[[]Member] // Of a leader.
	queue   chan *proposal
	calls   chan call
	steps   chan step
	space   chan struct{} // Received from when steps has got shorter.
	stopped chan struct{}
	ending  <-chan struct{} // Closed when Run is to return; nil before Run.
	noSpace atomic.Bool     // See OutOfSpace.

	beat, publishBeat chan struct{}
	wasCurrent        atomic.Bool

	// removed are topics whose deletion was seen in the log, nil once they were taken.
	removed struct {
		lockorder.Mutex[lockorder.Removed]
		topics map[model.TopicID]struct{}
	}

	// Of the goroutine that decides.
	raft      *raft.Machine
	stored    raft.Hard // On disk.
	static    bool      // The log does not say who votes: this node does.
	format    []metadata.Record
	leads     bool              // Decides: tracker has all that there is.
	tracker   *metadata.Tracker // Ahead of given while it leads.
	next      model.Offset      // Tracker has what is before.
	given     *metadata.Image   // The newest that was committed and given to who publishes.
	pending   []step            // Decided and not committed.
	read      int64             // Bytes of the log that tracker has seen since Open.
	time      int64             // Timestamp of the newest batch in it.
	epoch     model.Epoch       // Its epoch.
	builder   *record.Builder
	found     address // Of the leader.
	strays    map[model.NodeID]*stray
	goal      model.Offset    // What was committed when a leader first said so.
	seed      int             // Who is asked next.
	hints     *metadata.Image // See hint; nil for who led at once.
	wishes    []wish
	dismissed raft.Replica // The voter that is to go, if any.
	preferred raft.Replica // The next to vote, if any.
	told      time.Time    // When members was made.
	tended    time.Time    // See tend.
	asking    sync.WaitGroup

	// Of the goroutine that publishes.
	acted       step         // The newest with an image.
	snapshotted model.Offset // End of the newest snapshot.
	snapshotAt  time.Time    // When it was written, or this node started.
	readThen    int64        // What acted had read by then.
	trimmed     atomic.Pointer[raft.Position]
}

// Open reads the log. A node that is its own quorum begins a new epoch of
// leadership; format are the records of a cluster that holds none yet.
func Open(o Options, format []metadata.Record) (*Quorum, error) {
	o.fill()
	q := &Quorum{
		opts: o, fs: o.Dir.FS(), dir: o.Dir.LogPath(datadir.MetadataLog), me: raft.Replica{ID: o.Self, Directory: o.Dir.Meta().Directory},
		queue: make(chan *proposal, maxProposals), calls: make(chan call), steps: make(chan step, maxSteps), space: make(chan struct{}, 1),
		stopped: make(chan struct{}), beat: make(chan struct{}), publishBeat: make(chan struct{}),
		strays: map[model.NodeID]*stray{},
		goal:   model.NoOffset, dismissed: raft.Nobody(), preferred: raft.Nobody(), format: format, builder: record.NewBuilder(record.BuilderOptions{}),
	}
	q.changed.Store(new(make(chan struct{})))
	q.removed.topics = map[model.TopicID]struct{}{}
	if err := q.open(); err != nil {
		if q.log != nil {
			q.log.Close()
		}
		return nil, fmt.Errorf("quorum: %w", err)
	}
	return q, nil
}

func (q *Quorum) open() error {
	if err := q.prepareDir(); err != nil {
		return err
	}
	if q.opts.Founders != nil {
		if err := q.establish(); err != nil {
			return err
		}
	}
	s, err := q.loadSnapshot()
	if err != nil {
		return err
	}
	if err := q.recallCreated(s); err != nil {
		return err
	}
	if err := q.checkSound(s.Offset); err != nil {
		return err
	}
	// Recovery writes indexes: a full disk must not keep the node down.
	err = q.opts.Dir.Spend(func() (err error) {
		q.log, err = commitlog.Open(q.fs, q.dir, commitlog.Options{
			Start: s.Offset, SegmentBytes: q.opts.SegmentBytes, SegmentAge: q.opts.SegmentAge,
		})
		return err
	})
	if err != nil {
		return err
	}
	if q.log.Start() > s.Offset {
		return fmt.Errorf("%s: the log starts at %d, but the newest snapshot that can be read ends at %d: restore the directory from a backup",
			q.dir, q.log.Start(), s.Offset)
	}
	last, err := q.log.LastEpoch()
	if err != nil {
		return err
	}
	// A snapshot of a leader's that should have taken the place of the log.
	if q.log.End() < s.Offset || last != model.NoEpoch && last < s.Epoch {
		if err := q.log.TruncateFullyAndStartAt(s.Offset); err != nil {
			return err
		}
	}
	q.snapshotted, q.snapshotAt = s.Offset, q.opts.Now()
	q.startFrom(s)
	q.given = s.image
	if err := q.startMachine(s); err != nil {
		return err
	}
	if err := q.obey(); err != nil {
		return err
	}
	if !q.leads {
		if err := q.hint(s); err != nil {
			return err
		}
	}
	q.acted = q.step(nil)
	q.acted.image = q.given
	q.image.Store(q.given)
	return nil
}

// startFrom makes a snapshot what the tracker knows.
func (q *Quorum) startFrom(s snapshot) {
	q.tracker, q.next, q.epoch = metadata.NewTracker(s.image), s.Offset, s.Epoch
}

// startMachine tells the machine what is on disk.
func (q *Quorum) startMachine(s snapshot) error {
	state, alone, err := q.readState()
	if err != nil {
		return err
	}
	if state, err = q.usableState(state, s); err != nil {
		return err
	}
	voters := s.voters
	if q.static = alone && voters == nil; q.static {
		voters = []raft.Voter{{Replica: q.me}}
	}
	now := q.opts.Now()
	q.raft = raft.New(raft.Options{
		Self: q.me, Random: rand.New(q.opts.Random), ElectionTimeout: q.opts.ElectionTimeout, FetchTimeout: q.opts.FetchTimeout, Retry: retry,
		UnanimousUntil: q.unanimousUntil(now),
	}, state, s.Position, voters, now)
	err = q.log.Scan(s.Offset, func(b record.Batch) error {
		voters, err := votersIn(b)
		q.static = q.static && voters == nil
		q.raft.Appended(b.LeaderEpoch(), b.End(), voters)
		return err
	})
	if err != nil {
		return err
	}
	voters = q.raft.Voters()
	if len(voters) == 1 && voters[0].ID == q.opts.Self && voters[0].Replica != q.me {
		q.me = voters[0].Replica // The log was moved; there is nobody else who could have it.
		return q.startMachine(s)
	}
	if err := q.checkVoters(state); err != nil {
		return err
	}
	q.raft.Synced(now, q.log.End())
	q.raft.Tick(now) // Who is alone leads at once.
	return nil
}

// TakeRemoved returns the topics that were deleted since the newest snapshot, and
// forgets them. A deletion reaches the disks before a snapshot that has it is
// written, so what an image and this list lack was not deleted here.
func (q *Quorum) TakeRemoved() map[model.TopicID]struct{} {
	q.removed.Lock()
	defer q.removed.Unlock()
	removed := q.removed.topics
	q.removed.topics = nil
	return removed
}

func (q *Quorum) noteRemoved(s step) {
	q.removed.Lock()
	defer q.removed.Unlock()
	if q.removed.topics == nil || s.delta == nil || !s.delta.Removed {
		return
	}
	for _, id := range s.delta.Topics {
		if s.delta.From.TopicByID(id) != nil && s.image.TopicByID(id) == nil {
			q.removed.topics[id] = struct{}{}
		}
	}
}

// Image is the newest image that the node acts on.
func (q *Quorum) Image() *metadata.Image { return q.image.Load() }

// Epoch is the epoch of the leadership.
func (q *Quorum) Epoch() model.Epoch { return q.view.Load().epoch }

// Beat can be received from whenever nothing is being decided.
func (q *Quorum) Beat() <-chan struct{} { return q.beat }

// PublishBeat can be received from whenever no image is being published.
func (q *Quorum) PublishBeat() <-chan struct{} { return q.publishBeat }

// Close closes the log; Run has returned.
func (q *Quorum) Close() error { return q.log.Close() }

// Size is the length of the log in bytes.
func (q *Quorum) Size() int64 { return q.log.Size() }

// path is the path of a file beside the log.
func (q *Quorum) path(name string) string { return filepath.Join(q.dir, name) }
