package zpl

import (
	"errors"
	"fmt"
	"strings"
)

// indent is the indentation of one nesting level.
const indent = "    "

// Section is a name with an optional value and children. The root has neither name nor value.
type Section struct {
	Name  string
	Value string
	// HasValue distinguishes "name =" from "name".
	HasValue bool
	// Line is the 1-based source line.
	Line     int
	Children []*Section
}

// Error is a syntax error and its line.
type Error struct {
	Line   int // 1-based.
	Reason string
}

func (e *Error) Error() string { return fmt.Sprintf("zpl: line %d: %s", e.Line, e.Reason) }

// Get returns the value at a path such as "beacon/pub_address" and reports whether there is one. If a name repeats,
// only the first section is searched.
func (s *Section) Get(path string) (string, bool) {
	if at := s.Find(path); at != nil && at.HasValue {
		return at.Value, true
	}
	return "", false
}

// Find returns the section at path, or nil. Names may contain slashes; Find follows the first child that matches.
func (s *Section) Find(path string) *Section {
	if path == "" {
		return s
	}
	for _, c := range s.Children {
		if rest, ok := strings.CutPrefix(path, c.Name); ok {
			if rest == "" {
				return c
			}
			if rest[0] == '/' {
				return c.Find(rest[1:])
			}
		}
	}
	return nil
}

// forbidden reports whether r is not allowed in a line.
func forbidden(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }

func checkName(name string) error {
	if name == "" {
		return errors.New("name missing")
	}
	for _, r := range []byte(name) {
		if !nameByte(r) {
			return fmt.Errorf("character %q in name", r)
		}
	}
	if name[0] == '/' || name[len(name)-1] == '/' {
		return fmt.Errorf("name %q starts or ends with a slash", name)
	}
	return nil
}

func nameByte(b byte) bool {
	return 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || strings.IndexByte("$-_@.&+/", b) >= 0
}
