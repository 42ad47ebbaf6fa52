package node

import (
	"fmt"

	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// FreePort is [process.FreePort] for tests.
func FreePort(t T) int {
	t.Helper()
	port, err := process.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// FreePorts returns n free ports.
func FreePorts(t T, n int) (ports []int) {
	t.Helper()
	for range n {
		ports = append(ports, FreePort(t))
	}
	return ports
}

// FreeAddr returns 127.0.0.1 with a free port.
func FreeAddr(t T) string {
	t.Helper()
	return fmt.Sprint("127.0.0.1:", FreePort(t))
}
