package bridge

import (
	"context"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/dafka/bridgestate"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

func entriesOf(image *metadata.Image, topic string) []string {
	return config.ProducersOf(image.Config(metadata.Resource{Type: metadata.ResourceTopic, Name: topic}))
}

func isRetiredBranch(image *metadata.Image, p rfc46.Partition) bool {
	origin, _ := p.Origin()
	return origin != p && bridgestate.IsRetiredBranch(entriesOf(image, p.Subject), p)
}

// isOwnBranch reports whether p is a branch of a published partition, or one that a retired partition has. Neither is a new producer.
func (t *table) isOwnBranch(p rfc46.Partition) bool {
	origin, _ := p.Origin()
	of := t.byPartition[origin]
	return origin != p && of != nil && (of.published || isRetiredBranch(t.image, p))
}

// queueSplit has a partition retired. The state machine takes none of its records meanwhile, and the other partitions continue.
func (a *admission) queueSplit(p *meshPartition, s rfc46.Split) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.splits[p] = s
	a.hasSplits.Wake()
}

// retire asks the controller to retire the queued partitions. A later head repeats what fails, or what an older controller ignores.
func (a *admission) retire(ctx context.Context) {
	a.mu.Lock()
	splits := a.mu.splits
	a.mu.splits = map[*meshPartition]rfc46.Split{}
	a.mu.Unlock()
	b, q := a.bridge, assignmentRequest{MaxPartitions: a.bridge.opts.MaxPartitions}
	parts := slices.Collect(maps.Keys(splits))
	for _, p := range parts {
		q.Retirements = append(q.Retirements, p.state.Retirement(splits[p]))
	}
	if err := a.requestRetirements(ctx, q); err != nil && ctx.Err() == nil && a.mayLog() {
		b.opts.Log.Error("cannot assign partitions to dafka producers", "err", err)
	}
	for i, p := range parts {
		r := q.Retirements[i]
		isRetired := isRetiredBranch(b.currentTable().image, r.RetiredBranch())
		p.hasBranch.Store(!isRetired)
		if b.writer.resume(p); isRetired {
			b.opts.Log.Warn("sequence numbers were used twice, continuing in a new partition",
				"topic", p.Subject, "partition", p.Index, "producer", p.Address, "from", r.From, "branch", r.RetiredBranch().Address)
		}
	}
}

func (a *admission) requestRetirements(ctx context.Context, q assignmentRequest) error {
	if len(q.Retirements) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, admissionTimeout)
	defer cancel()
	reply, err := requestAssignment(ctx, a.bridge.opts.ToController, q)
	if err != nil {
		return err
	}
	for _, r := range reply.Rejected {
		if a.mayLog() {
			a.bridge.opts.Log.Error("cannot give up a branch, not storing further records of its partition", "topic", r.Subject, "producer", r.Address, "err", r.Reason)
		}
	}
	return a.bridge.awaitImage(ctx, reply.Offset)
}
