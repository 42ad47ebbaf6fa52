package produce

import (
	"context"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/wire"
)

// txnVersion is the version of the transaction protocol. Brokers infer it from the request versions.
type txnVersion int8

const (
	// In txnOldest the producer adds partitions itself and keeps its epoch across transactions, so a late request
	// can affect the next one. Even a fenced producer gets a new epoch on request, so one is requested only as a
	// last resort.
	txnOldest txnVersion = iota
	// txnV1 is the same, but only the holder of the current epoch can bump it (KIP-360).
	txnV1
	// In txnV2 brokers add the partitions, and each transaction has its own epoch (KIP-890).
	txnV2
)

// sinceV2 are the first request versions that imply txnV2.
var sinceV2 = map[wire.Key]int16{wire.ProduceKey: 12, wire.TxnOffsetCommitKey: 5, wire.EndTxnKey: 5}

const (
	// initSinceV1 is the first version of InitProducerID that carries the current epoch.
	initSinceV1 = 3
	// newestAddPartitions is the newest version that producers send; later ones are between brokers.
	newestAddPartitions = 3
)

// capRequest limits a request to the versions that imply this transaction version.
func (v txnVersion) capRequest(req wire.Request) wire.Request {
	if v == txnV2 {
		return req
	}
	return wire.UpTo{Request: req, Version: sinceV2[req.Key()] - 1}
}

// versionedBroker is a broker that exposes its API versions and features, as conn.Conn does.
type versionedBroker interface {
	Version(ctx context.Context, key wire.Key) (int16, error)
	Feature(ctx context.Context, name string) (int16, error)
}

// txnVersionOf returns the highest version that a coordinator supports. The feature level is not enough, because
// the program or a proxy may cap request versions.
func txnVersionOf(ctx context.Context, coordinator cluster.Broker) (txnVersion, error) {
	b, ok := coordinator.(versionedBroker)
	if !ok { // Fencing a successor on an old broker is the smaller risk, compared with late requests on any broker.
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
		if version < since { // This includes an unsupported API; its first use reports that.
			return txnV1, nil
		}
	}
	return txnV2, nil
}
