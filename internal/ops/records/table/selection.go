package table

import "github.com/barnabas-log/barnabas/internal/schema/jsonscan"

// maxRememberedMembers bounds the memory for an object that uses ids as names.
const maxRememberedMembers = 1024

// selection finds the fields of all columns in one pass over an object. A search for each would take the square of their number.
type selection struct {
	// value is the field in the current record.
	value    jsonscan.Value
	children []*selection
	byName   map[string]*selection
	// last has the members of the previous object. The next one usually has the same names in that order, which spares the lookups.
	last []rememberedMember
}

type rememberedMember struct {
	name []byte
	// selected is nil for a member that no column needs.
	selected *selection
}

// add returns the selection for the field to which the names lead.
func (s *selection) add(names []string) *selection {
	for _, name := range names {
		if s.byName == nil {
			s.byName = map[string]*selection{}
		}
		if s.byName[name] == nil {
			s.byName[name] = new(selection)
			s.children = append(s.children, s.byName[name])
		}
		s = s.byName[name]
	}
	return s
}

// fill sets the values of all children from s.value. If a name is repeated, its last value applies.
func (s *selection) fill() {
	for _, child := range s.children {
		child.value = jsonscan.Value{}
	}
	if s.value.Kind() == jsonscan.Object {
		position := 0
		for name, value := range s.value.Members() {
			if child := s.childNamed(name.Text(), position); child != nil {
				child.value = value
			}
			position++
		}
	}
	for _, child := range s.children {
		if len(child.children) > 0 {
			child.fill()
		}
	}
}

func (s *selection) childNamed(name []byte, position int) *selection {
	const maxRememberedBytes = 256
	if position < len(s.last) && string(s.last[position].name) == string(name) {
		return s.last[position].selected
	}
	child := s.byName[string(name)]
	if position > len(s.last) || position >= maxRememberedMembers || len(name) > maxRememberedBytes {
		return child
	}
	if position == len(s.last) {
		s.last = append(s.last, rememberedMember{})
	}
	s.last[position] = rememberedMember{append(s.last[position].name[:0], name...), child}
	return child
}
