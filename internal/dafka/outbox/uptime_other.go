//go:build !linux

package outbox

import "time"

// systemUptime returns 0, because each start counts as a reboot on these systems.
func systemUptime() time.Duration { return 0 }
