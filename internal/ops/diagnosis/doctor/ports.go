package doctor

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/private/tunnel"
	"github.com/barnabas-log/barnabas/internal/security/exposure"
)

// checkPorts asks the cluster for the ports and routes of its nodes. Kafka and earlier releases do not report them.
func (d *doctor) checkPorts(ctx context.Context, a *admin.Client) {
	const check = "ports"
	err := d.withTimeout(ctx, func(ctx context.Context) (err error) {
		d.ports, err = readPorts(ctx, snapshot.MapOf(a.Cluster()))
		return err
	})
	if err != nil && !errors.Is(err, tunnel.ErrNotSupported) {
		d.note(check, "run doctor as a user with describe-configs permission on the cluster", "cannot list the nodes' ports: %v", err)
	}
	for _, n := range d.ports {
		if n.Error != "" {
			d.note(check, "", "the ports of node %d are unknown: %s", n.ID, n.Error)
		}
	}
}

// readPorts has a connection of its own. The broker asks its peers, and would hold up other requests while it waits for a silent one.
func readPorts(ctx context.Context, m *cluster.Map) ([]exposure.Node, error) {
	b, err := m.Any(ctx)
	if err != nil {
		return nil, err
	}
	own, err := m.Open(b)
	if err != nil {
		return nil, err
	}
	defer own.Close()
	return tunnel.Call[[]exposure.Node](ctx, own, tunnel.Ports, nil)
}

// portsOf returns the ports that a node has reported to checkPorts.
func (d *doctor) portsOf(id int32) []exposure.Port {
	for _, n := range d.ports {
		if n.ID == id {
			return n.Ports
		}
	}
	return nil
}
