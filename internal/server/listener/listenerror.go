package listener

import (
	"errors"
	"fmt"
	"syscall"
)

// ExplainListenError adds advice to a listen error. key is the setting that holds the address.
func ExplainListenError(err error, key string) error {
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%w: stop the process that uses the port, or choose another port (%s)", err, key)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("%w: not an address of this machine; use a local address, or 0.0.0.0 (%s)", err, key)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("%w: ports below 1024 require root privileges; choose another port (%s)", err, key)
	}
	return err
}
