package bridge

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/dafka/zmtp"
	"github.com/barnabas-log/barnabas/model"
)

// The table has the partitions of the image, and keeps those that have not changed.
func TestPartitionTableFollowsMetadata(t *testing.T) {
	c := newCluster(t)
	at := &table{}
	f := func(rebuilt bool, want ...string) {
		t.Helper()
		was := at
		at = at.next(c.image(), &c.bridge().opts)
		replaced := slices.ContainsFunc(was.parts, func(p *meshPartition) bool { return !at.has(p) })
		var got []string
		for _, p := range at.parts {
			kind := "from "
			if p.published {
				kind = "as "
			}
			if p.replica == nil {
				kind = "offline " + kind
			}
			if at.byPartition[p.Partition] != p {
				t.Errorf("%v is not found", p.Partition)
			}
			address := strings.Replace(p.Address, id(c, p.Subject), "ID", 1)
			got = append(got, fmt.Sprintf("%s-%d %s%s", p.Subject, p.Index, kind, address))
		}
		if !slices.Equal(got, want) || replaced != rebuilt {
			t.Errorf("%q, rebuilt %v; want %q, %v", got, replaced, want, rebuilt)
		}
	}
	f(false)
	c.createTopic("kafkas", 2)
	c.addProducers("letters", "A", "B")
	f(false, "letters-0 from A", "letters-1 from B")
	c.createTopic("a", 2, "dafka.publish", "true")
	c.addProducers("letters", "C")
	f(false, "a-0 as "+rfc46.PublishedAddress(topicID(c, "a"), 0), "a-1 as "+rfc46.PublishedAddress(topicID(c, "a"), 1), "letters-0 from A", "letters-1 from B", "letters-2 from C")
	c.alter("a", "dafka.publish", "false")
	f(true, "letters-0 from A", "letters-1 from B", "letters-2 from C")
	c.delete("letters")
	c.addProducers("letters", "B")
	f(true, "letters-0 from B")
	f(false, "letters-0 from B")
	c.missing[model.Partition{Topic: "letters"}] = true
	f(true, "letters-0 offline from B")
	f(false, "letters-0 offline from B")
	clear(c.missing)
	f(true, "letters-0 from B")
}

func topicID(c *testCluster, name string) model.TopicID { return c.image().Topic(name).ID }

func id(c *testCluster, name string) string { return topicID(c, name).String() }

// Partitions are published under distinct addresses in the format of C producers.
func TestPartitionsGetDistinctAddresses(t *testing.T) {
	id := model.TopicID{0: 0xab, 12: 0xff, 15: 1}
	for index, want := range map[int32]string{
		0: "AB0000000000000000000000FF000001", 1: "AB0000000000000000000000FF000000", 257: "AB0000000000000000000000FF000100",
	} {
		if got := rfc46.PublishedAddress(id, index); got != want || rfc46.CheckName(got) != nil {
			t.Errorf("%d: %s, want %s", index, got, want)
		}
	}
}

// A new producer gets a partition before its messages are handled, or is rejected for a while without affecting
// others. The set of rejected producers is bounded.
func TestNewProducerGetsPartitionOrIsRejected(t *testing.T) {
	c := newCluster(t)
	b := c.bridge()
	c.createTopic("kafkas", 1)
	b.Publish(nil, c.image())
	hear := func(topic, address string) bool {
		return b.writer.machine.Handle(now, &rfc46.Message{Kind: rfc46.Head, Subject: []byte(topic), Address: []byte(address)}, nil, "")
	}
	batch := &zmtp.Batch{}
	for i, p := range []string{"A", "A", "C,", "B", "A"} {
		for _, topic := range []string{"letters", "kafkas"} {
			m := rfc46.Message{Kind: rfc46.Head, Topic: []byte(topic), Subject: []byte(topic), Address: []byte(p), Sequence: uint64(i)}
			batch.Messages = append(batch.Messages, zmtp.Message{rfc46.Append(nil, &m)})
		}
	}
	newProducers := b.writer.newProducersLocked(batch)
	if len(newProducers) != 6 || hear("letters", "A") {
		t.Errorf("new producers: %v", newProducers)
	}
	b.admission.admit(t.Context(), newProducers)
	for _, p := range newProducers {
		if want := p.Subject == "letters" && p.Address != "C,"; hear(p.Subject, p.Address) != want {
			t.Errorf("%v is admitted: %v", p, !want)
		}
	}
	if newProducers := b.writer.newProducersLocked(batch); len(newProducers) != 0 {
		t.Errorf("a rejected producer is proposed again: %v", newProducers)
	}
	for i := range 2 * maxRejected {
		b.admission.reject(rfc46.Partition{Subject: "many", Address: fmt.Sprint(i)}, errMayNotWrite)
	}
	if n := len(b.admission.mu.rejected); n > maxRejected {
		t.Errorf("%d rejected", n)
	}
}

// A wait for admission ends when the bridge stops.
func TestAdmissionWaitEndsOnStop(t *testing.T) {
	b := newCluster(t).bridge()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	b.admission.run(ctx)
	b.admission.wait([]rfc46.Partition{{Subject: "letters", Address: "A"}})
}

func FuzzAssignmentRequest(f *testing.F) {
	f.Add([]byte(`{"Topics":[{"Name":"a","Producers":["A","B,"],"Ends":{"7":1}},{"Name":"a","Producers":["C"]},{"Name":"b"}],"MaxPartitions":9}`))
	f.Fuzz(func(t *testing.T, body []byte) { _, _ = newCluster(t).bridge().opts.ToController(t.Context(), body) })
}
