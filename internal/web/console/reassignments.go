package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/units"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/placement/reassign"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/model"
)

const (
	reassignmentsURL = "/console/cluster/reassignments"
	// trafficWindow is the same as the default in the barnabas cluster rebalance command.
	trafficWindow = 15 * time.Minute
)

type reassignmentsPage struct {
	listing[*reassignmentRow]
	Job job
	// Goals has only the balancer's state and warnings.
	Goals *health.Cluster
	// Throttle is in bytes per second. It is 0 if there is none, or if the user may not see it.
	Throttle int64
}

type reassignmentRow struct {
	model.Partition
	admin.Reassignment
	// Bytes is the size of the largest replica, or -1.
	Bytes  int64
	Reason planner.Reason // "" if it is unknown.
	sizes  map[model.NodeID]int64
	// lacksTarget means that a node that gets a replica has not reported its sizes.
	lacksTarget bool
}

// Percent is how much the smallest of the new replicas has copied, or -1.
func (x *reassignmentRow) Percent() int64 {
	if x.Bytes < 0 || x.lacksTarget {
		return -1
	}
	copied := x.Bytes
	for _, id := range x.Adding {
		copied = min(copied, x.sizes[id])
	}
	return 100 * copied / max(x.Bytes, 1)
}

func (r *request) showReassignments() error {
	if err := r.requireOnCluster(acl.Describe); err != nil {
		return err
	}
	if err := r.requireController(); err != nil {
		return err
	}
	moving, err := r.reader().Reassignments(r.ctx)
	if err != nil {
		return err
	}
	var rows []*reassignmentRow
	for _, p := range slices.SortedFunc(maps.Keys(moving), lookup.ComparePartitions) {
		rows = append(rows, &reassignmentRow{Partition: p, Reassignment: moving[p], Bytes: -1, sizes: map[model.NodeID]int64{}})
	}
	page, byID := reassignmentsPage{paginate(r, rows), r.jobs.status(), new(health.Cluster), 0}, map[model.Partition]*reassignmentRow{}
	for _, row := range page.Rows {
		byID[row.Partition] = row
	}
	r.warn("the state of the balancer", page.Goals.ReadGoals(r.ctx, r.caller.Cluster()))
	for _, m := range cmp.Or(page.Goals.Balancer, new(health.Balancer)).Moves {
		if row := byID[model.Partition{Topic: m.Topic, Index: m.Partition}]; row != nil {
			row.Reason = m.Reason
		}
	}
	if len(byID) > 0 {
		r.addProgress(byID)
		if r.mayOnCluster(acl.DescribeConfigs) {
			page.Throttle, err = reassign.ThrottleRate(r.ctx, r.reader(), moving)
			r.warn("the throttle", err)
		}
	}
	return r.show("reassignments", "Reassignments", page)
}

func (r *request) addProgress(rows map[model.Partition]*reassignmentRow) {
	dirs := r.replicaSizes(slices.Collect(maps.Keys(rows)))
	r.warnOfDownNodes(nodeDiskUsage)
	dirs.EachReplica(func(replica snapshot.Replica) {
		if row := rows[replica.Partition]; row != nil {
			row.sizes[replica.Node], row.Bytes = replica.LocalBytes, max(row.Bytes, replica.LocalBytes)
		}
	})
	for _, row := range rows {
		row.lacksTarget = slices.ContainsFunc(row.Adding, func(id model.NodeID) bool { return dirs.Of[id] == nil })
	}
}

func (r *request) cancelReassignments() error {
	if err := r.requireOnCluster(acl.Alter); err != nil {
		return err
	}
	effects := []string{
		"This cancels all reassignments in progress, including those that other tools started, and removes their throttle.",
		"A drain or rebalance stops, wherever it was started. A node whose drain is unfinished keeps its remaining replicas, and can get new ones.",
	}
	return r.confirm(confirmation{Title: "Cancel all reassignments?", Button: "Cancel reassignments", Effects: effects}, func() error {
		hadJob := r.jobs.status().IsRunning
		r.jobs.cancel()
		canceled, err := reassign.Cancel(r.ctx, r.writer())
		if err != nil {
			return err
		}
		if !hadJob && canceled.IsEmpty() {
			return r.done(reassignmentsURL, "none-canceled")
		}
		return r.done(reassignmentsURL, "canceled")
	})
}

type rebalancePage struct {
	*reassign.RebalancePlan
	ID   string
	Rows listing[reassign.PlannedMove]
}

// PlannedSize formats a size in a plan, which counts a partition as empty if none of its replicas could be measured.
func (v view) PlannedSize(bytes int64) string {
	return incomplete.TotalOf(bytes, v.IsIncomplete).Bytes()
}

// planReader waits longer for a response than reader does, because a plan asks each broker about all its partitions.
func (r *request) planReader() *admin.Client {
	return snapshot.Limits{Silence: snapshot.ResponseLimit, Response: 8 * time.Second}.Prompt(r.writer())
}

func (r *request) showRebalancePlan() error {
	if err := r.requireOnCluster(acl.Describe); err != nil {
		return err
	}
	if err := r.requireController(); err != nil {
		return err
	}
	plan, err := reassign.PlanRebalance(r.ctx, r.planReader(), trafficWindow)
	if err != nil {
		return err
	}
	r.warn("the sizes", plan.Gaps)
	r.warnOfDownNodes("the sizes on that node")
	page := rebalancePage{RebalancePlan: plan, Rows: paginate(r, plan.Moves)}
	if !r.opts.ReadOnly && !plan.IsBalanced() && r.permits(acl.Alter, acl.Cluster, acl.ClusterName) {
		page.ID = r.plans.add(plan)
	}
	return r.show("rebalance", "Rebalance", page)
}

func (r *request) startRebalance() error {
	if err := r.requireOnCluster(acl.Alter); err != nil {
		return err
	}
	stored := r.plans.get(r.field("plan"))
	if stored == nil {
		return gateway.Errorf(409, "the plan has expired: reload the page for a new one")
	}
	plan := *stored // Copy the plan, because Rebalance modifies it while a page may still show the original.
	question := confirmation{Title: "Rebalance the cluster", Button: "Start rebalance", Effects: []string{fmt.Sprintf(
		"This creates %s with %s, and changes the leader of %s.",
		phrase.Count(plan.NewReplicas, "replica"), formatBytes(plan.Bytes), phrase.Count(plan.NewLeaders, "partition"))}}
	question.Preview = r.urlWithoutToken()
	return r.startJob(question, func(ctx context.Context, a *admin.Client, o reassign.Options) error {
		return reassign.Rebalance(ctx, a, &plan, o)
	})
}

type drainPage struct {
	*reassign.DrainReport
	Rows    listing[reassign.PlannedMove]
	Bytes   int64
	Problem error
	Basis   basis.Basis
}

// dropReplicasOption is the command that drains a node whose replicas cannot be placed elsewhere. The console does
// not offer this option.
const dropReplicasOption = "barnabas cluster drain --lower-replication-factor"

// existingNode returns the broker that the URL path names, if the caller may perform operation o on the cluster.
func (r *request) existingNode(o acl.Operation) (model.NodeID, error) {
	id, err := r.nodeID()
	if err = cmp.Or(err, r.requireOnCluster(o)); err != nil {
		return 0, err
	}
	nodes, err := health.Nodes(r.ctx, r.caller.Cluster(), time.Now())
	if err == nil && !slices.ContainsFunc(nodes, func(n *health.Node) bool { return n.ID == id }) {
		err = gateway.Errorf(404, "the cluster has no node %d", id)
	}
	return id, err
}

func (r *request) showDrainPlan() error {
	id, err := r.existingNode(acl.Describe)
	if err != nil {
		return err
	}
	if err := r.requireController(); err != nil {
		return err
	}
	plan, report, err := reassign.PlanDrain(r.ctx, r.planReader(), id)
	if err != nil {
		return err
	}
	r.warn("the sizes", plan.Gaps)
	page := drainPage{DrainReport: report, Problem: report.Incomplete(dropReplicasOption)}
	if page.Basis, err = r.basisOfPlans(); err != nil {
		return err
	}
	var moves []reassign.PlannedMove
	for _, m := range plan.Moves {
		moves = append(moves, reassign.PlannedMove{Topic: m.Topic, Partition: m.Index, From: m.From, To: m.Replicas, Bytes: m.Bytes})
		page.Bytes += m.Bytes * int64(len(m.New()))
	}
	page.Rows = paginate(r, moves)
	return r.show("drain", fmt.Sprint("Drain node ", id), page)
}

func (r *request) startDrain() error {
	id, err := r.existingNode(acl.Alter)
	if err != nil {
		return err
	}
	question := confirmation{Title: fmt.Sprint("Drain node ", id), Button: "Start drain", Effects: []string{
		"This moves the node's replicas and leadership to other nodes. It gets no new replicas until you end the drain.",
	}}
	question.Preview = r.urlWithoutToken()
	return r.startJob(question, func(ctx context.Context, a *admin.Client, o reassign.Options) error {
		report, err := reassign.Drain(ctx, a, id, false, o)
		if err != nil {
			return err
		}
		return report.Incomplete(dropReplicasOption)
	})
}

func (r *request) endDrain() error {
	id, err := r.existingNode(acl.Alter)
	if err == nil {
		err = reassign.EndDrain(r.ctx, r.writer(), id)
	}
	if err != nil {
		return err
	}
	return r.done("/console/cluster", "saved")
}

func (r *request) basisOfPlans() (basis.Basis, error) {
	nodes, err := health.Nodes(r.ctx, r.caller.Cluster(), time.Now())
	return reassign.BasisOf(nodes), err
}

// startJob asks the user for confirmation, and then calls run in the background with the caller's permissions. The
// title of question becomes the name of the job.
func (r *request) startJob(question confirmation, run func(context.Context, *admin.Client, reassign.Options) error) error {
	throttle, err := units.ParseByteRate(cmp.Or(r.field("throttle"), "0"))
	if err != nil || throttle < 0 || throttle > math.MaxInt64/2 || r.field("throttle") != "" && throttle < 1 {
		return badInput("throttle %q: want bytes per second, such as 50MB", r.field("throttle"))
	}
	if question.Basis, err = r.basisOfPlans(); err != nil {
		return err
	}
	title := question.Title
	question.Title += "?"
	return r.confirm(question, func() error {
		client := r.caller.Connect()
		err := r.jobs.start(r.stopping, title, r.caller.User, func(ctx context.Context, progress func(reassign.Progress)) error {
			defer client.Close()
			return run(ctx, admin.New(client), reassign.Options{Throttle: int64(throttle), Progress: progress})
		})
		if err != nil {
			client.Close()
			return err
		}
		r.plans.clear()
		return r.done(reassignmentsURL, "started")
	})
}
