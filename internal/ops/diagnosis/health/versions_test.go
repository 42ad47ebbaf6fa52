package health

import (
	"testing"

	"github.com/barnabas-log/barnabas/internal/private/nodereport"
	"github.com/barnabas-log/barnabas/wire"
)

func TestMixedVersions(t *testing.T) {
	for first, want := range map[string]string{"0.14.0": "", "0.13.0": "Brokers run different versions: 0.13.0 on 1; 0.14.0 on 2, 3."} {
		h := &Cluster{Nodes: []*Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}} // The last one does not report.
		for i, version := range []string{first, "0.14.0", "0.14.0"} {
			h.attachLogDirs([]wire.DescribeQuorumResponseLogDirReport{{NodeID: int32(i + 1), Report: nodereport.EncodeLogDirs([]nodereport.LogDir{{Version: version}})}})
		}
		if got := h.MixedVersions(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
