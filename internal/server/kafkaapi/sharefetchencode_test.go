package kafkaapi

import (
	"bytes"
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

func TestShareFetchEncoderMatchesGeneratedCode(t *testing.T) {
	r := &wire.ShareFetchResponse{ThrottleTimeMs: 1, ErrorCode: 2, ErrorMessage: new("a"), AcquisitionLockTimeoutMs: 3}
	r.NodeEndpoints = []wire.ShareFetchResponseNodeEndpoint{{NodeID: 4, Host: "b", Port: 5, Rack: new("c")}, {}}
	for i, size := range []int{0, 100, maxInlineRecords + 1, 1 << 20} {
		topic := wire.Extend(&r.Responses)
		topic.TopicID[0] = byte(i)
		topic.Partitions = []wire.ShareFetchResponsePartitionData{{Records: []byte{}}, {
			PartitionIndex: 6, ErrorCode: 7, ErrorMessage: new("d"), AcknowledgeErrorCode: 8, AcknowledgeErrorMessage: new("e"),
			CurrentLeader: wire.ShareFetchResponseLeaderIDAndEpoch{LeaderID: 9, LeaderEpoch: 10}, Records: bytes.Repeat([]byte{byte(i)}, size),
			AcquiredRecords: []wire.ShareFetchResponseAcquiredRecords{{FirstOffset: 11, LastOffset: 12, DeliveryCount: 13}},
		}}
	}
	api, _ := wire.LookupAPI(wire.ShareFetchKey)
	for version := api.MinVersion; version <= api.MaxVersion; version++ {
		want, err := wire.AppendResponse(nil, version, 14, r)
		if err != nil {
			t.Fatal(err)
		}
		var positions []int
		var views [][]byte
		got, _ := appendShareFetchResponse(nil, wire.RequestHeader{Version: version, CorrelationID: 14}, r, func(at int, records []byte) {
			positions, views = append(positions, at), append(views, records)
		})
		for i, at := range slices.Backward(positions) {
			got = slices.Insert(got, at, views[i]...)
		}
		if !bytes.Equal(got, want) || len(views) != 2 {
			t.Errorf("version %d: %d bytes with %d views differ from the %d generated ones", version, len(got), len(views), len(want))
		}
	}
}
