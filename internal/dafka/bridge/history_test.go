package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

func epochAfter(parent rfc46.Epoch, base uint64) rfc46.Epoch {
	return rfc46.Epoch{ID: rfc46.ProducerEpochID(parent.ID, now, fmt.Sprint(base)), Base: base, Parent: parent.ID}
}

// failOver replaces the bridge with one that has only the logs and the metadata.
func (f *forked) failOver() {
	f.Bridge = f.bridge()
	f.Publish(nil, f.image())
}

// pass passes runs to the saver, as one turn of the writer does.
func (f forked) pass(runs ...rfc46.Run) outcomes {
	var due []*bridgestate.Partition
	for _, p := range f.currentTable().parts {
		due = append(due, p.state)
	}
	return f.writer.saver.store(workOf(f.Bridge, runs), due)
}

// respond lets the controller serve the pending request.
func (f forked) respond() {
	f.Helper()
	if len(f.writer.saver.requests) == 0 {
		f.Fatal("no request is pending")
	}
	_ = f.writer.saver.send(f.Context(), <-f.writer.saver.requests) // The next outcomes have the result.
}

// expectHistory checks the history that the state machine gets.
func (f forked) expectHistory(want ...string) {
	f.Helper()
	var got []string
	for _, s := range f.part(producer).state.History() {
		got = append(got, stretch(rfc46.Epoch{ID: s.Epoch}, s.From, s.To))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		f.Error(diff)
	}
}

func stretch(e rfc46.Epoch, from, to uint64) string { return fmt.Sprintf("%X %d-%d", e.ID, from, to) }

func (f forked) expectLogEnd(p rfc46.Partition, want uint64) {
	f.Helper()
	if got := uint64(f.part(p).replica.End()); got != want {
		f.Errorf("the log of %s ends at %d, want %d", p.Address, got, want)
	}
}

func TestHistoryIsSavedOnlyWhenTheEpochChanges(t *testing.T) {
	f, plain := newForked(t), rfc46.Partition{Subject: "t", Address: "B"}
	f.addProducers("t", "B")
	before := f.image().End()
	for i := range uint64(2) {
		f.failOver()
		f.store(producer, 20+i, 21+i, left)
		f.store(plain, i, i+1, rfc46.Epoch{})
	}
	if f.pass(); f.image().End() != before || len(f.writer.saver.requests) > 0 {
		t.Error("the metadata changes")
	}
	f.deleteRecords(0, 22)
	f.failOver()
	f.expectHistory(stretch(trunk, 0, 10), stretch(left, 10, 22))
}

func TestOneRequestCoversAllPendingEpochs(t *testing.T) {
	f, second := newForked(t), rfc46.Partition{Subject: "t", Address: "B"}
	f.addProducers("t", "B")
	f.failOver()
	runs, e := []rfc46.Run{runOf(second, 0, 1, trunk)}, left
	for i := uint64(20); i < 10_020; i++ {
		e = epochAfter(e, i)
		runs = append(runs, runOf(producer, i, i+1, e))
	}
	f.pass(runs...)
	f.pass(runOf(producer, 10_020, 10_030, e))
	f.expectLogEnd(producer, 20)
	f.respond()
	f.pass()
	f.expectLogEnd(producer, 10_030)
	f.expectLogEnd(second, 1)
	if len(f.writer.saver.requests) > 0 {
		t.Error("the saver is not idle")
	}
	f.store(producer, 10_030, 10_031, e)
	f.deleteRecords(0, 22)
	f.currentTable().loadTips(f.part(producer))
	if h := f.currentTable().holding(f.part(producer), (*meshPartition).cachedEpochAt); h.Deleted != runs[2].Epoch.ID {
		t.Errorf("with a full cache, the holding is %+v", h)
	}
}

func TestMissingControllerHoldsUpOnlyANewEpoch(t *testing.T) {
	f, second := newForked(t), rfc46.Partition{Subject: "t", Address: "B"}
	f.addProducers("t", "B")
	f.failOver()
	working := f.opts.ToController
	f.opts.ToController = func(context.Context, []byte) ([]byte, error) { return nil, wire.NotController }
	large := rfc46.Run{Partition: second, Epoch: trunk, Contents: [][]byte{make([]byte, maxBacklogBytes)}}
	if err := f.pass(large, runOf(second, 1, 2, trunk), runOf(producer, 20, 25, left))[f.part(second)]; !errors.Is(err, errHistoryUnsaved) {
		t.Errorf("beyond the limit: %v", err)
	}
	f.expectLogEnd(producer, 25)
	f.respond()
	if err := f.pass(runOf(second, 1, 2, trunk))[f.part(second)]; !errors.Is(err, errHistoryUnsaved) {
		t.Errorf("after the request: %v", err)
	}
	f.expectLogEnd(second, 0)
	f.opts.ToController = working
	f.store(second, 0, 2, trunk)
	f.expectLogEnd(second, 2)
}

func TestNewLeaderCutsWhatWasNeverAppended(t *testing.T) {
	f := newForked(t)
	f.pass(runOf(producer, 20, 25, epochAfter(left, 20)))
	f.respond()
	f.deleteRecords(0, 20)
	f.failOver()
	f.expectHistory(stretch(trunk, 0, 10), stretch(left, 10, 20))
	f.store(producer, 20, 30, left)
	f.deleteRecords(0, 30)
	f.failOver()
	f.expectHistory(stretch(trunk, 0, 10), stretch(left, 10, 30))
}

func TestLeaderCompletesTheHistoryAfterAnOlderController(t *testing.T) {
	for _, err := range []error{nil, wire.InvalidRequest} {
		f := newForked(t)
		f.opts.ToController = func(context.Context, []byte) ([]byte, error) { return []byte("{}"), err }
		third := epochAfter(left, 20)
		fourth := epochAfter(third, 30)
		f.store(producer, 20, 30, third)
		f.store(producer, 30, 40, fourth)
		f.failOver()
		f.currentTable().loadTips(f.part(producer))
		f.pass()
		f.respond()
		f.deleteRecords(0, 40)
		f.failOver()
		f.expectHistory(stretch(rfc46.Epoch{}, 20, 30), stretch(trunk, 0, 10), stretch(left, 10, 20), stretch(fourth, 30, 40))
	}
}

func TestRecordsWithoutAHistoryCountAsHad(t *testing.T) {
	f, none, third := newForked(t), rfc46.Epoch{}, epochAfter(left, 20)
	f.apply([]metadata.Record{metadata.DafkaHistory{}.Record(f.part(producer).TopicID, 0)}, nil)
	f.failOver()
	f.expectHistory(stretch(none, 0, 10), stretch(left, 10, 20))
	f.deleteRecords(0, 20)
	f.failOver()
	f.expectHistory()
	f.store(producer, 20, 30, third)
	f.expectHistory(stretch(none, 0, 20), stretch(third, 20, 30))
	f.store(producer, 30, 35, none)
	f.store(producer, 35, 40, none)
	f.deleteRecords(0, 40)
	f.failOver()
	f.expectHistory(stretch(none, 0, 40), stretch(third, 20, 30))
	if !f.takes(producer, 40, epochAfter(third, 33)) {
		t.Error("a record without an epoch contradicts the next one")
	}
}

func TestControllerRejectsOutdatedHistories(t *testing.T) {
	f := newForked(t)
	id := f.part(producer).TopicID
	saved := f.image().DafkaHistory(id, 0)
	next := metadata.DafkaHistory{Serial: saved.Serial + 1}
	reply, err := requestAssignment(t.Context(), f.opts.ToController, assignmentRequest{Histories: []bridgestate.HistoryChange{
		{TopicID: model.TopicID{1}, History: next},
		{TopicID: id, Index: 1, History: next},
		{TopicID: id, Index: -1, History: next},
		{TopicID: id, LeaderEpoch: -1, History: next},
		{TopicID: id, History: saved},
		{TopicID: id, History: next},
	}})
	if err != nil || slices.Index(reply.Saved, true) != 5 {
		t.Error(reply.Saved, err)
	}
	if err := commit(t, f.Bridge, runOf(producer, 20, 21, epochAfter(left, 20))); !errors.Is(err, errHistoryUnsaved) {
		t.Errorf("a run whose history is rejected: %v", err)
	}
}

func TestHistoryFollowsItsTopic(t *testing.T) {
	f := newForked(t)
	topic, undeleted := f.image().Topic("t"), model.TopicID{1}
	want := f.image().DafkaHistory(topic.ID, 0)
	f.apply(f.image().KeepRecords(topic, now, now.Add(time.Hour)))
	f.delete("t")
	f.apply(f.image().KeptTopic(topic.ID).RecordsAs("t", undeleted))
	if old, got := f.image().DafkaHistory(topic.ID, 0), f.image().DafkaHistory(undeleted, 0); old == want || got != want {
		t.Errorf("the deleted topic has %v, and the undeleted one %v", old, got)
	}
}

func TestNextPartitionInheritsTheHistory(t *testing.T) {
	f := newForked(t)
	f.meetRight()
	f.admission.retire(t.Context())
	f.expectHistory(stretch(trunk, 0, 10))
	f.store(producer, 10, 30, right)
	f.expectHistory(stretch(trunk, 0, 10), stretch(right, 10, 30))
}

func TestEmptyLogNoticesAnotherBranch(t *testing.T) {
	for _, hasFailover := range []bool{false, true} {
		f := newForked(t)
		if f.deleteRecords(0, 20); hasFailover {
			f.failOver()
		}
		if f.takes(producer, 20, right) || !slices.ContainsFunc(f.writer.work.Sends, func(s rfc46.Send) bool {
			return s.Kind == rfc46.Ack && len(s.Detail.Tips) == 1 && s.Detail.Tips[0].ID == left.ID
		}) {
			t.Errorf("another branch continues the log, or no ACK has the tip: %+v", f.writer.work.Sends)
		}
		f.expectHolding(producer, rfc46.Holding{Start: 20, End: 20, Deleted: left.ID})
		for _, offered := range []rfc46.Tip{tip(trunk, 5), tip(left, 19), tip(right, 12), tip(right, 18), tip(right, 19)} {
			sends := f.hear(headOf(producer, offered.Last, rfc46.Detail{Store: "a store", Tips: []rfc46.Tip{offered}})).Sends
			if asks := slices.ContainsFunc(sends, func(s rfc46.Send) bool { return s.Kind == rfc46.GetEpoch }); asks != (offered.Epoch == right) {
				t.Errorf("the writer asks about %+v: %v", offered, asks)
			}
		}
		f.meetRight()
		f.admission.retire(t.Context())
		f.expectEntries("<A~0~kafka-0,A")
	}
}

// A consumer compares the deleted epoch with the predecessor that the next record states.
func TestPublishedHoldingHasTheDeletedEpoch(t *testing.T) {
	p := leaderWith(t, batch(t, record.BuilderOptions{LeaderEpoch: 1}, "a", "b"))
	epochs, at := epochsOf(t, p), &table{byPartition: map[rfc46.Partition]*meshPartition{p.Partition: p}}
	for last := range uint64(3) {
		if _, err := p.replica.DeleteRecords(model.Offset(last + 1)); err != nil {
			t.Fatal(err)
		}
		if h := at.holding(p, (*meshPartition).epochAt); !h.Deleted.Is(epochs[last].ID) {
			t.Errorf("%+v, want %v", h, epochs[last].ID)
		}
	}
}
