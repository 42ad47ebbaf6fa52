package process

import (
	"fmt"
	"slices"
	"testing"
)

// Releasing a page that differs from the file would corrupt the process.
func TestOnlyUnmodifiedPagesAreReleased(t *testing.T) {
	smaps := ""
	for i, m := range []struct {
		mode, file         string
		anonymous, swapped int
	}{
		{"r-xp", "/opt/my app", 0, 0},
		{"r--p", "/opt/my app", 4, 0},
		{"r--p", "/opt/my app", 0, 4},
		{"rw-p", "/opt/my app", 0, 0},
		{"r--p", "/other/opt/my app", 0, 0},
		{"r--p", "/opt/my app", 0, 0},
	} {
		smaps += fmt.Sprintf("%08x-%08x %s 00000000 fe:00 7    %s\nRss:   4 kB\nAnonymous:   %d kB\nSwap:   %d kB\nVmFlags: rd\n",
			i<<12, (i+1)<<12, m.mode, m.file, m.anonymous, m.swapped)
	}
	if got := unmodifiedMappings(smaps, "/opt/my app"); !slices.Equal(got, []mapping{{0, 0x1000}, {0x5000, 0x6000}}) {
		t.Errorf("%x", got)
	}
}
