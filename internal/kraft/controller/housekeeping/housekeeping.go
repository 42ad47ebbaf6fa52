// Package housekeeping runs the controller's background tasks that have nothing to do with brokers or partitions. The
// records that they propose come from package controller.
package housekeeping

import (
	"log/slog"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/lib/clustertime"
)

// Tasks holds the dependencies of the background tasks. Every node runs the tasks, but they act only while it is the
// active controller.
type Tasks struct {
	Config *config.Broker
	Quorum *quorum.Quorum
	Rules  controller.Rules
	// Go starts a goroutine that the node waits for when it stops.
	Go    func(func())
	Clock clustertime.Clock
	Log   *slog.Logger
}

func (t *Tasks) isController() bool {
	_, leads := t.Quorum.Leads()
	return leads
}
