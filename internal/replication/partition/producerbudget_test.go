package partition

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// Nothing enforces the budget while a node opens its partitions, so they must not load far more than it allows.
func TestPartitionsLoadFewProducersOnceTheBudgetIsExceeded(t *testing.T) {
	fs, c, budget := vfs.NewMem(), topicConfig(t), NewProducerBudget(2000*producerBytes)
	p := open(t, fs, c)
	for id := range model.ProducerID(1500) {
		if _, err := p.Append(batch(t, record.BuilderOptions{Producer: &record.Producer{ID: id}}, "x"), true, now); err != nil {
			t.Fatal(err)
		}
	}
	flush(t, p)
	for _, want := range []int{1500, 1500, maxLoadedProducers} {
		p.Close()
		p = open(t, fs, c, func(o *Options) { o.ProducerBudget = budget })
		if loaded, err := p.Producers(); err != nil || len(loaded) != want || loaded[want-1].ID != 1499 {
			t.Fatalf("loaded %d producers, want the newest %d: %v", len(loaded), want, err)
		}
	}
}
