package kafkaapi

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

func TestMetadataListsAFencedBrokerOnlyIfThereIsNoOther(t *testing.T) {
	n := newNode(t, "durability=os")
	c := n.dial()
	wantListedAfter := func(change wire.MetadataRecord, id int32) {
		t.Helper()
		n.change(func(*metadata.Image) ([]metadata.Record, error) { return []metadata.Record{{Message: change}}, nil })
		if r := roundTrip[*wire.MetadataResponse](c, wire.NewMetadataRequest(), 12); len(r.Brokers) != 1 || r.Brokers[0].NodeID != id {
			t.Errorf("after %+v: brokers %+v, want only %d", change, r.Brokers, id)
		}
	}
	wantListedAfter(&wire.FenceBrokerRecord{ID: 1}, 1)
	wantListedAfter(&wire.RegisterBrokerRecord{BrokerID: 2, EndPoints: []wire.RegisterBrokerRecordBrokerEndpoint{{Name: "PLAINTEXT", Host: "there", Port: 9092}}}, 2)
	wantListedAfter(&wire.FenceBrokerRecord{ID: 2}, 1)
}

// A topic that is requested twice, by name or by ID, is returned once.
func TestMetadataMergesDuplicates(t *testing.T) {
	n := newNode(t, "durability=os")
	id := n.topic("t", 1).ID
	c := n.dial()
	f := func(q ...wire.MetadataRequestTopic) {
		t.Helper()
		req := wire.NewMetadataRequest()
		req.Topics = q
		if r := roundTrip[*wire.MetadataResponse](c, req, 12); len(r.Topics) != 1 || r.Topics[0].ErrorCode != 0 || *r.Topics[0].Name != "t" {
			t.Errorf("%+v", r.Topics)
		}
	}
	f(wire.MetadataRequestTopic{Name: new("t")}, wire.MetadataRequestTopic{Name: new("t")})
	f(wire.MetadataRequestTopic{TopicID: id}, wire.MetadataRequestTopic{TopicID: id})
	f(wire.MetadataRequestTopic{TopicID: id}, wire.MetadataRequestTopic{Name: new("other")})
}
