// Package logs logs a client's connections, requests and rebalances with log/slog. It never logs the contents of records.
package logs

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/model"
)

// Observer logs each connection and request: successes at debug level and failures as warnings. Pass it to
// [barnabas.Observer] or to the options of a connection.
type Observer struct{ log *slog.Logger }

// New returns an observer that writes to the log.
func New(log *slog.Logger) *Observer { return &Observer{log} }

// Connected implements [conn.Observer].
func (o *Observer) Connected(address string, took time.Duration, err error) {
	if err != nil {
		o.failed(context.Background(), "cannot connect", err, slog.String("peer", address), slog.Duration("took", took))
		return
	}
	o.log.LogAttrs(context.Background(), slog.LevelDebug, "connected", slog.String("peer", address), slog.Duration("took", took))
}

// Exchanged implements [conn.Observer].
func (o *Observer) Exchanged(ctx context.Context, e conn.Exchange) {
	level := slog.LevelDebug
	if e.Err == nil && !o.log.Enabled(ctx, level) {
		return
	}
	what := []slog.Attr{
		slog.String("peer", e.Address), slog.String("request", e.Key.String()), slog.Int("version", int(e.Version)),
		slog.Int("sent", e.Sent), slog.Int("received", e.Received), slog.Duration("took", e.Took),
	}
	if e.Err != nil {
		o.failed(ctx, "request failed", e.Err, what...)
		return
	}
	o.log.LogAttrs(ctx, level, "request", what...)
}

// Given implements [consume.Observer]. Records are not logged.
func (*Observer) Given([]cluster.Record) {}

// Rebalanced implements [consume.RebalanceObserver]. It logs lost partitions as a warning, and other changes at info level.
func (o *Observer) Rebalanced(r consume.Rebalance) {
	log := func(level slog.Level, message string, partitions []model.Partition) {
		if len(partitions) > 0 {
			o.log.Log(context.Background(), level, message, "group", r.Group, "partitions", partitions, "took", r.Took)
		}
	}
	log(slog.LevelWarn, "partitions lost", r.Lost)
	log(slog.LevelInfo, "partitions revoked", r.Revoked)
	log(slog.LevelInfo, "partitions assigned", r.Assigned)
}

// failed logs a warning, unless the application canceled the operation.
func (o *Observer) failed(ctx context.Context, what string, err error, attrs ...slog.Attr) {
	level := slog.LevelWarn
	if errors.Is(err, conn.ErrClosed) || errors.Is(err, context.Canceled) {
		level = slog.LevelDebug
	}
	o.log.LogAttrs(ctx, level, what, append(attrs, slog.Any("err", err))...)
}
