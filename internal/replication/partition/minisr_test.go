package partition

import (
	"errors"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/replication/isr"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
)

// acks=all is rejected if the ISR is below min.insync.replicas, at whichever level that setting is configured. It is
// never rejected merely because the replication factor is below the setting.
func TestMinInSyncReplicasSetting(t *testing.T) {
	two := map[string]string{"min.insync.replicas": "2"}
	f := func(what string, replicas []model.NodeID, options []string, all, topic map[string]string, want error) {
		t.Helper()
		b, _, err := config.Load(config.Sources{Flags: map[string]string{"log.dirs": "/data"}, Options: options, MemoryBytes: 1 << 30})
		if err == nil {
			b, err = b.WithDynamic(nil, all)
		}
		if err != nil {
			t.Fatal(err)
		}
		c, err := config.ResolveTopic(b, topic)
		if err != nil {
			t.Fatal(err)
		}
		p := open(t, vfs.NewMem(), &c)
		p.Assign(isr.Assignment{Epoch: 2, Leader: 1, ISR: []model.NodeID{1}, Replicas: replicas})
		one := func() record.Batch { return batch(t, record.BuilderOptions{}, "x") }
		if _, err := p.Append(one(), true, now); !errors.Is(err, want) {
			t.Errorf("%s: acks=all: %v, want %v", what, err, want)
		}
		if _, err := p.Append(one(), false, now); err != nil {
			t.Errorf("%s: acks=1: %v", what, err)
		}
	}
	both := []model.NodeID{1, 2}
	f("not set", both, nil, nil, nil, nil)
	f("set on the topic", both, nil, nil, two, ErrNotEnoughReplicas)
	f("set in the broker's file", both, []string{"min.insync.replicas=2"}, nil, nil, ErrNotEnoughReplicas)
	f("set as cluster-wide default", both, nil, two, nil, ErrNotEnoughReplicas)
	f("overridden by the topic", both, nil, two, map[string]string{"min.insync.replicas": "1"}, nil)
	f("there is one replica", both[:1], nil, nil, two, nil)
}
