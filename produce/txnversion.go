package produce

import (
	"context"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// txnVersion is how a producer and its coordinator keep transactions. Brokers tell by the
// versions of the requests.
type txnVersion int8

const (
	// In txnOldest the producer names the partitions of a transaction, and keeps its epoch from one to
	// the next: what comes late for one of them counts for the next. A new epoch is given to whoever
	// asks, also to a producer that was replaced, so it is asked for only where nothing else helps.
	txnOldest txnVersion = iota
	// txnV1 is the same, but only who has the last epoch gets the next (KIP-360).
	txnV1
	// In txnV2 brokers name the partitions, and each transaction has an epoch of its own (KIP-890).
	txnV2
)

// sinceV2 are the versions from which on requests mean txnV2.
var sinceV2 = map[wire.Key]int16{wire.ProduceKey: 12, wire.TxnOffsetCommitKey: 5, wire.EndTxnKey: 5}

const (
	// initSinceV1 is the version from which on InitProducerID names the last epoch.
	initSinceV1 = 3
	// newestAddPartitions is the newest version that producers send; later ones are between brokers.
	newestAddPartitions = 3
)

// of is a request in a version that means this one.
func (v txnVersion) of(req wire.Request) wire.Request {
	if v == txnV2 {
		return req
	}
	return wire.UpTo{Request: req, Version: sinceV2[req.Key()] - 1}
}

// negotiated is a broker that knows what it agreed on; a conn.Conn is one.
type negotiated interface {
	Version(ctx context.Context, key wire.Key) (int16, error)
	Feature(ctx context.Context, name string) (int16, error)
}

// txnVersionOf is the best one that a coordinator has. The feature alone does not say it: the
// program, or a proxy, may hold requests to older versions.
func txnVersionOf(ctx context.Context, coordinator cluster.Broker) (txnVersion, error) {
	b, ok := coordinator.(negotiated)
	if !ok { // To fence a successor at an old broker is less bad than to let something late count at any.
		return txnV1, nil
	}
	if version, err := b.Version(ctx, wire.InitProducerIDKey); err != nil || version < initSinceV1 {
		return txnOldest, err
	}
	if level, err := b.Feature(ctx, "transaction.version"); err != nil || level < 2 {
		return txnV1, err
	}
	for key, since := range sinceV2 {
		version, err := b.Version(ctx, key)
		if cluster.Retriable(err) {
			return txnV1, err
		}
		if version < since { // Also where it is not spoken at all: who needs it will hear of that.
			return txnV1, nil
		}
	}
	return txnV2, nil
}
