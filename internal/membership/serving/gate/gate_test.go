package gate

import (
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/membership/serving"
	"github.com/barnabas-log/barnabas/model"
)

// BenchmarkHealthyLeader asks for a partition with three replicas.
func BenchmarkHealthyLeader(b *testing.B) {
	g := New(1, new(config.Broker))
	later := g.Now() + time.Hour
	g.Update(func(s *serving.State) { s.StartLeases(later) })
	g.contactOf(2).fetchedAt.advance(later)
	g.contactOf(3).fetchedAt.advance(later)
	p := &metadata.Partition{Leader: 1, ISR: []model.NodeID{1, 2, 3}}
	for name, kind := range map[string]serving.Kind{"acks=all": serving.Write, "acks=1": serving.LeaderWrite} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if g.View().Decide(serving.Question{Kind: kind, Partition: p}) != serving.Serve {
					b.Fatal("the request is not served")
				}
			}
		})
	}
}
