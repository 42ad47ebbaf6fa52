//go:build integration

package dafka

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

func TestFullStoreStopsFetching(t *testing.T) {
	if !node.OwnMounts(t) {
		return
	}
	m, disk := newProcessMesh(t, 0), t.TempDir()
	node.MountTmpfs(t, disk, "100m")
	source, full := node.FreeAddr(t), node.FreeAddr(t)
	spawn(t, append([]string{"store", "--data-dir", t.TempDir(), "--http", source}, m.flags...)...)
	const records = 10_000
	m.run(strings.Repeat(strings.Repeat("x", 1000)+"\n", records), "produce", "t")
	must(t, os.WriteFile(disk+"/filler", make([]byte, 81<<20), 0o644))
	spawn(t, append([]string{"store", "--data-dir", disk + "/store", "--http", full}, m.flags...)...)
	m.await("the store is full and says what it lacks", func() bool {
		return metric(t, full, "dafka_disk_full") == 1 && metric(t, full, "dafka_lag_records") > 0
	})
	m.await("the store fetches nothing", func() bool {
		before := metric(t, source, "dafka_served_records_total")
		time.Sleep(3 * time.Second)
		return metric(t, source, "dafka_served_records_total") == before
	})
	must(t, os.Remove(disk+"/filler"))
	m.awaitReplaceable(records)
}
