package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

// auditor writes the log lines that say which client did what.
type auditor struct {
	*nodeView

	denials, changes loglimit.PerKey
	clientEvents     loglimit.PerKey
}

// audit logs denied operations, and allowed operations that change something.
func (a *auditor) audit(c *call, o acl.Operation, t acl.ResourceType, name string, v acl.Decision) {
	line := func() []any {
		return []any{"user", c.user, "host", c.host, "operation", o, "type", t, "name", loglimit.Shorten(name), "api", c.Key}
	}
	if v.Allowed {
		if o == acl.Create || o == acl.Delete || o == acl.Alter || o == acl.AlterConfigs {
			a.log.Info("access allowed", line()...)
		}
		return
	}
	a.denials.Log(c.user, a.now(), a.log.Warn, "access denied", line()...)
}

// auditChange logs a change, and who made it.
func (a *auditor) auditChange(c *call, what string, attributes ...any) {
	a.log.Info(what, append([]any{"user", c.user, "host", c.host}, attributes...)...)
}

// auditFrequent is auditChange for what a client may do thousands of times. It limits each user's lines of each kind.
func (a *auditor) auditFrequent(c *call, what string, attributes ...any) {
	a.changes.Log(what+c.user, a.now(), func(what string, attributes ...any) { a.auditChange(c, what, attributes...) }, what, attributes...)
}

func (a *auditor) auditACL(c *call, what string, r *acl.Binding) {
	a.auditChange(c, what, "permission", r.Permission, "principal", r.Principal, "from", r.Host, "operation", r.Operation, "type", r.Type, "pattern", r.Pattern, "name", r.Name)
}
