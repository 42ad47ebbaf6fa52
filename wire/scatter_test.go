package wire_test

import (
	"bytes"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

// Inserting the records at the cuts gives the same frame as AppendRequest.
func TestScatteredProduceEqualsWholeFrame(t *testing.T) {
	id := "castle"
	req := &wire.ProduceRequest{Acks: -1, TimeoutMs: 5, TransactionalID: &id, TopicData: []wire.ProduceRequestTopicProduceData{
		{Name: "letters", TopicID: wire.UUID{1}, PartitionData: []wire.ProduceRequestPartitionProduceData{
			{Index: 1, Records: bytes.Repeat([]byte{1}, 300)}, {Index: 2}, {Index: 3, Records: []byte{}},
		}},
		{Name: "parcels", TopicID: wire.UUID{2}, PartitionData: []wire.ProduceRequestPartitionProduceData{{Index: 0, Records: []byte{7, 8, 9}}}},
	}}
	for _, r := range []*wire.ProduceRequest{req, {}} {
		for version := int16(3); version <= 13; version++ {
			h := wire.RequestHeader{Version: version, ClientID: &id}
			want, err := wire.AppendRequest([]byte("before"), h, r)
			if err != nil {
				t.Fatal(err)
			}
			got, cuts, err := wire.AppendProduce([]byte("before"), h, r)
			if err != nil {
				t.Fatal(err)
			}
			whole, from := []byte("before"), len("before")
			i := 0
			for _, topic := range r.TopicData {
				for _, p := range topic.PartitionData {
					to := len("before") + cuts[i]
					whole = append(append(whole, got[from:to]...), p.Records...)
					from = to
					i++
				}
			}
			if whole = append(whole, got[from:]...); !bytes.Equal(whole, want) {
				t.Errorf("version %d:\n%x\nwant\n%x", version, whole, want)
			}
		}
	}
	if _, _, err := wire.AppendProduce(nil, wire.RequestHeader{Version: 14}, req); err == nil {
		t.Error("version 14 was written")
	}
}
