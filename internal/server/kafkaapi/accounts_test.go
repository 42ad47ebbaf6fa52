package kafkaapi

import (
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/barnabas-log/barnabas/internal/quota/accounts"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

func TestRequestsAreCountedByClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "durability=os")
		n.topic("busy", 1)
		n.topic("idle", 1)
		c, one := n.dial(), batch(t, record.BuilderOptions{}, "v")
		c.id = "writer"
		roundTrip[*wire.ApiVersionsResponse](c, &wire.ApiVersionsRequest{ClientSoftwareName: "library", ClientSoftwareVersion: "1.2"}, 3)
		roundTrip[*wire.MetadataResponse](c, wire.NewMetadataRequest(), 12)
		roundTrip[*wire.ProduceResponse](c, produce("busy", 0, 1, one), 9)
		roundTrip[*wire.ProduceResponse](c, produce("missing", 0, 1, one), 9)
		c = n.dial()
		c.id = "reader"
		roundTrip[*wire.FetchResponse](c, fetch("idle", 0), 12)
		roundTrip[*wire.FetchResponse](c, fetch("busy", 0), 12)
		synctest.Wait()

		size := int64(len(one))
		want := []accounts.Client{{
			User: anonymous, ClientID: "reader", Application: "reader", Connections: 1,
			Long:   accounts.Counts{Requests: 2, Connects: 1, Fetches: 2, EmptyFetches: 1},
			Topics: []accounts.Topic{{Name: "busy", Fetches: true, FetchedBytes: size}, {Name: "idle", Fetches: true}},
		}, {
			User: anonymous, ClientID: "writer", Application: "writer", Connections: 1, Library: "library", Version: "1.2",
			Long:   accounts.Counts{Requests: 4, Connects: 1, Errors: 1, Produces: 2, MetadataRequests: 1},
			Topics: []accounts.Topic{{Name: "busy", Produces: true, ProducedBytes: size}},
		}}
		got := n.api.responder.clientReport(accounts.Query{}).Clients
		ignored := cmp.Options{cmpopts.IgnoreFields(accounts.Client{}, "Recent"), cmpopts.IgnoreFields(accounts.Counts{}, "BytesIn", "BytesOut")}
		if diff := cmp.Diff(want, got, ignored); diff != "" {
			t.Fatal(diff)
		}
		if reader, writer := got[0].Long, got[1].Long; reader.BytesOut <= size || writer.BytesIn <= 2*size {
			t.Errorf("the reader has got %d bytes, and the writer has sent %d", reader.BytesOut, writer.BytesIn)
		}
	})
}

// Only a peer that may act as a node gets a node's priority. It has no account then.
func TestReplicaIDAloneGivesNoPriority(t *testing.T) {
	f := func(isPeer bool) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			l := newLeaderFixture(t, 1)
			if !isPeer {
				l.api.peers.cluster = nil
			}
			l.fetch.MaxWaitMs = 0
			roundTrip[*wire.FetchResponse](l.client, l.fetch, 17)
			synctest.Wait()
			if clients := l.api.responder.clientReport(accounts.Query{}).Clients; (len(clients) == 0) != isPeer {
				t.Errorf("peer %v: the clients are %+v", isPeer, clients)
			}
		})
	}
	f(true)
	f(false)
}

func TestRepeatedCommitsAndUnknownTopicsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		c := n.dial()
		for _, offset := range []int64{1, 2, 2, 2, 3} {
			q := wire.NewOffsetCommitRequest()
			wire.Extend(&wire.Extend(&q.Topics).Partitions).CommittedOffset = offset
			roundTrip[*wire.OffsetCommitResponse](c, q, 8)
		}
		f := func(isVisible bool, want string) {
			t.Helper()
			roundTrip[*wire.MetadataResponse](c, &wire.MetadataRequest{Topics: []wire.MetadataRequestTopic{{Name: new("odrers")}}}, 12)
			synctest.Wait()
			got := n.api.responder.clientReport(accounts.Query{IsTopicVisible: func(string) bool { return isVisible }}).Clients[0]
			if got.UnknownTopic != want || got.Long.RepeatedCommits != 2 {
				t.Errorf("got %+v, want topic %q", got, want)
			}
		}
		f(true, "odrers")
		f(false, "")
		n.topic("odrers", 1)
		f(true, "")
	})
}
