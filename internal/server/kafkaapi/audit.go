package kafkaapi

import (
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/security/acl"
)

const (
	// maxAudited is the longest resource name that is logged. Any topic name fits.
	maxAudited = 256
	// maxDeniedUsers is the number of users whose denials are logged per logWindow, which allows at most a hundred
	// lines a second.
	maxDeniedUsers = 100
)

// audit logs denied operations, and allowed operations that change something.
func (s *session) audit(c *call, o acl.Operation, t acl.ResourceType, name string, v acl.Decision) {
	line := func() []any {
		return []any{"user", c.user, "host", c.host, "operation", o, "type", t, "name", name[:min(len(name), maxAudited)], "api", c.Key}
	}
	if v.Allowed {
		if o == acl.Create || o == acl.Delete || o == acl.Alter || o == acl.AlterConfigs {
			s.opts.Log.Info("access allowed", line()...)
		}
		return
	}
	switch tell, omitted := s.denials.shouldLog(c.user, s.opts.Now()); {
	case omitted > 0:
		s.opts.Log.Warn("access denied", append(line(), "omitted", omitted)...)
	case tell:
		s.opts.Log.Warn("access denied", line()...)
	}
}

// auditChange logs a change to credentials or ACLs.
func (s *session) auditChange(c *call, what string, attributes ...any) {
	s.opts.Log.Info(what, append([]any{"user", c.user, "host", c.host}, attributes...)...)
}

func (s *session) auditACL(c *call, what string, r *acl.Binding) {
	s.auditChange(c, what, "permission", r.Permission, "principal", r.Principal, "from", r.Host, "operation", r.Operation, "type", r.Type, "pattern", r.Pattern, "name", r.Name)
}

// denialLog rate-limits denial logging per user, so that one noisy user cannot hide the others.
type denialLog struct {
	mu      sync.Mutex
	until   time.Time
	logged  map[string]int // Lines logged per user in the current window.
	omitted int            // Denials suppressed since the last logged one.
}

// shouldLog reports whether to log a denial, and if so how many were suppressed before it.
func (r *denialLog) shouldLog(user string, now time.Time) (tell bool, omitted int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.logged == nil || now.After(r.until) {
		r.until, r.logged = now.Add(logWindow), map[string]int{}
	}
	if n := r.logged[user]; n >= logInWindow || n == 0 && len(r.logged) >= maxDeniedUsers {
		r.omitted++
		return false, 0
	}
	r.logged[user]++
	omitted, r.omitted = r.omitted, 0
	return true, omitted
}
