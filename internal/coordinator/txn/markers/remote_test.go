package markers

import (
	"context"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Kafka merges the results of each producer, and returns them in any order.
func TestRemoteResultsAreMatchedByProducerAndPartition(t *testing.T) {
	response := new(wire.WriteTxnMarkersResponse)
	respond := func(producer int64, codes ...wire.ErrorCode) {
		m := wire.Extend(&response.Markers)
		topic := wire.Extend(&m.Topics)
		m.ProducerID, topic.Name = producer, "orders"
		for i, code := range codes {
			p := wire.Extend(&topic.Partitions)
			p.PartitionIndex, p.ErrorCode = int32(i), int16(code)
		}
	}
	respond(2, wire.None)
	respond(1, wire.NotLeaderOrFollower, wire.None)

	var drain func()
	send := func(context.Context, model.NodeID, wire.Request) (wire.Response, error) { return response, nil }
	w := NewRemoteWriter(t.Context(), send, func(f func()) { drain = f })
	var got []error
	write := func(producer model.ProducerID, index int32) {
		w.Write(1, model.Partition{Topic: "orders", Index: index}, partition.Marker{ProducerID: producer}, func(err error) { got = append(got, err) })
	}
	write(1, 0)
	write(1, 1)
	write(2, 0)
	write(3, 0)
	drain()
	if want := []error{wire.NotLeaderOrFollower, nil, nil, wire.UnknownServerError}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
