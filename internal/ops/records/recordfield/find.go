package recordfield

import "github.com/barnabas-log/barnabas/internal/schema/jsonscan"

// Find returns the field of a parsed key or value. It allocates nothing, because some callers visit every record of a topic.
// The result is absent if there is no such field.
func (p Path) Find(v jsonscan.Value) jsonscan.Value {
	for _, s := range p.steps {
		v = s.find(v)
	}
	return v
}

func (s step) find(parent jsonscan.Value) (found jsonscan.Value) {
	switch kind := parent.Kind(); {
	case kind == jsonscan.Object && s.index < 0:
		return parent.Get(s.name)
	case kind == jsonscan.Array && s.index >= 0:
		for i, item := range parent.Items() {
			if i == s.index {
				return item
			}
		}
	}
	return found
}

// Names returns the names of the members along the path. It returns nil if the path selects an item of an array.
func (p Path) Names() (names []string) {
	for _, s := range p.steps {
		if s.index >= 0 {
			return nil
		}
		names = append(names, s.name)
	}
	return names
}
