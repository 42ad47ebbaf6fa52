package health

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/kraft/planner"
	"github.com/barnabas-log/barnabas/internal/kraft/survival"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/placement/survey"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/internal/private/finding"
	"github.com/barnabas-log/barnabas/internal/private/healthcheck"
	"github.com/barnabas-log/barnabas/model"
)

// Assess returns the whole report for a snapshot with [Needs]. Without the settings of the topics, it lacks the chain roles, and what the
// cluster would survive. It uses b only if the balancer's plan is older than the snapshot.
func Assess(ctx context.Context, b cluster.Broker, s *snapshot.Snapshot, now time.Time) *Cluster {
	h := Summarize(s, now)
	if s.TopicSettings != nil {
		h.checkTopics(s)
	}
	h.checkDisks(s.LogDirs)
	if h.Controller == model.NoNode { // The voters are unknown, and nothing can fail over anyway.
		return h
	}
	if s.TopicSettings != nil {
		h.checkSettings(s.Metadata, s.BrokerSettings)
		h.checkPlacement(ctx, b, survey.Of(s, now))
	} else if balancer := survey.BalancerIn(s.Controller.Quorum); balancer != nil {
		h.attachBalancer(balancer)
	}
	return h
}

func (h *Cluster) checkTopics(s *snapshot.Snapshot) {
	h.topics = make(map[string]topicSettings, len(s.TopicSettings))
	for name, values := range s.TopicSettings {
		h.topics[name] = topicSettingsOf(name, values)
	}
	for i := range s.Metadata.Topics {
		if t := &s.Metadata.Topics[i]; t.Name != nil && h.topics[*t.Name].isChained {
			h.countRoles(t)
		}
	}
	h.findUnderMinISR(s.Metadata)
}

// checkPlacement adds what the cluster would survive, and the planner's goals.
func (h *Cluster) checkPlacement(ctx context.Context, b cluster.Broker, s *survey.Survey) {
	h.layout = s.Cluster
	a := survival.New(s.Cluster.Nodes)
	h.addPartitionsTo(a)
	h.Survival = a.Report()
	if h.IsAtRisk() && len(h.Problems) == 0 { // Beside a problem, the risk is only its effect.
		h.report(healthcheck.AtRisk, wholeCluster, "add replicas or voters, or spread them over the racks", "the cluster would not survive every loss of one node or rack")
	}
	if s.Balancer == nil {
		h.reportGoals(planner.Findings(s.Cluster, s.Policy))
		return
	}
	h.attachBalancer(h.awaitCurrentPlan(ctx, b, s.Balancer))
}

// ReadGoals adds the balancer's state and the goals that its latest plan found unmet. It costs one small request.
func (h *Cluster) ReadGoals(ctx context.Context, b cluster.Broker) error {
	s, err := survey.Balancer(ctx, b)
	if s != nil {
		h.attachBalancer(s)
	}
	return err
}

const (
	// planTimeout bounds the wait for a plan that covers the latest metadata. A large cluster plans less often.
	planTimeout      = 2 * time.Second
	planPollInterval = 50 * time.Millisecond
)

// awaitCurrentPlan keeps a report that is made right after a change from describing the cluster as it was before.
func (h *Cluster) awaitCurrentPlan(ctx context.Context, b cluster.Broker, s *planner.Status) *planner.Status {
	// A silent node has already used up the time for a prompt report, and the cluster is about to change again.
	if slices.ContainsFunc(h.Findings, func(f finding.Finding) bool { return f.Kind == healthcheck.DisksUnchecked }) {
		return s
	}
	ctx, cancel := context.WithTimeout(ctx, planTimeout)
	defer cancel()
	for int64(s.PlannedOffset) < h.metadataEnd && len(h.Problems) == 0 {
		backoff.Sleep(ctx, planPollInterval)
		next, _ := survey.Balancer(ctx, b)
		if next == nil { // The time is up, or the controller has failed.
			break
		}
		s = next
	}
	return s
}

func (h *Cluster) attachBalancer(s *planner.Status) {
	h.Balancer = newBalancer(s)
	h.reportGoals(s.Findings)
	if s.PlannedOffset == 0 { // A single broker needs no plan, and reports the end of the log.
		h.report(healthcheck.GoalUnmet, wholeCluster, "ask again in a moment", "the controller has not checked the placement of replicas yet")
	}
	if s.Paused {
		h.report(healthcheck.BalancerPaused, wholeCluster, "unless a backup is running: barnabas cluster rebalance --resume", "lost replicas are not rebuilt while the balancer is paused")
	}
	const remedy = "check the throttle, and the log of the target node"
	stalled := slices.DeleteFunc(slices.Clone(s.Moves), func(m planner.Progress) bool { return !m.IsStalled() })
	if len(stalled) > 0 {
		m := stalled[0]
		h.report(healthcheck.MoveStalled, wholeCluster, remedy, "%s stalled, such as that of %s-%d (%s)", phrase.Plural(int64(len(stalled)), "move is", "moves are"), m.Topic, m.Partition, DescribeMove(m))
	} else if i := slices.IndexFunc(s.Moves, func(m planner.Progress) bool { return m.StalledSeconds > 0 }); i >= 0 {
		m := s.Moves[i]
		h.report(healthcheck.GoalUnmet, wholeCluster, remedy, "the move of %s-%d has made no progress for %s", m.Topic, m.Partition, phrase.Duration(time.Duration(m.StalledSeconds)*time.Second))
	}
}

// imbalance is the priority of the goals that concern only how even the load is.
const imbalance = 4

// reportGoals adds one finding for each kind of goal and obstacle, because the planner has one for each node or topic.
// All kinds of imbalance share a finding.
func (h *Cluster) reportGoals(findings []planner.Finding) {
	type class struct {
		kind     planner.Reason
		obstacle planner.Obstacle
	}
	var order []class
	groups := map[class][]planner.Finding{}
	for _, f := range findings {
		c := class{f.Kind, f.Obstacle}
		if f.Priority == imbalance {
			c.kind = ""
		}
		if groups[c] == nil {
			order = append(order, c)
		}
		groups[c] = append(groups[c], f)
	}
	for _, c := range order {
		all := groups[c]
		first := all[max(0, slices.IndexFunc(all, func(f planner.Finding) bool { return f.Node != model.NoNode }))]
		more := ""
		if len(all) > 1 {
			more = fmt.Sprintf("; %d more like it", len(all)-1)
		}
		if first.Remedy() != "" {
			h.report(healthcheck.RepairBlocked, wholeCluster, first.Remedy(), "%s%s", first, more)
		} else {
			h.report(healthcheck.GoalUnmet, wholeCluster, "see the plan with: barnabas cluster rebalance --dry-run", "%s%s", first, more)
		}
	}
}

// Verdict sums up the report. Problems make a cluster unhealthy. Warnings, and a loss that a cluster of three or more
// brokers would not survive, only mean that not all is well.
func (h *Cluster) Verdict() string {
	switch {
	case len(h.Problems) > 0:
		return phrase.Count(len(h.Problems), "problem")
	case h.IsAtRisk():
		return "in sync, but at risk"
	case len(h.Warnings) > 0:
		return "in sync, with " + phrase.Count(len(h.Warnings), "warning")
	}
	return "all is well"
}

// IsAtRisk reports whether the cluster has enough brokers to survive the loss of a node or rack, but would not.
func (h *Cluster) IsAtRisk() bool {
	return h.Survival != nil && !h.Survival.Survives() && len(h.Nodes) >= 3
}

// DescribeSurvival returns what the cluster would survive, or "" if that is unknown or it has a single node.
func (h *Cluster) DescribeSurvival() string {
	if h.Survival == nil || len(h.Nodes)+len(h.Controllers) < 2 {
		return ""
	}
	isPartial := slices.ContainsFunc(h.Nodes, func(n *Node) bool { return n.Hidden > 0 })
	return h.Survival.String() + phrase.If(!h.Survival.Survives(), h.DemotionCaveat()) +
		phrase.If(len(h.Texts(healthcheck.NoFollowerAwaited)) > 0, " The latest records of some acks=1 producers would be lost, because their followers lag.") +
		phrase.If(isPartial, " This leaves out the topics that you may not describe.")
}
