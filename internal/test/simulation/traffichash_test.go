package simulation

import (
	"fmt"
	"hash/fnv"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/seeds"
)

// logTrafficHash makes the log of a repeatable run depend on every byte that crosses the network, and on its time.
func logTrafficHash(t *testing.T, n *network) {
	if !seeds.IsRepeatable() {
		return
	}
	hash, transfers := fnv.New64a(), 0 // Such a run has one processor and no preemption.
	n.tap = func(l link, b []byte) {
		fmt.Fprint(hash, time.Now().UnixNano(), l.from, l.to)
		hash.Write(b)
		transfers++
	}
	t.Cleanup(func() { t.Logf("%d transfers have the hash %x", transfers, hash.Sum64()) })
}
