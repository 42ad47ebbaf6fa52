package bridge

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/model"
)

// The producer's first ten records are of the epoch trunk, which both left and right continue.
var (
	producer = rfc46.Partition{Subject: "t", Address: "A"}
	trunk    = rfc46.Epoch{ID: rfc46.ProducerEpochID(0, now, "trunk")}
	left     = rfc46.Epoch{ID: rfc46.ProducerEpochID(0, now, "left"), Base: 10, Parent: trunk.ID}
	right    = rfc46.Epoch{ID: rfc46.ProducerEpochID(0, now, "right"), Base: 10, Parent: trunk.ID}
)

// forked is a bridge that has the producer's trunk, and the left branch up to 20.
type forked struct {
	*testCluster
	*Bridge
}

func newForked(t *testing.T) forked {
	c := newCluster(t)
	c.addProducers("t", "A")
	f := forked{c, c.bridge()}
	f.Publish(nil, c.image())
	f.store(producer, 0, 10, trunk)
	f.store(producer, 10, 20, left)
	return f
}

func runOf(p rfc46.Partition, from, to uint64, e rfc46.Epoch) rfc46.Run {
	return rfc46.Run{Partition: p, First: from, Epoch: e, Contents: slices.Repeat([][]byte{[]byte("x")}, int(to-from))}
}

func (f forked) store(p rfc46.Partition, from, to uint64, e rfc46.Epoch) {
	f.Helper()
	if err := commit(f.T, f.Bridge, runOf(p, from, to, e)); err != nil {
		f.Fatal(err)
	}
	f.writer.drainEffects([]*meshPartition{f.part(p)})
}

func (f forked) part(p rfc46.Partition) *meshPartition { return f.currentTable().byPartition[p] }

func batchOf(m rfc46.Message) *zmtp.Batch {
	frames := zmtp.Message{rfc46.Append(nil, &m)}
	if m.Kind.HasContent() {
		frames = append(frames, []byte("x"))
	}
	return &zmtp.Batch{Messages: []zmtp.Message{frames}}
}

func headOf(p rfc46.Partition, last uint64, d rfc46.Detail) rfc46.Message {
	return rfc46.Message{Kind: rfc46.DirectHead, Topic: []byte("W"), Subject: []byte(p.Subject), Address: []byte(p.Address), Sequence: last, Detail: &d}
}

// hear passes a message to the writer, and returns the effects.
func (f forked) hear(m rfc46.Message) *bridgestate.Work {
	f.writer.handleLocked(time.Now(), &m, []byte("x"), "")
	f.writer.drainEffects(nil)
	return &f.writer.work
}

// takes reports whether the writer takes a record.
func (f forked) takes(p rfc46.Partition, sequence uint64, e rfc46.Epoch) bool {
	return len(f.hear(rfc46.Message{Kind: rfc46.Record, Subject: []byte(p.Subject), Address: []byte(p.Address), Sequence: sequence, Epoch: e}).Runs) > 0
}

// meetRight lets the bridge hear of a store that has the right branch up to 30.
func (f forked) meetRight() {
	f.hear(headOf(producer, 29, rfc46.Detail{Store: "other", Tips: []rfc46.Tip{{Epoch: right, Last: 29}}}))
}

func (f forked) split(p *meshPartition, s rfc46.Split) {
	f.admission.queueSplit(p, s)
	f.admission.retire(f.Context())
}

// expectEntries checks the list of producers, in which a number stands for the identifier of that partition.
func (f forked) expectEntries(want string) {
	f.Helper()
	entries := entriesOf(f.image(), "t")
	got := strings.Join(entries, ",")
	for i := range entries {
		got = regexp.MustCompile(rfc46.PublishedAddress(topicID(f.testCluster, "t"), int32(i))+`-\w+`).ReplaceAllString(got, fmt.Sprint(i))
	}
	if got != want || len(f.image().Topic("t").Partitions) != len(entries) {
		f.Errorf("the producers are %s, want %s", got, want)
	}
}

func (f forked) expectHolding(p rfc46.Partition, want rfc46.Holding) {
	f.Helper()
	if diff := cmp.Diff(want, f.currentTable().holding(f.part(p), (*meshPartition).epochAt)); diff != "" {
		f.Errorf("%s: %s", p.Address, diff)
	}
}

// leadOnly makes the topic's other partition unavailable on this node.
func (f forked) leadOnly(index int32) {
	clear(f.missing)
	f.missing[model.Partition{Topic: "t", Index: 1 - index}] = true
	f.Publish(nil, f.image())
}

func (f forked) deleteRecords(index int32, to model.Offset) {
	f.Helper()
	if _, err := f.parts[topicID(f.testCluster, "t")][index].DeleteRecords(to); err != nil {
		f.Fatal(err)
	}
}

func tip(e rfc46.Epoch, last uint64) rfc46.Tip { return rfc46.Tip{Epoch: e, Last: last} }

// A new leader finds the epochs in the log, and neither takes nor skips a record of another branch.
func TestStoredRecordsKeepTheirEpochs(t *testing.T) {
	f := newForked(t)
	f.store(producer, 25, 30, left)
	f.expectHolding(producer, rfc46.Holding{End: 30, Gaps: rfc46.Span(20, 25), Tips: []rfc46.Tip{tip(left, 19), tip(left, 29)}})
	f.Bridge = f.bridge()
	f.Publish(nil, f.image())
	if _, isRead := f.part(producer).epochs.find(29); isRead {
		t.Error("a metadata change has waited for a read")
	}
	var s logReader
	if _, err := s.read(f.part(producer), 0, 20, func(sequence uint64, _ []byte) bool {
		want := []rfc46.Epoch{trunk, left}[sequence/10]
		if served, found := s.epochAt(sequence), f.reader.EpochAt(producer, sequence); served != want || found != want {
			t.Errorf("%d: %v and %v, want %v", sequence, served, found, want)
		}
		return true
	}); err != nil {
		t.Fatal(err)
	}
	if e := f.reader.EpochAt(producer, 22); e.ID != 0 {
		t.Errorf("a gap has the epoch %v", e)
	}
	if f.takes(producer, 30, right) {
		t.Error("the writer takes a record of another branch")
	}
	if sends := f.writer.work.Sends; !slices.ContainsFunc(sends, func(s rfc46.Send) bool {
		return s.Kind == rfc46.Ack && slices.Equal(s.Detail.Tips, []rfc46.Tip{tip(left, 29)})
	}) {
		t.Errorf("no ACK has the tip: %+v", sends)
	}
	if err := commit(t, f.Bridge, runOf(producer, 28, 32, right)); !errors.Is(err, bridgestate.ErrOtherBranch) {
		t.Errorf("a run of another branch: %v", err)
	}
	f.store(producer, 28, 32, left)
}

func TestSplitRetiresThePartition(t *testing.T) {
	f := newForked(t)
	old := f.part(producer)
	f.meetRight()
	f.admission.retire(t.Context())
	f.expectEntries("<A~10~kafka-0,A")
	f.split(old, rfc46.Split{Range: rfc46.Range{From: 5}}) // The request is late.
	f.expectEntries("<A~10~kafka-0,A")

	retired, _ := rfc46.ParseEntry("t", entriesOf(f.image(), "t")[0])
	f.expectHolding(retired, rfc46.Holding{Start: 10, End: 20})
	if !slices.ContainsFunc(f.writer.machine.Writer.Drain().Sends, func(s rfc46.Send) bool { return s.Kind == rfc46.Head && string(s.Address) == retired.Address }) {
		t.Error("the branch is not announced")
	}
	f.expectHolding(producer, rfc46.Holding{End: 10, Tips: []rfc46.Tip{tip(trunk, 9)}})
	if f.takes(retired, 20, left) || f.takes(producer, 0, trunk) || !f.takes(producer, 10, right) {
		t.Error("the producer does not continue at 10, and only in the new partition")
	}
	f.store(producer, 10, 30, right)
	f.expectHolding(producer, rfc46.Holding{End: 30, Tips: []rfc46.Tip{tip(right, 29)}})

	f.split(f.part(producer), rfc46.Split{Range: rfc46.Range{From: 25}, Tip: rfc46.LeaderEpochID(1, 1)})
	f.expectEntries("<A~10~kafka-0,<A~25~lost-1,A")
	if n := len(f.currentTable().byPartition); n != 2 {
		t.Errorf("the bridge has %d addresses, so it offers records that their source has lost", n)
	}
	f.expectHolding(producer, rfc46.Holding{End: 25, Tips: []rfc46.Tip{tip(right, 24)}})
	f.split(f.part(producer), rfc46.Split{Range: rfc46.Range{From: 25}, IsPartial: true})
	f.expectEntries("<A~0~kafka-0,<A~0~lost-1,<A~0~kafka-2,A")
	f.expectHolding(producer, rfc46.Holding{})

	// Neither a bridge nor the controller takes a retired partition for a new producer, even under its earlier address.
	if got := f.writer.newProducersLocked(batchOf(headOf(retired, 19, rfc46.Detail{Store: "other", Start: 10}))); len(got) > 0 {
		t.Errorf("new producers: %v", got)
	}
	q := assignmentRequest{Topics: []controller.DafkaTopic{{Name: "t", Producers: []string{retired.Address, "<B~1~x"}}}, MaxPartitions: 9}
	if _, err := requestAssignment(t.Context(), f.opts.ToController, q); err != nil {
		t.Fatal(err)
	}
	f.expectEntries("<A~0~kafka-0,<A~0~lost-1,<A~0~kafka-2,A")
	if err := f.admission.check(f.image(), rfc46.Partition{Subject: "t", Address: "<B~1~x"}); !errors.Is(err, errLooksRetired) {
		t.Errorf("an address like a retired entry: %v", err)
	}
}

// The leaders of a prefix and of the current partition do not deny each other's records.
func TestNodeDeniesNoRecordOfAnotherLeader(t *testing.T) {
	f := newForked(t)
	f.meetRight()
	f.admission.retire(t.Context())
	f.store(producer, 10, 30, right)
	tips := []rfc46.Tip{tip(right, 29)}

	f.leadOnly(0)
	f.expectHolding(producer, rfc46.Holding{End: 10, Tips: []rfc46.Tip{tip(trunk, 9)}})
	if _, responds := f.reader.Locate(producer, time.Now()); responds || f.reader.isEndLocked(producer, 10) || f.reader.led(producer, 10) != nil {
		t.Error("the prefix's leader speaks of later records")
	}
	f.leadOnly(1)
	f.expectHolding(producer, rfc46.Holding{End: 30, Tips: tips})
	if f.reader.led(producer, 9) != nil {
		t.Error("the current partition serves the prefix")
	}
	f.deleteRecords(1, 15)
	f.expectHolding(producer, rfc46.Holding{End: 30, Gaps: rfc46.Span(10, 15), Tips: tips})
	f.hear(headOf(producer, 9, rfc46.Detail{Store: "other", Start: 10}))
	f.hear(headOf(producer, 9, rfc46.Detail{Store: "cluster", Start: 4}))
	f.expectHolding(producer, rfc46.Holding{Start: 4, End: 30, Gaps: rfc46.Span(10, 15), Tips: tips})
	f.hear(headOf(producer, 9, rfc46.Detail{Store: "cluster", Start: 10}))
	f.expectHolding(producer, rfc46.Holding{Start: 15, End: 30, Deleted: right.ID, Tips: tips})
}

// The new partition is still empty, and another node leads the records before it.
func TestBridgeNoticesAThirdBranchThatPartsEarlier(t *testing.T) {
	f := newForked(t)
	f.meetRight()
	f.admission.retire(t.Context())
	f.leadOnly(1)
	third := rfc46.Epoch{ID: rfc46.ProducerEpochID(0, now, "third"), Base: 5, Parent: trunk.ID}
	if f.takes(producer, 10, third) {
		t.Error("the writer takes a record of the third branch")
	}
	f.hear(headOf(producer, 39, rfc46.Detail{Store: "other", Tips: []rfc46.Tip{tip(third, 39)}}))
	f.admission.retire(t.Context())
	f.expectEntries("<A~0~kafka-0,<A~0~kafka-1,A")
}

func TestPartitionTakesRecordsAfterAFailedSplit(t *testing.T) {
	for name, hinder := range map[string]func(*Options){
		"limit": func(o *Options) { o.MaxPartitions = 1 },
		"no controller": func(o *Options) {
			o.ToController = func(context.Context, []byte) ([]byte, error) { return nil, context.DeadlineExceeded }
		},
		"older controller": func(o *Options) {
			o.ToController = func(context.Context, []byte) ([]byte, error) { return []byte("{}"), nil }
		},
	} {
		f := newForked(t)
		working := f.opts
		hinder(&f.opts)
		if f.meetRight(); f.takes(producer, 20, left) {
			t.Errorf("%s: the partition takes a record during the split", name)
		}
		f.admission.retire(t.Context())
		if f.expectEntries("A"); !f.takes(producer, 20, left) {
			t.Errorf("%s: the partition takes no record afterwards", name)
		}
		f.expectHolding(producer, rfc46.Holding{End: 20, Tips: []rfc46.Tip{tip(left, 19)}, HasBranch: true})
		f.opts = working
		f.meetRight()
		f.admission.retire(t.Context())
		f.expectEntries("<A~10~kafka-0,A")
	}
}

// A split that is still in the state machine when the partition is retired must not retire the next one.
func TestUndrainedSplitEndsWithItsPartition(t *testing.T) {
	f := newForked(t)
	head := headOf(producer, 29, rfc46.Detail{Store: "other", Tips: []rfc46.Tip{tip(right, 29)}})
	f.writer.machine.Handle(time.Now(), &head, nil, "")
	f.split(f.part(producer), rfc46.Split{Range: rfc46.Range{From: 10}})
	f.writer.drainEffects(nil)
	f.admission.retire(t.Context())
	f.expectEntries("<A~10~kafka-0,A")
}

// A store's branch is a producer that lacks nothing before its first record, unless it is one of a published partition.
func TestBranchOfAStoreIsAProducer(t *testing.T) {
	f := newForked(t)
	f.createTopic("published", 1, "dafka.publish", "true")
	f.Publish(nil, f.image())
	published := rfc46.Partition{Subject: "published", Address: rfc46.PublishedAddress(topicID(f.testCluster, "published"), 0)}
	theirs := producer.Branch(10, "x")
	for p, want := range map[rfc46.Partition]int{theirs: 1, published.Branch(10, "x"): 0} {
		got := f.writer.newProducersLocked(batchOf(headOf(p, 19, rfc46.Detail{Store: "other", Start: 10})))
		if f.admission.admit(t.Context(), got); len(got) != want {
			t.Errorf("new producers: %v", got)
		}
	}
	f.expectHolding(theirs, rfc46.Holding{Start: 10, End: 10})
	f.store(theirs, 10, 20, rfc46.Epoch{})
	f.expectHolding(theirs, rfc46.Holding{Start: 10, End: 20})
}

func TestPartlyDeletedBranchIsRetired(t *testing.T) {
	f := newForked(t)
	f.deleteRecords(0, 17)
	f.failOver()
	f.meetRight()
	f.admission.retire(t.Context())
	if f.expectEntries("<A~0~kafka-0,A"); !f.takes(producer, 0, trunk) {
		t.Error("the producer does not begin again")
	}
}
