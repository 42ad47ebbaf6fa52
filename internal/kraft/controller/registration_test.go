package controller

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const clusterID = "here"

// registrationRequest returns a broker's registration, with directory and incarnation ids derived from its id.
func registrationRequest(id byte) *wire.BrokerRegistrationRequest {
	q := wire.NewBrokerRegistrationRequest()
	q.BrokerID, q.ClusterID, q.IncarnationID, q.LogDirs = int32(id), clusterID, model.UUID{id}, []model.UUID{{id}}
	for _, f := range Features() {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	return q
}

func noSession(model.NodeID) bool       { return false }
func allHaveSessions(model.NodeID) bool { return true }

func (c *testCluster) register(q *wire.BrokerRegistrationRequest, hasSession func(model.NodeID) bool) *wire.BrokerRegistrationResponse {
	c.t.Helper()
	records, resp := c.rules.BrokerRegistration(c.tracker.Image(), clusterID, q, hasSession)
	c.apply(records)
	return resp
}

func TestBrokerRegistrationIsValidated(t *testing.T) {
	f := func(what string, want wire.ErrorCode, change func(*wire.BrokerRegistrationRequest)) {
		t.Helper()
		c := newCluster(t)
		c.register(registrationRequest(1), noSession)
		c.register(registrationRequest(2), noSession)
		q := registrationRequest(2)
		q.IncarnationID = model.UUID{22}
		change(q)
		end := c.tracker.Image().End()
		resp := c.register(q, allHaveSessions)
		if wire.ErrorCode(resp.ErrorCode) != want {
			t.Errorf("%s: %v, want %v", what, wire.ErrorCode(resp.ErrorCode), want)
		}
		if b := c.tracker.Image().Broker(2); want == wire.None && (resp.BrokerEpoch != int64(end) || b.Epoch != resp.BrokerEpoch || !b.Fenced) {
			t.Errorf("%s: epoch %d at %d; %+v", what, resp.BrokerEpoch, end, b)
		}
		if want != wire.None && c.tracker.Image().End() != end {
			t.Errorf("%s: the registration was rejected but written", what)
		}
	}
	f("restarted", wire.None, func(*wire.BrokerRegistrationRequest) {})
	f("another broker with this id", wire.DuplicateBrokerRegistration, func(q *wire.BrokerRegistrationRequest) { q.LogDirs = []model.UUID{{9}} })
	f("another cluster", wire.InconsistentClusterID, func(q *wire.BrokerRegistrationRequest) { q.ClusterID = "there" })
	f("no directory", wire.InvalidRegistration, func(q *wire.BrokerRegistrationRequest) { q.LogDirs = nil })
	f("one directory twice", wire.InvalidRegistration, func(q *wire.BrokerRegistrationRequest) { q.LogDirs = []model.UUID{{2}, {2}} })
	f("a reserved directory", wire.InvalidRegistration, func(q *wire.BrokerRegistrationRequest) { q.LogDirs = []model.UUID{{15: 1}} })
	f("a copied directory", wire.InvalidRegistration, func(q *wire.BrokerRegistrationRequest) { q.LogDirs = []model.UUID{{2}, {1}} })
	f("too old", wire.UnsupportedVersion, func(q *wire.BrokerRegistrationRequest) { q.Features[0].MaxSupportedVersion-- })
	f("older still", wire.UnsupportedVersion, func(q *wire.BrokerRegistrationRequest) { q.Features = nil })
}

// An incarnation may register again with new endpoints, and keeps its epoch and state.
func TestReregistrationKeepsEpoch(t *testing.T) {
	c := newCluster(t)
	epoch := c.register(registrationRequest(1), noSession).BrokerEpoch
	c.apply([]metadata.Record{{Message: &wire.UnfenceBrokerRecord{ID: 1, Epoch: epoch}}})
	q := registrationRequest(1)
	q.Listeners = []wire.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "b", Port: 9}}
	if got := c.register(q, allHaveSessions).BrokerEpoch; got != epoch {
		t.Errorf("epoch %d, was %d", got, epoch)
	}
	b := c.tracker.Image().Broker(1)
	if b.Fenced || !cmp.Equal(b.Endpoints, []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "b", Port: 9}}) {
		t.Errorf("%+v", b)
	}
}
