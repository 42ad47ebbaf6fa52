package registryapi

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/registry"
	"github.com/barnabas-log/barnabas/internal/security/acl"
)

func (q *request) getConfig() (any, error) {
	if err := q.authorize(acl.Describe, q.subject); err != nil {
		return nil, err
	}
	return q.read(func(s *registry.State) (any, error) {
		if q.flag("defaultToGlobal") {
			return s.ConfigFor(q.subject), nil
		}
		return s.OwnConfig(q.subject)
	})
}

func (q *request) setConfig() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	var body registry.ConfigUpdate
	if err := q.readBody(&body); err != nil {
		return nil, err
	}
	if err := registry.CheckAnnotationSize(body); err != nil {
		return nil, err
	}
	return q.write(func(s *registry.State) (registry.Change, error) { return s.SetConfig(q.subject, body) })
}

func (q *request) deleteConfig() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	return q.write(func(s *registry.State) (registry.Change, error) { return s.DeleteConfig(q.subject) })
}

func (q *request) getMode() (any, error) {
	if err := q.authorize(acl.Describe, q.subject); err != nil {
		return nil, err
	}
	return q.read(func(s *registry.State) (any, error) {
		if q.flag("defaultToGlobal") {
			return registry.ModeValue{Mode: s.ModeFor(q.subject)}, nil
		}
		return s.OwnMode(q.subject)
	})
}

func (q *request) setMode() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	var body registry.ModeValue
	if err := q.readBody(&body); err != nil {
		return nil, err
	}
	mode := strings.ToUpper(body.Mode)
	if mode == registry.ImportMode { // An import chooses IDs, which all subjects of the context share.
		if err := q.authorize(acl.AlterConfigs, registry.ContextOf(q.subject)); err != nil {
			return nil, err
		}
	}
	return q.write(func(s *registry.State) (registry.Change, error) { return s.SetMode(q.subject, mode, q.flag("force")) })
}

func (q *request) deleteMode() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	if q.flag("recursive") && q.subject == registry.ContextOf(q.subject) {
		return q.write(q.deleteModesInContext)
	}
	return q.write(func(s *registry.State) (registry.Change, error) { return s.DeleteMode(q.subject) })
}

// deleteModesInContext deletes the modes of a context and of all its subjects, or none if the caller lacks a right.
func (q *request) deleteModesInContext(s *registry.State) (registry.Change, error) {
	return s.DeleteModesIn(q.subject, func(scope string) error {
		if q.authorize(acl.AlterConfigs, scope) != nil { // The caller may not be allowed to know the subject's name.
			return registry.Errorf(registry.CodeForbidden, "recursive=true needs the ACL ALTER_CONFIGS on the topic of each subject with a mode")
		}
		return nil
	})
}
