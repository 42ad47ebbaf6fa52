package process

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// ReleaseStartupPages unmaps the executable's unmodified pages. Initializing the libraries touches pages all over the
// file, and the kernel maps their neighbors too. Most are never used again, but would count as resident memory. The pages
// stay in the page cache, and those that are needed return with a minor fault.
func ReleaseStartupPages() {
	executable, err := os.Executable()
	if err != nil {
		return
	}
	smaps, _ := os.ReadFile("/proc/self/smaps") // Without it, nothing is released.
	for _, m := range unmodifiedMappings(string(smaps), executable) {
		unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED)
	}
}

type mapping struct{ start, end uintptr }

// unmodifiedMappings returns the read-only mappings of a file that have no private pages, which relocations and a
// debugger's breakpoints create.
func unmodifiedMappings(smaps, file string) (found []mapping) {
	var candidate *mapping
	for line := range strings.Lines(smaps) {
		name, rest, _ := strings.Cut(line, " ")
		switch {
		case strings.HasPrefix(rest, "r-") && strings.HasSuffix(rest, " "+file+"\n"):
			candidate = new(mapping)
			if _, err := fmt.Sscanf(name, "%x-%x", &candidate.start, &candidate.end); err != nil {
				return nil
			}
		case (name == "Anonymous:" || name == "Swap:") && strings.TrimSpace(rest) != "0 kB":
			candidate = nil
		case name == "VmFlags:" && candidate != nil: // This line ends a mapping.
			found, candidate = append(found, *candidate), nil
		}
	}
	return found
}
