package broker

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/replication/partition"
	"github.com/barnabas-log/barnabas/model"
)

const (
	// The node looks for coming outages once it has run for firstOutageCheck, and then every outageCheckInterval.
	firstOutageCheck    = 5 * time.Minute
	outageCheckInterval = time.Hour
	// certificateNotice is how long before its expiry a certificate should have been renewed. Short-lived ones get a tenth
	// of their lifetime.
	certificateNotice = 14 * 24 * time.Hour
	almostFullPercent = 90
	// lateTransactionPadding is the time that Kafka allows a coordinator for aborting a transaction.
	lateTransactionPadding = 5 * time.Minute
)

// warnOfOutages logs what will stop the node's clients unless an operator acts, until ctx ends.
func (b *Broker) warnOfOutages(ctx context.Context) {
	for backoff.Sleep(ctx, firstOutageCheck); ctx.Err() == nil; backoff.Sleep(ctx, outageCheckInterval) {
		b.listeners.warnOfExpiry()
		b.warnOfHangingTransaction()
		log := b.log("broker")
		for _, d := range b.dirs.All() {
			if u, err := d.Usage(); err == nil && u.Percent() >= almostFullPercent {
				log.Warn("disk is almost full; shorten retention or add space", "dir", d.Path(), "percent", int(u.Percent()), "free", u.Free)
			}
		}
	}
}

// warnOfHangingTransaction names the oldest transaction that its coordinator should have ended.
func (b *Broker) warnOfHangingTransaction() {
	oldest := b.opts.Now().Add(-b.config.Coordinators.Txn.MaxTimeout - lateTransactionPadding).UnixMilli()
	var in model.Partition
	b.Replicas().PartitionStats(func(p model.Partition, s partition.Stats) {
		if s.OldestTxn > 0 && s.OldestTxn < oldest {
			oldest, in = s.OldestTxn, p
		}
	})
	if in.Topic != "" {
		b.log("broker").Warn("an open transaction is older than transaction.max.timeout.ms, and blocks read_committed consumers",
			"topic", in.Topic, "partition", in.Index, "since", time.UnixMilli(oldest))
	}
}

func (l *listeners) warnOfExpiry() {
	l.mu.Lock()
	open := slices.Clone(l.mu.open)
	l.mu.Unlock()
	for _, d := range open {
		if d.certificates == nil {
			continue
		}
		for _, c := range d.certificates.Chains() {
			if c.NotAfter.Sub(l.b.opts.Now()) < min(certificateNotice, c.NotAfter.Sub(c.NotBefore)/10) {
				l.b.log("broker").Warn("TLS certificate expires soon or has expired; renew it",
					"listener", d.Name, "subject", c.Subject.String(), "expiry", c.NotAfter)
			}
		}
	}
}
