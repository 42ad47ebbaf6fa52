package bootstrap_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/model"
)

// A node that cannot bootstrap a cluster says why, and what to do.
func TestWaitingNodeExplainsWhy(t *testing.T) {
	status := func(n int) bootstrap.Status {
		return bootstrap.Status{Incarnation: fmt.Sprint(n), Address: fmt.Sprintf("10.0.0.%d:9092", n), Node: model.NoNode, Size: 3}
	}
	f := func(want string, others ...bootstrap.Status) {
		t.Helper()
		m := bootstrap.New(status(1))
		for i, o := range others {
			m.HandleResponse(m.NextRequest(), fmt.Sprintf("10.0.0.%d:9092", i+2), o)
		}
		m.HandleFailure("10.0.0.9:9092", errLost)
		out, err := m.Next(rand.Reader)
		if got := fmt.Sprint(out.WaitingFor, out.Join, err); !strings.Contains(got, want) {
			t.Errorf("%s, want %s", got, want)
		}
	}
	as := func(n int, change func(*bootstrap.Status)) bootstrap.Status {
		s := status(n)
		change(&s)
		return s
	}
	f("1 of 3 nodes are present: 10.0.0.1:9092; waiting for 10.0.0.9:9092: no response")
	f("4 nodes are trying to bootstrap a cluster of 3: 10.0.0.1:9092, 10.0.0.2:9092, 10.0.0.3:9092, 10.0.0.4:9092; stop 1 of them", status(2), status(3), status(4))
	f("expects to bootstrap a cluster of 5 nodes, but this node expects 3", as(2, func(s *bootstrap.Status) { s.Size = 5 }))
	seven := func(s *bootstrap.Status) { s.Node = 7 }
	f("10.0.0.2:9092 and 10.0.0.3:9092 both have node.id 7", as(2, seven), as(3, seven))
	f("the node at 10.0.0.2:9092 advertises 10.0.0.1:9092, as this node does", as(2, func(s *bootstrap.Status) { s.Address = "10.0.0.1:9092" }))
	f("has agreed to bootstrap cluster x with a:1, b:1, c:1", as(2, func(s *bootstrap.Status) {
		s.Promise = &bootstrap.Promise{Cluster: "x", Members: []bootstrap.Member{{Address: "a:1"}, {Address: "b:1"}, {Address: "c:1"}}}
	}))
	f("10.0.0.2:9092 is formatted for cluster x, and 10.0.0.3:9092 for cluster y",
		as(2, func(s *bootstrap.Status) { s.Formatted = "x" }), as(3, func(s *bootstrap.Status) { s.Formatted = "y" }))
	f("waiting for 10.0.0.2:9092: it is waiting to join", as(2, func(s *bootstrap.Status) { s.Cluster, s.Joining = "x", true }))
	f("10.0.0.2:9092", as(2, func(s *bootstrap.Status) { s.Cluster = "x" }))
}

// Three nodes form a cluster only if the other seeds could not form a second one.
func TestMembersMustBeAMajorityOfTheSeeds(t *testing.T) {
	hosts := func(format string, count int) (all []string) {
		for i := range count {
			all = append(all, fmt.Sprintf(format, i+1))
		}
		return all
	}
	f := func(seeds map[string][]string, first int, want string) {
		t.Helper()
		status := func(n int) bootstrap.Status {
			return bootstrap.Status{Incarnation: fmt.Sprint(n), Address: fmt.Sprintf("10.0.0.%d:1", n), Node: model.NoNode, Size: 3}
		}
		m := bootstrap.New(status(first))
		m.SetSeeds(seeds)
		self := status(first)
		self.ToSeed = m.IsSeed(self.Address)
		m.HandleRequest(self)
		for n := first; n < first+3; n++ {
			m.HandleResponse(m.NextRequest(), status(n).Address, status(n))
		}
		if out, err := m.Next(rand.Reader); err != nil || (out.Promise != nil) != (want == "") || !strings.Contains(fmt.Sprint(out.WaitingFor), want) {
			t.Errorf("%v from %d: %+v, %v", seeds, first, out, err)
		}
	}
	const ipv4 = "10.0.0.%d:1"
	f(literalSeeds(hosts(ipv4, 5)...), 3, "")
	f(literalSeeds(hosts(ipv4, 12)...), 1, "")
	f(literalSeeds(hosts(ipv4, 12)...), 4, "only 10.0.0.1:1, 10.0.0.2:1, 10.0.0.3:1 bootstrap one")
	f(literalSeeds(hosts(ipv4, 1)...), 1, "")
	f(literalSeeds(hosts(ipv4, 1)...), 2, "only 0 of the 1 nodes")
	f(map[string][]string{"all:1": append(hosts(ipv4, 5), hosts("[fd00::%d]:1", 5)...)}, 1, "")
	f(map[string][]string{"all:1": hosts(ipv4, 6)}, 1, "only 3 of the 6 nodes")
	f(nil, 1, "")
}

// A status request survives encoding, and a malformed one is rejected.
func TestStatusRequestSurvivesEncoding(t *testing.T) {
	me := bootstrap.Status{Incarnation: "a", Address: "10.0.0.1:9092", Promise: &bootstrap.Promise{Cluster: "x", Self: 2}}
	q, err := bootstrap.EncodeStatus(me)
	if err != nil {
		t.Fatalf("%s: %v", q, err)
	}
	if s, err := bootstrap.DecodeStatus(q); err != nil || s.Promise.Self != 2 || s.Address != me.Address {
		t.Errorf("%+v, %v", s, err)
	}
	for _, bad := range []string{"", "{}", "founding", `{"life":1}`} {
		if _, err := bootstrap.DecodeStatus([]byte(bad)); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

// Formatted disks share their cluster ID, so a running node with that ID may belong to a different bootstrap attempt.
// A node completes its own attempt only if the running node has one of that attempt's directory IDs, and otherwise
// joins.
func TestFormattedNodeJoinsClusterFromAnotherBootstrapAttempt(t *testing.T) {
	promise := &bootstrap.Promise{Cluster: "x", Formatted: true, Members: []bootstrap.Member{
		{Address: "a:1", Directory: "disk-a"}, {Address: "b:1", Directory: "disk-b"}, {Address: "c:1", Directory: "disk-c"},
	}}
	for directory, want := range map[string]bootstrap.Outcome{"disk-b": {Bootstrap: true}, "another-disk": {Join: "b:1"}} {
		m := bootstrap.New(bootstrap.Status{Incarnation: "1", Address: "a:1", Size: 3, Formatted: "x", Promise: promise})
		m.HandleResponse(m.NextRequest(), "b:1", bootstrap.Status{Incarnation: directory, Address: "b:1", Cluster: "x"})
		if got, err := m.Next(rand.Reader); got != want || err != nil {
			t.Errorf("%s: %+v, %v", directory, got, err)
		}
	}
}
