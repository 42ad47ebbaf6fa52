package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/barnabas-log/barnabas/internal/schema/schemalog"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// memoryLog is _schemas at its leader.
type memoryLog struct {
	topic       model.TopicID // Zero until the topic is created.
	records     []record.Record
	uncommitted model.Offset // The number of records above the high watermark.
	readErr     error
}

func (l *memoryLog) Leader() (model.NodeID, bool, error) {
	if l.topic == (model.TopicID{}) {
		return 0, false, schemalog.ErrNoTopic
	}
	return 1, true, nil
}

func (l *memoryLog) RefreshMetadata(context.Context) error { return nil }

func (l *memoryLog) Create(context.Context) error {
	l.topic[0]++
	return nil
}

// Read returns the whole log as one batch, because a batch may start below the requested offset.
func (l *memoryLog) Read(context.Context, model.Offset) (c schemalog.Chunk, err error) {
	end := model.Offset(len(l.records))
	c = schemalog.Chunk{Topic: l.topic, End: end, HighWatermark: end - l.uncommitted, Next: end - l.uncommitted}
	if c.Next > 0 {
		c.Batches, err = buildBatch(l.records[:c.Next], time.Now())
	}
	return c, errors.Join(err, l.readErr)
}

func (l *memoryLog) Append(_ context.Context, _ model.Epoch, batch record.Batch) error {
	for r, err := range batch.Records(0) {
		if err != nil {
			return err
		}
		l.records = append(l.records, record.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)})
	}
	return nil
}

// compacted returns a log with the last record of each key, and no tombstones.
func (l *memoryLog) compacted() *memoryLog {
	var kept []record.Record
	for _, r := range l.records {
		kept = slices.DeleteFunc(kept, func(old record.Record) bool { return bytes.Equal(old.Key, r.Key) })
		if r.Value != nil {
			kept = append(kept, r)
		}
	}
	return &memoryLog{topic: l.topic, records: kept}
}

// testNode is one node's registry. Its methods describe the outcome as text.
type testNode struct {
	*Registry
	t *testing.T
}

func newTestNode(t *testing.T, log *memoryLog) testNode {
	return testNode{New(Options{Topic: log, Now: time.Now, Log: slog.New(slog.DiscardHandler)}), t}
}

func outcome(response any, err error) string {
	if e, ok := errors.AsType[*Error](err); ok {
		return fmt.Sprint("error ", e.Code)
	} else if err != nil {
		return err.Error()
	}
	if v, ok := response.(*Version); ok {
		return fmt.Sprintf("version %d, ID %d", v.Version, v.ID)
	}
	return "ok"
}

func (n testNode) write(decide func(*State) (Change, error)) string {
	return outcome(n.Write(n.t.Context(), false, decide, nil, nil))
}

func (n testNode) submit(subject string, q Submission) string {
	must(n.t, q.Prepare())
	return n.write(func(s *State) (Change, error) { return s.Register(subject, q) })
}

func (n testNode) register(subject, schema string, references ...Reference) string {
	return n.submit(subject, Submission{Content: Content{Text: schema, References: references}})
}

func (n testNode) delete(subject string, permanent bool) string {
	return n.write(func(s *State) (Change, error) { return s.DeleteSubject(subject, permanent) })
}

func (n testNode) setMode(scope, mode string) string {
	return n.write(func(s *State) (Change, error) { return s.SetMode(scope, mode, false) })
}

func (n testNode) latest(subject string) string {
	return outcome(Query(n.t.Context(), n.Registry, func(s *State) (*Version, error) { return s.Find(subject, LatestVersion, false) }))
}

func expect(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestSubjectsOfAContextShareIDs(t *testing.T) {
	n := newTestNode(t, &memoryLog{})
	expect(t, n.register("a", `"int"`), "version 1, ID 1")
	expect(t, n.register("a", `{"type": "int"}`), "version 1, ID 1")
	expect(t, n.register("a", `"long"`), "version 2, ID 2")
	expect(t, n.register("b", `"long"`), "version 1, ID 2")
	expect(t, n.register(":.sales:b", `"long"`), "version 1, ID 1")
}

func TestCompatibilityLevels(t *testing.T) {
	const accepted, rejected = "version 2, ID 2", "error 409"
	for level, want := range map[string][2]string{
		"BACKWARD": {accepted, rejected}, "FORWARD": {rejected, accepted}, "FULL": {rejected, rejected}, "NONE": {accepted, accepted},
	} {
		for i, next := range []string{`"double"`, `"int"`} {
			t.Run(level+" "+next, func(t *testing.T) {
				n := newTestNode(t, &memoryLog{})
				expect(t, n.write(func(s *State) (Change, error) { return s.SetConfig("", ConfigUpdate{Compatibility: level}) }), "ok")
				n.register("a", `"long"`)
				expect(t, n.register("a", next), want[i])
			})
		}
	}
}

func TestRejectedWriteCreatesNoTopic(t *testing.T) {
	log := &memoryLog{}
	expect(t, newTestNode(t, log).register("a", `"unknown"`), "error 42201")
	if _, _, err := log.Leader(); err == nil {
		t.Error("the topic was created")
	}
}

func TestReferencedSchemaOutlivesItsReferrers(t *testing.T) {
	n := newTestNode(t, &memoryLog{})
	n.register("seal", `{"type":"fixed","name":"Seal","size":1}`)
	expect(t, n.register("letter", `["null","Seal"]`, Reference{"Seal", "seal", LatestVersion}), "version 1, ID 2")
	expect(t, n.delete("seal", false), "error 42206")
	expect(t, n.delete("letter", false), "ok")
	expect(t, n.delete("seal", false), "ok")
	expect(t, n.delete("seal", true), "error 42206") // A soft-deleted schema is still served by ID.
	expect(t, n.delete("letter", true), "ok")
	expect(t, n.delete("seal", true), "ok")
}

func TestDeletedIDIsNotReusedAfterCompaction(t *testing.T) {
	log := &memoryLog{}
	n := newTestNode(t, log)
	n.register("a", `"int"`)
	expect(t, n.delete("a", true), "error 40405")
	n.delete("a", false)
	expect(t, n.delete("a", true), "ok")

	n = newTestNode(t, log.compacted())
	expect(t, n.register("a", `"string"`), "version 1, ID 2")
	expect(t, n.setMode("b", ImportMode), "ok")
	expect(t, n.submit("b", Submission{ID: 1, Content: Content{Text: `"bytes"`}}), "error 42205")
	expect(t, n.submit("b", Submission{ID: 1, Content: Content{Text: `"int"`}}), "version 1, ID 1")
}

func TestWriteWaitsForUncommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &memoryLog{}
		newTestNode(t, log).register("a", `"int"`)
		log.uncommitted = 1
		successor := newTestNode(t, log)
		expect(t, successor.register("b", `"string"`), "error 50003")
		log.uncommitted = 0
		expect(t, successor.register("b", `"string"`), "version 1, ID 2")
	})
}

func TestStaleStateNeverReportsAbsence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &memoryLog{}
		n := newTestNode(t, log)
		n.register("a", `"int"`)
		expect(t, n.latest("b"), "error 40401")
		log.readErr = errors.New("the leader is down")
		expect(t, n.latest("a"), "version 1, ID 1")
		expect(t, n.latest("b"), "error 50003")
	})
}

func TestReaderStartsOverWithARecreatedTopic(t *testing.T) {
	log := &memoryLog{}
	n := newTestNode(t, log)
	n.register("a", `"int"`)
	*log = memoryLog{topic: model.TopicID{9}}
	newTestNode(t, log).register("b", `"string"`)
	expect(t, n.latest("a"), "error 40401")
	expect(t, n.latest("b"), "version 1, ID 1")
}
