// Package testport provides addresses for tests that must know a server's port before the server starts.
package testport

import (
	"net"
	"testing"

	"github.com/barnabas-log/barnabas/internal/lib/ports"
)

// Reserve returns a loopback address that refuses connections until a server listens on it. On Linux, the port stays reserved
// until the test ends. A port that was only opened and closed could go to another test, or stay open in a starting child process.
func Reserve(t testing.TB) string {
	t.Helper()
	address := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	release, err := ports.Reserve(address)
	if err != nil {
		t.Fatal(err)
	}
	if release != nil {
		t.Cleanup(release)
		return address.String()
	}
	l, err := net.ListenTCP("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}
