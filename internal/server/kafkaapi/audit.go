package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

// audit logs denied operations, and allowed operations that change something.
func (s *session) audit(c *call, o acl.Operation, t acl.ResourceType, name string, v acl.Decision) {
	line := func() []any {
		return []any{"user", c.user, "host", c.host, "operation", o, "type", t, "name", loglimit.Shorten(name), "api", c.Key}
	}
	if v.Allowed {
		if o == acl.Create || o == acl.Delete || o == acl.Alter || o == acl.AlterConfigs {
			s.opts.Log.Info("access allowed", line()...)
		}
		return
	}
	s.denials.Log(c.user, s.opts.Now(), s.opts.Log.Warn, "access denied", line()...)
}

// auditChange logs a change, and who made it.
func (s *session) auditChange(c *call, what string, attributes ...any) {
	s.opts.Log.Info(what, append([]any{"user", c.user, "host", c.host}, attributes...)...)
}

// auditFrequent is auditChange for what a client may do thousands of times. It limits each user's lines of each kind.
func (s *session) auditFrequent(c *call, what string, attributes ...any) {
	s.changes.Log(what+c.user, s.opts.Now(), func(what string, attributes ...any) { s.auditChange(c, what, attributes...) }, what, attributes...)
}

func (s *session) auditACL(c *call, what string, r *acl.Binding) {
	s.auditChange(c, what, "permission", r.Permission, "principal", r.Principal, "from", r.Host, "operation", r.Operation, "type", r.Type, "pattern", r.Pattern, "name", r.Name)
}
