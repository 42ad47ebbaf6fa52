package doctorcmd

import (
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/doctor"
	"github.com/barnabas-log/barnabas/internal/private/finding"
)

func TestReportInTwoPartsPrintsEachFindingOnce(t *testing.T) {
	findings := doctor.Results{
		{Check: "broker", Finding: finding.Finding{Severity: finding.OK, Evidence: "3 nodes"}},
		{Check: "disk", Finding: finding.Finding{Severity: finding.OK, Evidence: "fast"}},
	}
	var r report
	for i, want := range []string{"ok      broker  3 nodes\n", "ok      disk    fast\n"} {
		var got strings.Builder
		if err := r.print(&got, findings[:i+1], nil); err != nil || got.String() != want {
			t.Errorf("part %d is %q, %v; want %q", i+1, &got, err, want)
		}
	}
}
