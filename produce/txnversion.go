package produce

import (
	"context"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// txnVersion is how a producer and its coordinator keep transactions (KIP-890). Brokers tell
// the two apart by the versions of the requests.
type txnVersion int8

const (
	// In txnV1 the producer names the partitions of a transaction, and keeps its epoch from one to
	// the next: what comes late for one of them counts for the next.
	txnV1 txnVersion = iota
	// In txnV2 brokers name them, and each transaction has an epoch of its own.
	txnV2
)

// newestOfV1 are the newest versions that mean txnV1, of the requests that both have.
var newestOfV1 = map[wire.Key]int16{wire.ProduceKey: 11, wire.TxnOffsetCommitKey: 4, wire.EndTxnKey: 4}

// newestAddPartitions is the newest version that producers send; later ones are between brokers.
const newestAddPartitions = 3

// of is a request in a version that means this one.
func (v txnVersion) of(req wire.Request) wire.Request {
	if v == txnV1 {
		return wire.UpTo{Request: req, Version: newestOfV1[req.Key()]}
	}
	return req
}

// negotiated is a broker that knows what it agreed on; a conn.Conn is one.
type negotiated interface {
	Version(ctx context.Context, key wire.Key) (int16, error)
	Feature(ctx context.Context, name string) (int16, error)
}

// txnVersionOf is the better one that a coordinator has. The feature alone does not say it: the
// program, or a proxy, may hold requests to older versions.
func txnVersionOf(ctx context.Context, coordinator cluster.Broker) (txnVersion, error) {
	b, ok := coordinator.(negotiated)
	if !ok {
		return txnV1, nil
	}
	if level, err := b.Feature(ctx, "transaction.version"); err != nil || level < 2 {
		return txnV1, err
	}
	for key, old := range newestOfV1 {
		version, err := b.Version(ctx, key)
		if cluster.Retriable(err) {
			return txnV1, err
		}
		if version <= old { // Also where it is not spoken at all: who needs it will hear of that.
			return txnV1, nil
		}
	}
	return txnV2, nil
}
