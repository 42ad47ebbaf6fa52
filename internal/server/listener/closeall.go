package listener

import (
	"maps"
	"slices"
)

// CloseAll closes every open connection, even one whose handler is blocked, and keeps accepting new ones. cause is
// passed to Options.Dropped.
func (s *Server) CloseAll(cause error) {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.mu.conns))
	s.mu.Unlock()
	for _, c := range conns {
		c.close(cause)
	}
}
