package apply

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// This file has the checks that a cluster cannot make without acting, or that concern several steps.

// probeTimeout limits a request without whose response the plan can go ahead.
const probeTimeout = 10 * time.Second

// checkCollisions rejects topics whose names differ only in "." and "_". The cluster compares only with those that exist.
func (d *differ) checkCollisions() {
	first := map[string]string{}
	for _, name := range sortedKeys(d.want.Topics) {
		key := strings.ReplaceAll(name, ".", "_")
		_, exists := d.have.Topics[name]
		if other := first[key]; other != "" && !exists {
			d.errs = append(d.errs, fmt.Errorf(`topic %s collides with %s, because "." and "_" count as equal`, phrase.Printable(name), phrase.Printable(other)))
		}
		first[key] = name
	}
}

// checkPrunePrefix rejects a pattern or a list, which would prune nothing. Only the names of topics cannot look like those.
func (d *differ) checkPrunePrefix() {
	if !strings.ContainsAny(d.Prune, `*?^$|\[, `) {
		return
	}
	for _, f := range []*File{d.want, &d.have.File} {
		if slices.ContainsFunc(slices.Concat(sortedKeys(f.Groups), sortedKeys(f.Users)), d.prunes) ||
			slices.ContainsFunc(f.ACLs, func(a admin.ACL) bool { return a.Name != acl.Wildcard && d.prunes(a.Name) }) ||
			slices.ContainsFunc(f.Quotas, func(q admin.Quotas) bool { return d.prunesQuotas(q.Entity) }) {
			return
		}
	}
	d.errs = append(d.errs, fmt.Errorf("no name begins with %q: --prune takes one prefix, not a pattern or a list", d.Prune))
}

// checkCanMatch rejects an ACL that applies to no request. A cluster stores most of those, and a denial then protects nothing.
func checkCanMatch(a admin.ACL) error {
	kind, _, _ := strings.Cut(a.Principal, ":")
	var why string
	switch _, err := acl.ParseHost(a.Host); {
	case err != nil && a.Host != acl.Wildcard:
		why = "the host is not an IP address or a CIDR network"
	case kind != "User" && strings.EqualFold(kind, "User"):
		why = `the principal must begin with "User:"`
	case acl.ResourceType(a.Resource) == acl.Cluster && a.Name != acl.ClusterName:
		why = "the cluster has no other name than " + acl.ClusterName
	case acl.ResourceType(a.Resource) == acl.Topic && (a.Name != acl.Wildcard || a.Prefixed) && strings.ContainsAny(a.Name, "*?^|, "):
		why = `it takes one topic, or a prefix with a final "*"`
	default:
		return nil
	}
	return fmt.Errorf("%s can match nothing, because %s", describeACL(a), why)
}

func checkTwoInSync(ctx context.Context, t Target, topic string) error {
	found, err := t.Admin.Topics(ctx, topic)
	if len(found) == 1 && slices.ContainsFunc(found[0].Partitions, func(p cluster.Partition) bool { return len(p.InSync) < 2 }) {
		return errors.New("a partition has fewer than two in-sync replicas: start its nodes, or set min.insync.replicas in the file")
	}
	return err
}

// lacks reports whether a broker has listed a client's authorized operations (KIP-430), and left one out.
func lacks(authorized int32, o acl.Operation) bool {
	return authorized != math.MinInt32 && authorized&(1<<o) == 0
}

func checkMayAlterCluster(ctx context.Context, t Target) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	q := wire.NewDescribeClusterRequest()
	q.IncludeClusterAuthorizedOperations = true
	r, err := cluster.Request[*wire.DescribeClusterResponse](ctx, t.Admin.Cluster(), q)
	if err == nil && r.ErrorCode == 0 && lacks(r.ClusterAuthorizedOperations, acl.Alter) {
		return fmt.Errorf("%w: you need ALTER on the cluster", wire.ClusterAuthorizationFailed)
	}
	return nil
}

func checkMayDelete(ctx context.Context, t Target, topic string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	q := wire.NewMetadataRequest()
	q.AllowAutoTopicCreation, q.IncludeTopicAuthorizedOperations = false, true
	wire.Extend(&q.Topics).Name = &topic
	r, err := cluster.Request[*wire.MetadataResponse](ctx, t.Admin.Cluster(), q)
	// A client that may alter the cluster can have DELETE there, which is not listed, or get it from the plan.
	if err == nil && len(r.Topics) == 1 && lacks(r.Topics[0].TopicAuthorizedOperations, acl.Delete) && checkMayAlterCluster(ctx, t) != nil {
		return fmt.Errorf("%w: you need DELETE on the topic", wire.TopicAuthorizationFailed)
	}
	return nil
}
