package metadata

import (
	"slices"
	"testing"

	"github.com/barnabas-log/barnabas/wire"
)

func TestRecoveryPrefersOldReplicasToTheTargetOfAMove(t *testing.T) {
	for lostUpTo, want := range map[int32]int32{1: 2, 2: 3} {
		m := &wire.PartitionRecord{Replicas: []int32{3, 2, 1}, Isr: []int32{1}, AddingReplicas: []int32{3}, RemovingReplicas: []int32{1}}
		if RemoveLostReplicas(m, func(id int32) bool { return id <= lostUpTo }); !slices.Equal(m.Isr, []int32{want}) {
			t.Errorf("without the nodes up to %d, the ISR is %v, want [%d]", lostUpTo, m.Isr, want)
		}
	}
}
