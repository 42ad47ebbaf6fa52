package controller

import (
	"reflect"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/nodehealth"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// HealthPolicy returns the settings for demotions and leases. Both need every node to take part.
func (r Rules) HealthPolicy(image *metadata.Image) nodehealth.Policy {
	if !r.knowsDemotions(image) {
		return nodehealth.Policy{}
	}
	c := r.effective(image)
	unclean := func(t *metadata.Topic) bool {
		return electsUnclean(image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: t.Name}), c.Topic.UncleanElection)
	}
	return nodehealth.Policy{Automatic: c.Cluster.NodeHealth, Manual: c.Cluster.Demoted, ElectsUnclean: unclean}
}

// Fence fences brokers in one batch, so that none of them is elected leader.
func (r Rules) Fence(image *metadata.Image, outages []nodehealth.Outage) []metadata.Record {
	var fenced []*metadata.Broker
	for _, o := range outages {
		next := *image.Broker(o.Node)
		next.Fenced = true
		fenced = append(fenced, &next)
	}
	r.listsFenced = r.HealthPolicy(image).Automatic
	return r.changeBrokers(image, fenced...)
}

// Demote records demotions and their ends. [Liveness.ApplyHealth] then changes the partitions.
func Demote(image *metadata.Image, verdicts []nodehealth.Verdict) (records []metadata.Record) {
	for _, v := range verdicts {
		m := wire.NewBrokerRegistrationChangeRecord()
		m.BrokerID, m.BrokerEpoch, m.Demotion = int32(v.Node), image.Broker(v.Node).Epoch, wire.BrokerRegistrationChangeRecordDemotion(v.Wire())
		records = append(records, metadata.Record{Message: m, Version: brokerChangeVersion})
	}
	return records
}

// condition is what ApplyHealth knows of a broker besides the partitions. The zero value is healthy.
type condition struct {
	isDemoted, isImpaired, isLeaving bool
	// isOverdue says that a demoted broker has had its time to hand over.
	isOverdue bool
	// isGone says that the broker has been fenced for a whole session timeout. hasStalled says that its disk has just
	// stalled, so that its replicas may rejoin the ISRs without a throttle.
	isGone, hasStalled bool
	// cutFrom is [nodehealth.Judge.CutFrom].
	cutFrom []model.NodeID
	// farBehind are the followers that are [nodehealth.FarBehind], once the broker would be replaced without a handover.
	farBehind []model.NodeID
}

// settledHealth is the input for which ApplyHealth last found nothing to do. It saves most scans of the partitions.
type settledHealth struct {
	end        model.Offset
	conditions map[model.NodeID]condition
	// isIdle says that no broker or replica was demoted, so that only a change of the conditions needs another scan.
	isIdle bool
}

// ApplyHealth brings the partitions in line with the demotions in the image and with the state of the disks. Replicas that
// leave an ISR rejoin it through AlterPartition. The caller repeats the call until there are no more records.
// revokeLease is [nodehealth.Judge.RevokeLease].
func (l *Liveness) ApplyHealth(image *metadata.Image, revokeLease func(model.NodeID) bool, now time.Time) (records []metadata.Record) {
	conditions := l.conditions(image, revokeLease, now)
	if was := l.settled; was.end > 0 && reflect.DeepEqual(conditions, was.conditions) && (was.isIdle || was.end == image.End()) {
		return nil
	}
	policies, steppingDown := l.rules.policies(image), map[model.NodeID]bool{}
	isIdle := !slices.ContainsFunc(image.Brokers(), (*metadata.Broker).IsDemoted)
	image.Topics("", func(t *metadata.Topic) bool {
		of := policies(t)
		for i, p := range t.Partitions {
			isAffected := len(p.Demoted) > 0 || slices.ContainsFunc(p.Replicas, func(n model.NodeID) bool {
				return conditions[n].isDemoted || conditions[n].isImpaired || conditions[n].hasStalled
			})
			isIdle = isIdle && !isAffected
			steppingDown[p.Leader] = steppingDown[p.Leader] || p.SteppingDown
			if !isAffected || len(records) >= maxAlteredPartitions {
				continue
			}
			v := newPartitionUpdate(image, of, t, int32(i))
			v.listDemoted(conditions)
			v.ISR = slices.DeleteFunc(slices.Clone(p.ISR), func(n model.NodeID) bool {
				isKept := n == p.Leader && nodehealth.KeepsLeader(p, conditions[n].farBehind) && l.rules.storage(n).Stalled
				return conditions[n].isImpaired && !isKept && l.rules.hasHealthierISRMember(image, p, n)
			})
			v.handedOver = conditions[p.Leader].isOverdue && slices.Contains(v.Demoted, p.Leader)
			records = append(records, v.build()...)
		}
		return true
	})
	for _, b := range image.Brokers() {
		s := l.sessionOf(b)
		s.hasStalled = s.hasStalled && len(records) > 0
		if !b.IsDemoted() || !steppingDown[b.ID] {
			s.steppingDownSince = time.Time{}
		} else if s.steppingDownSince.IsZero() {
			s.steppingDownSince = now
		}
	}
	// A further directory can fill up without a change of the conditions.
	hasImpaired := slices.ContainsFunc(image.Brokers(), func(b *metadata.Broker) bool { return conditions[b.ID].isImpaired })
	if l.settled = (settledHealth{}); len(records) == 0 && !hasImpaired {
		l.settled = settledHealth{image.End(), conditions, isIdle}
	}
	return records
}

// isLeaving reports whether a broker should leave its ISRs as soon as other replicas can take its place.
func (r Rules) isLeaving(id model.NodeID) bool {
	return r.storage(id).Impaired() || r.Leaving != nil && r.Leaving(id)
}

// conditions returns the conditions of all brokers.
func (l *Liveness) conditions(image *metadata.Image, revokeLease func(model.NodeID) bool, now time.Time) map[model.NodeID]condition {
	all, sessionTimeout := map[model.NodeID]condition{}, l.rules.effective(image).Cluster.SessionTimeout
	for _, b := range image.Brokers() {
		c := condition{isDemoted: b.IsDemoted()}
		s := l.sessionOf(b)
		s.hasStalled = s.hasStalled || l.rules.storage(b.ID).Stalled
		c.isGone = s.trackFencing(b, sessionTimeout, now)
		c.hasStalled = s.hasStalled && !b.Fenced && l.rules.HealthPolicy(image).Automatic
		if c.isDemoted && l.rules.CutFrom != nil {
			c.cutFrom = l.rules.CutFrom(b.ID)
		}
		if !b.Fenced {
			c.isImpaired, c.isLeaving = l.rules.storage(b.ID).Impaired(), l.rules.isLeaving(b.ID)
		}
		since, limit := s.steppingDownSince, nodehealth.HandoverTime(b.Demotion.Cause)
		if c.isDemoted && (limit == 0 || !since.IsZero()) {
			c.isOverdue = revokeLease(b.ID) && now.Sub(since) >= limit
		}
		hadItsTime := c.isDemoted && (c.isOverdue || now.Sub(time.UnixMilli(b.Demotion.SinceMillis)) >= limit)
		if l.rules.Lags != nil && (hadItsTime || c.isImpaired) {
			c.farBehind = nodehealth.FarBehind(l.rules.Lags(b.ID))
		}
		all[b.ID] = c
	}
	return all
}

// knowsDemotions reports whether no broker or voter runs Kafka or an earlier release.
func (r Rules) knowsDemotions(image *metadata.Image) bool {
	return image.SupportsNodeHealth() && !r.hasKafkaVoter(image)
}
