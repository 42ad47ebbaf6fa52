package broker

import (
	"net"
	"slices"
	"time"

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

// openClientWork prepares for the clients of the listeners that are open.
func (b *Broker) openClientWork() (err error) {
	w := &b.clientWork
	w.budget = listener.NewNodeBudget(b.config.InFlightBytes, b.config.MemoryBytes())
	if !slices.ContainsFunc(b.listeners.sockets(), isTCP) {
		w.accounts = accounts.NewTable(nil, time.Now())
		return nil
	}
	if w.backlog, err = admission.NewRuntimeBacklog(); err != nil {
		return err
	}
	w.scheduler = admission.New(w.backlog)
	w.accounts = accounts.NewTable(&w.scheduler.Established, time.Now())
	return nil
}

func isTCP(l net.Listener) bool {
	_, ok := l.(*net.TCPListener)
	return ok
}

// close must follow the end of all connections.
func (w *clientWork) close() {
	if w.scheduler != nil {
		w.scheduler.Close()
		w.backlog.Close()
	}
}
