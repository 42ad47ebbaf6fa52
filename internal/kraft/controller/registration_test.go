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
func broker(id byte) *wire.BrokerRegistrationRequest {
	q := wire.NewBrokerRegistrationRequest()
	q.BrokerID, q.ClusterID, q.IncarnationID, q.LogDirs = int32(id), clusterID, model.UUID{id}, []model.UUID{{id}}
	for _, f := range Features() {
		q.Features = append(q.Features, wire.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	return q
}

func nobody(model.NodeID) bool    { return false }
func everybody(model.NodeID) bool { return true }

func (c *cluster) register(q *wire.BrokerRegistrationRequest, heard func(model.NodeID) bool) *wire.BrokerRegistrationResponse {
	c.t.Helper()
	records, answer := c.rules.BrokerRegistration(c.track.Image(), clusterID, q, heard)
	c.apply(records)
	return answer
}

func TestBrokerRegistration(t *testing.T) {
	f := func(what string, want wire.ErrorCode, change func(*wire.BrokerRegistrationRequest)) {
		t.Helper()
		c := newCluster(t)
		c.register(broker(1), nobody)
		c.register(broker(2), nobody)
		q := broker(2)
		q.IncarnationID = model.UUID{22}
		change(q)
		end := c.track.Image().End()
		answer := c.register(q, everybody)
		if wire.ErrorCode(answer.ErrorCode) != want {
			t.Errorf("%s: %v, want %v", what, wire.ErrorCode(answer.ErrorCode), want)
		}
		if b := c.track.Image().Broker(2); want == wire.None && (answer.BrokerEpoch != int64(end) || b.Epoch != answer.BrokerEpoch || !b.Fenced) {
			t.Errorf("%s: epoch %d at %d; %+v", what, answer.BrokerEpoch, end, b)
		}
		if want != wire.None && c.track.Image().End() != end {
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
func TestBrokerAmends(t *testing.T) {
	c := newCluster(t)
	epoch := c.register(broker(1), nobody).BrokerEpoch
	c.apply([]metadata.Record{{Message: &wire.UnfenceBrokerRecord{ID: 1, Epoch: epoch}}})
	q := broker(1)
	q.Listeners = []wire.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "b", Port: 9}}
	if got := c.register(q, everybody).BrokerEpoch; got != epoch {
		t.Errorf("epoch %d, was %d", got, epoch)
	}
	b := c.track.Image().Broker(1)
	if b.Fenced || !cmp.Equal(b.Endpoints, []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "b", Port: 9}}) {
		t.Errorf("%+v", b)
	}
}
