package lifecycle

import (
	"context"
	"errors"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/node/format"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Identity is what a node knows about itself before it opens its data directories.
type Identity struct {
	datadir.Identity
	// NewCluster means that the node starts a cluster of its own, without having been formatted for that.
	NewCluster bool
	// ListedAddress is the entry of controller.quorum.bootstrap.servers that turned out to lead to this node, or "".
	ListedAddress string
}

// Identify returns the identity with which to open the metadata directory. If the directory is new, or formatted
// without the initial voters, the node first bootstraps a cluster with others or joins the configured one.
func Identify(ctx context.Context, o Options, dir string) (id Identity, err error) {
	n := &node{o}
	id.Identity = datadir.Identity{Node: model.NoNode, DefaultNode: model.NodeID(o.Config.NodeID)}
	if o.Config.NodeIDGiven {
		id.Node = model.NodeID(o.Config.NodeID)
	}
	switch contents, inspectErr := datadir.Inspect(o.FS, dir); {
	case inspectErr != nil: // The error is reported when the directory is opened.
	case contents.Meta.Cluster == "":
		// Joining registers a new directory for this node. The controller would take the old one for lost, and wait for a start
		// that cannot succeed.
		if err := datadir.CheckNew(o.FS, dir); err != nil {
			return id, err
		}
		id.Identity, err = n.bootstrapOrJoin(ctx, dir, id.Identity)
		id.NewCluster = id.Cluster == ""
	case !contents.Used && (id.Node == model.NoNode || id.Node == contents.Meta.Node):
		err = n.startFormatted(ctx, dir, contents.Meta)
	}
	id.ListedAddress = n.ListedAddress
	return id, err
}

// bootstrapOrJoin determines the identity of a node with a new data directory. The node bootstraps a cluster, alone or
// with others, or joins the configured one.
func (n *node) bootstrapOrJoin(ctx context.Context, dir string, want datadir.Identity) (datadir.Identity, error) {
	promise, err := n.bootstrapIfVoter(ctx, dir, bootstrap.Status{Node: want.Node})
	switch {
	case err != nil:
		return want, err
	case promise != nil:
		want.Cluster, want.Node = promise.Cluster, promise.Members[promise.Self].Node
		want.Directory, err = model.ParseUUID(promise.Members[promise.Self].Directory)
		return want, err
	case !n.Config.Cluster.Joins():
		return want, nil
	}
	return n.join(ctx, want)
}

// bootstrapIfVoter bootstraps a cluster if this node is one of the initial voters. It returns nil if the node is not, or
// if the cluster exists already. A persisted bootstrap promise overrides the configuration.
func (n *node) bootstrapIfVoter(ctx context.Context, dir string, self bootstrap.Status) (_ *bootstrap.Promise, err error) {
	if self.Promise, err = readPromise(n.FS, dir); err != nil {
		return nil, err
	}
	if err := n.Auth.CheckBootstrap(); err != nil && !n.joinsRunningCluster(ctx) {
		return nil, err
	}
	switch cluster := &n.Config.Cluster; {
	case self.Promise != nil:
		self.Size = len(self.Promise.Members)
		n.ListedAddress = listedAmong(n.Config, self.Promise.Members[self.Promise.Self].Address)
	case cluster.BootstrapExpect > 1:
		self.Size = cluster.BootstrapExpect
	case cluster.MayBeListed && n.Config.QuorumListener().Port != 0:
		if self.Size, err = n.findSelf(ctx, dir); err != nil || self.Size == 0 {
			return nil, err
		}
	default:
		return nil, nil
	}
	return n.bootstrap(ctx, dir, self)
}

// startFormatted prepares the first start of a formatted directory.
//
// If the directory's snapshot lists the initial voters, the quorum can start by itself. Static voters
// (controller.quorum.voters) know only each other's node ids, so they agree on directory ids in the same way as
// nodes with empty disks. Any other node waits to join.
func (n *node) startFormatted(ctx context.Context, dir string, meta datadir.Meta) error {
	formatted, voters, err := quorum.InspectFormat(n.FS, dir)
	cluster := &n.Config.Cluster
	switch {
	case err != nil || !formatted || len(voters) > 1:
		return err
	case len(voters) == 1:
		return n.checkStandalone(ctx, meta)
	case !cluster.StaticVoters && !cluster.ExpectGiven && !format.IsAutomatic(n.FS, dir):
		return nil
	}
	promise, err := n.bootstrapIfVoter(ctx, dir, bootstrap.Status{Node: meta.Node, Formatted: meta.Cluster})
	if err != nil || promise == nil {
		return err
	}
	if meta.Directory, err = model.ParseUUID(promise.Members[promise.Self].Directory); err != nil {
		return err
	}
	lock, err := n.createAndLock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	return datadir.WriteMeta(n.FS, dir, meta) // Nothing refers to the formatted directory id yet.
}

// checkStandalone fails if the directory was formatted to start a cluster that already exists. That happens when a
// start script formats a replaced disk. The node would then be a second controller with the same cluster id.
func (n *node) checkStandalone(ctx context.Context, meta datadir.Meta) error {
	shortCtx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	seeds, _ := n.Discovery.finder.Lookup(shortCtx) // Ignore the error: a seed that does not resolve says nothing about the cluster.
	if len(seeds) == 0 {
		return nil
	}
	self := bootstrap.Status{Incarnation: meta.Directory.String(), Address: n.ownAddress(), Joining: true}
	err := forEach(seeds, func(address string) error {
		if s, err := n.queryAs(ctx, address, self); err == nil && s.Cluster == meta.Cluster && !s.Joining {
			return errors.New("it already belongs to that cluster")
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("this node is formatted to start cluster %s alone (%w): empty its data directory, and format it with --no-initial-controllers", meta.Cluster, err)
	}
	return nil
}

// warnOfUnusedFormat warns, at the first start, about users that were added when the directory was formatted but
// that the cluster does not have. Only the formatted records of the first active controller take effect.
func (m *Member) warnOfUnusedFormat() {
	for _, r := range m.Quorum.FormattedRecords() {
		if u, ok := r.Message.(*wire.UserScramCredentialRecord); ok && m.Quorum.Image().ScramKeys(u.Name, u.Mechanism) == nil {
			m.Log.Warn("a user from this node's --add-scram is missing, because the cluster was bootstrapped from another node's records: create it with barnabas user add",
				"user", u.Name)
		}
	}
}
