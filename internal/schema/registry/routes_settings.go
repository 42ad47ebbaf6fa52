package registry

import (
	"strings"

	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/internal/web/gateway"
)

func (q *request) getConfig() (any, error) {
	if err := q.authorize(acl.Describe, q.subject); err != nil {
		return nil, err
	}
	return q.read(func(s *state) (any, error) {
		if q.flag("defaultToGlobal") {
			return s.configFor(q.subject), nil
		}
		return s.ownConfig(q.subject)
	})
}

func (q *request) setConfig() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	var body configUpdate
	if err := q.readBody(&body); err != nil {
		return nil, err
	}
	if err := checkAnnotationSize(body); err != nil {
		return nil, err
	}
	return q.write(func(s *state) (change, error) { return s.setConfig(q.subject, body) })
}

func (q *request) deleteConfig() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	return q.write(func(s *state) (change, error) { return s.deleteConfig(q.subject) })
}

func (q *request) getMode() (any, error) {
	if err := q.authorize(acl.Describe, q.subject); err != nil {
		return nil, err
	}
	return q.read(func(s *state) (any, error) {
		if q.flag("defaultToGlobal") {
			return modeValue{Mode: s.modeFor(q.subject)}, nil
		}
		return s.ownMode(q.subject)
	})
}

func (q *request) setMode() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	var body modeValue
	if err := q.readBody(&body); err != nil {
		return nil, err
	}
	mode := strings.ToUpper(body.Mode)
	if mode == importMode { // An import chooses IDs, which all subjects of the context share.
		if err := q.authorize(acl.AlterConfigs, contextOf(q.subject)); err != nil {
			return nil, err
		}
	}
	return q.write(func(s *state) (change, error) { return s.setMode(q.subject, mode, q.flag("force")) })
}

func (q *request) deleteMode() (any, error) {
	if err := q.authorize(acl.AlterConfigs, q.subject); err != nil {
		return nil, err
	}
	if q.flag("recursive") && q.subject == contextOf(q.subject) {
		return q.write(q.deleteModesInContext)
	}
	return q.write(func(s *state) (change, error) { return s.deleteMode(q.subject) })
}

// deleteModesInContext deletes the modes of a context and of all its subjects, or none if the caller lacks a right.
func (q *request) deleteModesInContext(s *state) (change, error) {
	c := change{response: modeValue{Mode: s.modeFor(q.subject)}}
	for _, scope := range s.modes.Keys() {
		if contextOf(scope) != q.subject {
			continue
		}
		if q.authorize(acl.AlterConfigs, scope) != nil { // The caller may not be allowed to know the subject's name.
			return change{}, gateway.Errorf(codeForbidden, "recursive=true needs the ACL ALTER_CONFIGS on the topic of each subject with a mode")
		}
		c.records = append(c.records, s.remove(newKey(modeKey, scope, 0))...)
	}
	return c, nil
}
