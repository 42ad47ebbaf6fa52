package process

import (
	"fmt"
	"net"
	"os"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/lib/ports"
)

var portsTried atomic.Int32

// FreePort returns an unused port on 127.0.0.1, a different one each time. It is below the ephemeral range, because an
// outgoing connection could otherwise take it while its broker is down.
func FreePort() (int, error) {
	const first, count = 20_000, 10_000
	const spacing = 613 // Keeps apart the ports of test programs that run at the same time.
	var err error
	for range count {
		port := first + (os.Getpid()%count*spacing+int(portsTried.Add(1)))%count
		var l net.Listener
		if l, err = net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			ports.ShutDown(l.(*net.TCPListener))
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free port: %w", err)
}

// FreeAddr returns 127.0.0.1 with a free port.
func FreeAddr() (string, error) {
	port, err := FreePort()
	return fmt.Sprint("127.0.0.1:", port), err
}
