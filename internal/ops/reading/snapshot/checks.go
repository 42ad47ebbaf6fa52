package snapshot

import (
	"context"
	"errors"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/wire"
)

// DoubtReplicaStates returns gaps with the name what if the ISRs in the metadata may be outdated, because only an active controller can
// change them. A user who may not ask for the controller gets a gap for each live broker that does not respond.
func DoubtReplicaStates(ctx context.Context, a *admin.Client, what string, controllerErr error) error {
	switch {
	case errors.Is(controllerErr, wire.NotController):
		return incomplete.Outages(what, controllerErr)
	case errors.Is(controllerErr, wire.ClusterAuthorizationFailed):
		return incomplete.Outages(what, CheckNodes(ctx, Prompt(a), what))
	}
	return nil
}

// CheckNodes returns a gap with the name what for each live broker that does not respond.
func CheckNodes(ctx context.Context, a *admin.Client, what string) error {
	nodes, err := a.Cluster().Nodes(ctx)
	errs := make([]error, len(nodes))
	parallel.For(len(nodes), len(nodes), func(i int) { _, errs[i] = a.APIVersions(ctx, nodes[i].ID) })

	var missing incomplete.List
	for _, err := range append(errs, err) {
		missing.Add(what, err)
	}
	return missing.Err()
}

// LostVoters is [CheckNodes] if err suggests that the quorum is lost, and otherwise returns nil. Such an error comes from a healthy
// broker, which lacks a controller or sends its clients away, and it does not name the nodes at fault.
func LostVoters(ctx context.Context, a *admin.Client, what string, err error) error {
	if !errors.Is(err, wire.NotController) && !errors.Is(err, wire.NotCoordinator) {
		return nil
	}
	return CheckNodes(ctx, a, what)
}
