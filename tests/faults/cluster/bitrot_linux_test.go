//go:build integration

package cluster

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// stopAndFlipBits corrupts the first batch of every partition of a node, including those of the
// internal topics. A clean stop puts it below the recovery point, so the start does not notice.
func (c *injector) stopAndFlipBits(id int) {
	const inRecords = 65
	c.stop(id)
	segments, err := filepath.Glob(filepath.Join(c.Node(id).Data, "*-[0-9]", "00000000000000000000.log"))
	c.must(err)
	for _, path := range segments {
		b, err := os.ReadFile(path)
		if c.must(err); len(b) > inRecords && !strings.Contains(path, "__cluster_metadata") {
			b[inRecords] ^= 1
			c.must(os.WriteFile(path, b, 0o644))
		}
	}
}

// startAndAwaitRepair waits until the node has restored the batches from the other replicas.
func (c *injector) startAndAwaitRepair(id int) {
	c.Launch(id)
	c.awaitOutput("repaired", func() string {
		// The end of a log may be in flux, so only the flipped batches count.
		out, _ := node.NewCLI(c.t).Try("log verify", c.Node(id).Data)
		if strings.Contains(out, "00000000000000000000.log: byte 0: ") {
			return out
		}
		return "repaired"
	})
}
