//go:build integration

package goclient

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
	"github.com/barnabas-log/barnabas/wire"
)

// redpanda holds the API version ranges of Redpanda 24.3.
var redpanda = map[wire.Key][2]int16{
	wire.ApiVersionsKey: {0, 3}, wire.MetadataKey: {0, 8}, wire.SaslHandshakeKey: {0, 1}, wire.SaslAuthenticateKey: {0, 2},
	wire.ProduceKey: {0, 7}, wire.FetchKey: {4, 11}, wire.ListOffsetsKey: {0, 4}, wire.OffsetForLeaderEpochKey: {0, 4},

	wire.FindCoordinatorKey: {0, 3}, wire.JoinGroupKey: {0, 6}, wire.SyncGroupKey: {0, 4}, wire.HeartbeatKey: {0, 4}, wire.LeaveGroupKey: {0, 4},
	wire.OffsetCommitKey: {1, 8}, wire.OffsetFetchKey: {1, 7}, wire.OffsetDeleteKey: {0, 0},
	wire.ListGroupsKey: {0, 4}, wire.DescribeGroupsKey: {0, 5}, wire.DeleteGroupsKey: {0, 2},

	wire.InitProducerIDKey: {0, 3}, wire.AddPartitionsToTxnKey: {0, 3}, wire.AddOffsetsToTxnKey: {0, 1}, wire.TxnOffsetCommitKey: {0, 3}, wire.EndTxnKey: {0, 3},
	wire.ListTransactionsKey: {0, 0}, wire.DescribeTransactionsKey: {0, 0}, wire.DescribeProducersKey: {0, 0},

	wire.CreateTopicsKey: {0, 6}, wire.CreatePartitionsKey: {0, 3}, wire.DeleteTopicsKey: {0, 5}, wire.DeleteRecordsKey: {0, 2},
	wire.DescribeConfigsKey: {0, 4}, wire.AlterConfigsKey: {0, 2}, wire.IncrementalAlterConfigsKey: {0, 1},
	wire.DescribeAclsKey: {0, 2}, wire.CreateAclsKey: {0, 2}, wire.DeleteAclsKey: {0, 2},
	wire.DescribeClientQuotasKey: {0, 1}, wire.AlterClientQuotasKey: {0, 1},
	wire.DescribeLogDirsKey: {0, 2}, wire.ListPartitionReassignmentsKey: {0, 0}, wire.AlterPartitionReassignmentsKey: {0, 0},
}

// likeRedpanda runs Barnabas behind a proxy that accepts only Redpanda's versions and imitates three of its
// behaviors: it reports no features, lists all APIs when it rejects an ApiVersions version, and returns aborted
// transactions out of order.
func likeRedpanda(t *testing.T) *testCluster {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var all sync.WaitGroup
	t.Cleanup(func() {
		l.Close()
		all.Wait()
	})
	behind := node.FreeAddr(t)
	n := node.Start(t, quick("listeners=PLAINTEXT://"+behind, "advertised.listeners=PLAINTEXT://"+l.Addr().String())...)
	all.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			all.Go(func() { proxyAsRedpanda(t, client, behind) })
		}
	})
	return newTestCluster(t, l.Addr().String(), n)
}

func proxyAsRedpanda(t *testing.T, client net.Conn, to string) {
	defer client.Close()
	defer context.AfterFunc(t.Context(), func() { client.Close() })()
	broker, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	defer broker.Close()
	for {
		frame, err := readFrame(client)
		if err == nil {
			frame, err = respondAsRedpanda(t, frame, broker)
		}
		if err == nil {
			_, err = client.Write(frame)
		}
		if err != nil {
			return
		}
	}
}

func respondAsRedpanda(t *testing.T, frame []byte, broker net.Conn) ([]byte, error) {
	h, err := wire.ReadRequestHeader(wire.NewReader(frame[wire.FrameSizeBytes:]))
	if err != nil {
		return nil, err
	}
	if h.ClientID == nil {
		t.Errorf("%s has a null client id, which not all brokers take", h.Key)
	}
	if h.Key == wire.ApiVersionsKey {
		return versionsOfRedpanda(h)
	}
	if v, ok := redpanda[h.Key]; !ok || h.Version < v[0] || h.Version > v[1] {
		t.Errorf("Redpanda does not take version %d of %s", h.Version, h.Key)
	}
	if _, err := broker.Write(frame); err != nil {
		return nil, err
	}
	if frame, err = readFrame(broker); err != nil || h.Key != wire.FetchKey {
		return frame, err
	}
	r, resp := wire.NewReader(frame[wire.FrameSizeBytes:]), wire.NewFetchResponse()
	if _, err := wire.ReadResponseHeader(r, h.Key, h.Version); err != nil {
		return nil, err
	}
	if err := wire.ReadExactly(r, resp, h.Version); err != nil {
		return nil, err
	}
	for _, topic := range resp.Responses {
		for _, p := range topic.Partitions {
			slices.Reverse(p.AbortedTransactions)
		}
	}
	return wire.AppendResponse(nil, h.Version, h.CorrelationID, resp)
}

func versionsOfRedpanda(h wire.RequestHeader) ([]byte, error) {
	r := wire.NewApiVersionsResponse()
	for key, v := range redpanda {
		r.ApiKeys = append(r.ApiKeys, wire.ApiVersionsResponseApiVersion{ApiKey: int16(key), MinVersion: v[0], MaxVersion: v[1]})
	}
	if h.Version > redpanda[h.Key][1] {
		h.Version, r.ErrorCode = 0, int16(wire.UnsupportedVersion)
	}
	return wire.AppendResponse(nil, h.Version, h.CorrelationID, r)
}

func readFrame(from io.Reader) ([]byte, error) {
	frame := make([]byte, wire.FrameSizeBytes)
	if _, err := io.ReadFull(from, frame); err != nil {
		return nil, err
	}
	frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame))...)
	_, err := io.ReadFull(from, frame[wire.FrameSizeBytes:])
	return frame, err
}
