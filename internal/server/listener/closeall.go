package listener

import (
	"maps"
	"slices"
)

// CloseAll closes every open connection, also those whose handler is blocked, and keeps accepting
// new ones. Options.Dropped receives why.
func (s *Server) CloseAll(cause error) {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.mu.conns))
	s.mu.Unlock()
	for _, c := range conns {
		c.close(cause)
	}
}
