package broker

import (
	"context"
	"log/slog"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/internal/quota/accounts"
	"github.com/barnabas-log/barnabas/internal/server/admission"
	"github.com/barnabas-log/barnabas/internal/server/listener"
)

// clientWork is what all listeners of a node share to count and admit the work of clients.
type clientWork struct {
	budget   *listener.Budget
	accounts *accounts.Table
	// scheduler and backlog are nil on a simulated network, where work takes no time.
	scheduler *admission.Scheduler
	backlog   *admission.RuntimeBacklog
}

func (w *clientWork) open(c *config.Broker, isSimulated, isEmbedded bool) (err error) {
	w.budget = listener.NewNodeBudget(c.InFlightBytes, c.MemoryBytes())
	if isSimulated {
		w.accounts = accounts.NewTable(nil, time.Now())
		return nil
	}
	if w.backlog, err = admission.NewRuntimeBacklog(); err != nil {
		return err
	}
	if isEmbedded {
		w.scheduler = admission.NewEmbedded(w.backlog)
	} else {
		w.scheduler = admission.New(w.backlog)
	}
	w.accounts = accounts.NewTable(&w.scheduler.Established, time.Now())
	return nil
}

const (
	// A node is overloaded if on average overloadWaiters connections have waited during overloadInterval.
	overloadInterval = 10 * time.Second
	overloadWaiters  = 10
	// overloadRepeat is how often the warning is repeated.
	overloadRepeat = 5 * time.Minute
)

// warnOfOverload logs when an overload begins and ends, and names the heaviest client, until ctx ends.
func (w *clientWork) warnOfOverload(ctx context.Context, log *slog.Logger) {
	var lastCPU, lastMemory time.Duration
	var warned time.Time // Zero unless the node is overloaded.
	for backoff.Sleep(ctx, overloadInterval); ctx.Err() == nil; backoff.Sleep(ctx, overloadInterval) {
		_, waits := w.scheduler.Stats()
		cpu, memory := waits.Sum, w.budget.ResponseWaits.Counts().Sum
		forCPU, forMemory := int((cpu-lastCPU)/overloadInterval), int((memory-lastMemory)/overloadInterval)
		lastCPU, lastMemory = cpu, memory
		switch isOverloaded := forCPU+forMemory >= overloadWaiters; {
		case isOverloaded && time.Since(warned) >= overloadRepeat:
			warned = time.Now()
			attributes := []any{"waitingForCPU", forCPU, "waitingForMemory", forMemory}
			for _, c := range w.accounts.Report(accounts.Query{Limit: 1}, warned).Clients {
				attributes = append(attributes, "user", loglimit.Shorten(c.User), "client", c.ClientID, "connections", c.Connections)
			}
			log.Warn("node is overloaded, delaying its heaviest clients; see barnabas top clients", attributes...)
		case !isOverloaded && !warned.IsZero():
			warned = time.Time{}
			log.Info("node is no longer overloaded")
		}
	}
}

// close must follow the end of all connections.
func (w *clientWork) close() {
	if w.scheduler != nil {
		w.scheduler.Close()
		w.backlog.Close()
	}
}
