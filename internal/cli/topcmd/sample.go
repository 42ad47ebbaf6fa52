package topcmd

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/clients"
	"github.com/barnabas-log/barnabas/internal/ops/reading/groups"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// sample is the result of one poll of the cluster. Its maps lack what is unknown.
type sample struct {
	at           time.Time
	topics       []cluster.Topic
	starts, ends map[model.Partition]model.Offset
	groups       []admin.ListedGroup
	// lacksGroups says that a coordinator has not listed its groups.
	lacksGroups bool
	offsets     map[string][]groups.Offset
	nodes       admin.Overview
	down        []cluster.Node
	dirs        map[model.NodeID][]admin.LogDir
	clients     *clients.View
	zones       *clients.Zones
	// zoneGaps says which nodes the figures of zones lack.
	zoneGaps []string
	// lacksISRs says that the ISRs may be outdated.
	lacksISRs bool
}

// sampleResult is the outcome of taking a sample.
type sampleResult struct {
	view    *topView
	*sample // It is nil if there is nothing to show.
	err     error
}

// sampleTimeout limits the sum of a sample's waits for responses, and its lookups of metadata.
const sampleTimeout = 10 * time.Second

// takeSample takes a sample. The result's error explains any missing data.
//
// The requests of a sample depend on each other, so a retry of one would leave no time for the next. The whole sample is repeated instead.
func takeSample(ctx context.Context, a *admin.Client, view *topView) sampleResult {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	began := time.Now()
	for failures := 0; ; failures++ {
		r := sampleResult{view: view, sample: &sample{at: time.Now()}}
		r.err = view.fill(ctx, snapshot.Prompt(a), r.sample)
		if r.err != nil && !incomplete.IsPartial(r.err) {
			r.sample = nil
		}

		mayPass := incomplete.IsFailure(r.err) && cluster.Retriable(r.err)
		left := snapshot.ResponseLimit - time.Since(began)
		if !mayPass || left <= 0 || !backoff.Sleep(ctx, min(backoff.Delay(failures), left)) {
			return r
		}
	}
}

// readPlacement fills in the brokers and the topics, and adds the topics that it lacks to missing.
func (s *sample) readPlacement(ctx context.Context, a *admin.Client, missing *incomplete.List) (err error) {
	s.nodes, err = a.DescribeCluster(ctx)
	if err != nil {
		return err
	}
	s.topics, err = a.Topics(ctx)
	if err != nil && len(s.topics) == 0 {
		return err
	}
	lookup.OmitAdding(ctx, a, s.topics)
	s.down = lookup.DownNodes(s.nodes, s.topics)

	missing.Add("the partitions", err)
	return nil
}

// readSizes fills in the log directories. A broker that denies the request has none, which is no gap.
func (s *sample) readSizes(ctx context.Context, a *admin.Client, missing *incomplete.List) {
	var err error
	s.dirs, err = a.LogDirs(ctx)
	if !errors.Is(err, wire.ClusterAuthorizationFailed) {
		missing.Add("the sizes", err)
	}
	for _, n := range s.down {
		missing.Warn("the sizes on that node", lookup.Down(n.ID))
	}
}

func sampleTopics(ctx context.Context, a *admin.Client, s *sample) error {
	var missing incomplete.List
	err := s.readPlacement(ctx, a, &missing)
	if err != nil {
		return err
	}

	s.topics = slices.DeleteFunc(s.topics, func(t cluster.Topic) bool { return t.Internal })
	var partitions []model.Partition
	for _, t := range s.topics {
		partitions = append(partitions, lookup.Partitions(t.Name, lookup.Indexes(t))...)
		a.Cluster().Forget(t.Name) // The cached leaders may be older than those of the list.
	}
	s.starts, s.ends, err = lookup.Ranges(ctx, a, "the records", partitions)
	missing.Add("", err)

	s.readSizes(ctx, a, &missing)
	if incomplete.LacksByOutage(missing.Err()) { // If all nodes have responded, the ISRs cannot hide a dead one.
		asking, cancel := context.WithTimeout(ctx, time.Second) // The sample has already waited for the outage.
		defer cancel()
		doubt := snapshot.DoubtReplicaStates(ctx, a, "which replicas are out of sync", snapshot.CheckController(asking, a))
		missing.Warn("", doubt)
		s.lacksISRs = doubt != nil
	}
	return missing.Err()
}

func sampleGroups(ctx context.Context, a *admin.Client, s *sample) (err error) {
	// Unlike the lookup of the brokers that follows, this waits no longer than the client's limit if none responds.
	s.nodes, err = a.DescribeCluster(ctx)
	if err != nil {
		return err
	}
	s.groups, err = a.Groups(ctx)
	s.lacksGroups = err != nil
	err = groups.ListingError(s.groups, err)
	if err != nil && !incomplete.IsPartial(err) {
		return err
	}
	var missing incomplete.List
	missing.Add("", err)

	s.offsets, err = groups.LagOfEach(ctx, a, s.groups)
	missing.Add("", err)
	return missing.Err()
}

func sampleNodes(ctx context.Context, a *admin.Client, s *sample) error {
	var missing incomplete.List
	if err := s.readPlacement(ctx, a, &missing); err != nil {
		return err
	}
	s.readSizes(ctx, a, &missing)
	return missing.Err()
}
