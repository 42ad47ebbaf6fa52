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
	// Line is the 1-based source line, or 0 if the section was not parsed.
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

// Set sets the value at path. It creates missing sections, one per path element.
func (s *Section) Set(path, value string) {
	for path != "" {
		if at := s.Find(path); at != nil {
			s = at
			break
		}
		var name string
		name, path, _ = strings.Cut(path, "/")
		next := s.Find(name)
		if next == nil {
			next = &Section{Name: name}
			s.Children = append(s.Children, next)
		}
		s = next
	}
	s.Value, s.HasValue = value, true
}

// AppendText appends the descendants of s, without comments, in a form that [Parse] reads back unchanged. It fails
// if ZPL cannot represent a name or value.
func (s *Section) AppendText(dst []byte) ([]byte, error) {
	return s.appendText(dst, 0)
}

func (s *Section) appendText(dst []byte, level int) ([]byte, error) {
	for _, c := range s.Children {
		if err := checkName(c.Name); err != nil {
			return dst, fmt.Errorf("zpl: %w", err)
		}
		for range level {
			dst = append(dst, indent...)
		}
		dst = append(dst, c.Name...)
		if c.HasValue {
			value, err := quoted(c.Value)
			if err != nil {
				return dst, fmt.Errorf("zpl: value of %q: %w", c.Name, err)
			}
			dst = append(append(dst, " = "...), value...)
		}
		var err error
		if dst, err = c.appendText(append(dst, '\n'), level+1); err != nil {
			return dst, err
		}
	}
	return dst, nil
}

// quoted returns v as it is written in ZPL, quoted only if necessary.
func quoted(v string) (string, error) {
	if at := strings.IndexFunc(v, forbidden); at >= 0 {
		return "", fmt.Errorf("control character at byte %d", at)
	}
	bare := v != "" && v == strings.Trim(v, " \t") && !strings.Contains(v, "#") && v[0] != '"' && v[0] != '\''
	switch {
	case bare:
		return v, nil
	case !strings.Contains(v, `"`):
		return `"` + v + `"`, nil
	case !strings.Contains(v, `'`):
		return `'` + v + `'`, nil
	}
	return "", errors.New("needs quotes and has both kinds of them")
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
