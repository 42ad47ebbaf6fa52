// Package doctor checks a machine and a cluster for conditions that put data or service at risk, and recommends fixes.
package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/ops/connect/worker"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/nodestatus"
	"github.com/barnabas-log/barnabas/internal/security/exposure"
	"github.com/barnabas-log/barnabas/internal/storage/objstore"
)

// Options select what to check.
type Options struct {
	// Brokers are the bootstrap addresses. Unless BrokersGiven is set, they are only a default, and it is not reported
	// if nothing listens there.
	Brokers      []string
	BrokersGiven bool
	// Conn is for connections to advertised addresses, and Timeout limits one request.
	Conn    conn.Options
	Timeout time.Duration
	// IsInteractive shortens the wait for a silent node, because a user is watching.
	IsInteractive bool
	// DataDirs are the directories to check. The default is those of the brokers on this machine.
	DataDirs []string
	// RemoteStorageURL is the remote storage to test. The default is that of a broker on this machine.
	RemoteStorageURL  string
	OpenRemoteStorage func(url string) (objstore.Store, error)
	// ConnectWorker may be nil. Its settings serve to recognize the secrets in the traces of connectors.
	ConnectWorker *worker.Client
	// Progress, if not nil, receives a description of each step.
	Progress func(step string)
	// OnClusterChecked, if not nil, receives the first findings and the ports before the checks of the machine, which take seconds.
	OnClusterChecked func(Results, []exposure.Node)
}

// Run checks this machine and the cluster, and returns the findings in the order of the checks, and the nodes' ports.
func Run(ctx context.Context, a *admin.Client, o Options) (Results, []exposure.Node) {
	if o.Progress == nil {
		o.Progress = func(string) {}
	}
	d, clock := &doctor{Options: o}, startClock()
	d.Progress("checking the broker")
	nodes := d.checkBroker(ctx, d.limits().Prompt(a))
	if d.OnClusterChecked != nil {
		d.OnClusterChecked(d.findings.shown(), d.ports)
	}
	local := localNodes(nodes)
	d.checkBucket(ctx, nodes, local)
	d.Progress("checking the machine")
	d.checkOpenFiles(local)
	d.checkMemory()
	for _, dir := range d.directories(local) {
		d.Progress("writing to " + dir)
		d.checkDir(dir)
	}
	d.checkClock(clock)
	return d.findings.shown(), d.ports
}

// doctor collects the findings of one run.
type doctor struct {
	Options
	findings Results
	ports    []exposure.Node
	// lacksController means that nodes stay listed as up after they have stopped.
	lacksController bool
}

// branch returns a doctor without findings, for a check that runs beside others.
func (d *doctor) branch() *doctor {
	own := *d
	own.findings = nil
	return &own
}

// directories returns DataDirs if that is set, and otherwise the directories of the local brokers.
func (d *doctor) directories(local []*brokerNode) []string {
	if len(d.DataDirs) > 0 {
		return d.DataDirs
	}
	var dirs []string
	for _, n := range local {
		for _, x := range n.Directories {
			dirs = append(dirs, x.Path)
		}
	}
	return dirs
}

// localNodes are the brokers whose data directories are on this machine.
func localNodes(nodes []*brokerNode) (local []*brokerNode) {
	for _, n := range nodes {
		if slices.ContainsFunc(n.Directories, func(x nodestatus.Directory) bool { return isDirOf(x.Path, n.cluster, n.ID) }) {
			local = append(local, n)
		}
	}
	return local
}
