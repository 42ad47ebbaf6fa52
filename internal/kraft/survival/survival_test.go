package survival

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/model"
)

// nodes parses one word per node, such as "a*": its rack or "-", "*" for a voter, "!" if it is down, and "^" for a
// dedicated controller. The ids start at 1.
func nodes(text string) (all []planner.Node) {
	for i, word := range strings.Fields(text) {
		all = append(all, planner.Node{
			ID: model.NodeID(i + 1), Rack: strings.Trim(word, "-*!^"),
			Voter: strings.Contains(word, "*"), Down: strings.Contains(word, "!"), ControllerOnly: strings.Contains(word, "^"),
		})
	}
	return all
}

// addPartitions parses one word per partition, such as "orders:123/12": its topic, its replicas and, if it is smaller,
// its ISR. min.insync.replicas is 2.
func addPartitions(a *Analysis, text string) {
	ids := func(digits string) (all []model.NodeID) {
		for _, d := range digits {
			all = append(all, model.NodeID(d-'0'))
		}
		return all
	}
	for word := range strings.FieldsSeq(text) {
		topic, rest, _ := strings.Cut(word, ":")
		replicas, isr, shrunk := strings.Cut(rest, "/")
		if !shrunk {
			isr = replicas
		}
		a.Add(&planner.Partition{Partition: model.Partition{Topic: topic}, Replicas: ids(replicas), ISR: ids(isr), Leader: ids(isr)[0]}, 2)
	}
}

func TestReport(t *testing.T) {
	f := func(cluster, partitions, want string) {
		t.Helper()
		a := New(nodes(cluster))
		addPartitions(a, partitions)
		if r := a.Report(); r.String() != want || r.Survives() == strings.Contains(want, "would") {
			t.Errorf("%s; %s:\n got %s\nwant %s", cluster, partitions, r, want)
		}
	}
	f("-* -* -*", "t:123", "Survives the loss of any one node.")
	f("a* a* a*", "t:123", "Survives the loss of any one node.")
	f("a* a* -*", "t:123", "Survives the loss of any one node.")
	f("a* a* a b* b* b c* c c", "t:147 t:258", "Survives the loss of any one rack.")
	f("a* a* a* b* b* b c c c", "t:147 t:528", "Survives the loss of any one node, but not of rack a: "+
		"the metadata quorum would lose its majority, 1 partition would be offline, and 1 partition would not accept acks=all (t).")
	f("a* a b* c*", "t:134 __consumer_offsets:123", "Survives the loss of any one node, but not of rack a: 1 partition would not accept acks=all (group coordinators).")
	f("-* -* -*", "t:1 u:1 v:1 w:1 x:123", "Does not survive the loss of node 1: 4 partitions would be offline (t, u, v, more topics).")
	f("-* -* -* -", "t:123/12 u:2", "Does not survive the loss of any one of the nodes 1, 2. Without node 2, 1 partition would be offline, and 1 partition would not accept acks=all (t, u).")
	f("-* -* -*! -", "", "Does not survive the loss of any one of the nodes 1, 2. Without node 1, the metadata quorum would lose its majority.")
	f("-*^ -*^ -*^ a b c", "t:456", "Survives the loss of any one node, and of the brokers in any one rack. The racks of the controllers are unknown.")
}

func TestWithout(t *testing.T) {
	f := func(cluster, partitions string, want string, stopping ...model.NodeID) {
		t.Helper()
		a, loss := Without(nodes(cluster), stopping)
		if addPartitions(a, partitions); loss.String() != want {
			t.Errorf("%s; %s; without %v: %s", cluster, partitions, stopping, loss)
		}
	}
	const harmless = "everything would stay available"
	f("-* -* -* -", "t:123", harmless, 1, 4)
	f("-* -* -* -", "t:124", "1 partition would not accept acks=all (t)", 1, 4)
	f("-* -* -*!", "t:123/12 u:3", harmless, 3)                               // It is down already.
	f("-* -* -*", "t:123/12", harmless, 3)                                    // It is not in sync anyway.
	f("-* -* -*", "t:123/1", "1 partition would not accept acks=all (t)", 3)  // The partition is waiting for it.
	f("-* -* -* -!", "t:124", "1 partition would not accept acks=all (t)", 1) // The ISR is about to shrink.
}
