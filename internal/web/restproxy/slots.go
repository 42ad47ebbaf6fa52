package restproxy

import (
	"fmt"
	"sync"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

// consumerSlots shares http.api.max.consumers among users. A user gets a slot only while holding fewer than are free.
// One user can thus take half of the slots, and no fixed share has to suit both two users and two hundred.
type consumerSlots struct {
	total int

	mu     sync.Mutex
	used   int
	byUser map[string]int
}

func (s *consumerSlots) take(user string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch free, held := s.total-s.used, s.byUser[user]; {
	case free == 0:
		return fmt.Errorf("http.api.max.consumers (%d) is reached", s.total)
	case held >= free && user != gateway.Anonymous: // Without authentication, all clients are one user.
		return fmt.Errorf("the principal User:%s has %d consumers, and the remaining %d of http.api.max.consumers are kept for other users", user, held, free)
	case s.byUser == nil:
		s.byUser = map[string]int{}
	}
	s.used++
	s.byUser[user]++
	return nil
}

func (s *consumerSlots) release(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used--
	if s.byUser[user]--; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
}
