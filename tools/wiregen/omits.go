package main

import "strings"

// omits writes the method that tells whether a version drops what was filled in:
// fields that Kafka marks as ignorable are left out without an error where a version
// lacks them. Only requests need it, and of those only structs with such a field.
func (w writer) omits(s *structure) {
	w.p("\nfunc (m *%s) omits(version int16) bool {", s.goName)
	var inner []*member
	for _, f := range s.fields {
		if cond := f.dropped(); cond != "" {
			w.p("if !(%s) && %s {\nreturn true\n}", cond, f.filled())
		}
		if f.mayOmit() {
			inner = append(inner, f)
		}
	}
	for _, f := range inner {
		switch {
		case f.kind == kindArray:
			w.p("for i := range m.%[1]s {\nif m.%[1]s[i].omits(version) {\nreturn true\n}\n}", f.goName)
		case f.pointer():
			w.p("if m.%[1]s != nil && m.%[1]s.omits(version) {\nreturn true\n}", f.goName)
		default:
			w.p("if m.%s.omits(version) {\nreturn true\n}", f.goName)
		}
	}
	w.p("return false\n}")
}

// mayOmit reports whether s has a field, at any depth, that a version may drop.
func (s *structure) mayOmit() bool {
	for _, f := range s.fields {
		if f.dropped() != "" || f.mayOmit() {
			return true
		}
	}
	return false
}

func (f *member) mayOmit() bool {
	switch {
	case f.kind == kindStruct:
		return f.sub.mayOmit()
	case f.kind == kindArray && f.elem.kind == kindStruct:
		return f.elem.sub.mayOmit()
	}
	return false
}

// dropped is the Go expression for the versions that have an ignorable field, "" if
// no version drops it.
func (f *member) dropped() string {
	if !f.ignore {
		return ""
	}
	return condition(f.in, f.owner.in)
}

// filled is the Go expression for "the caller set f". A zero value counts as unset, whatever the default is.
func (f *member) filled() string {
	switch {
	case f.kind == kindInt && f.def != "0":
		return "m." + f.goName + " != 0 && " + f.notDefault()
	case f.kind == kindBool && f.def == "true":
		return "false"
	case (f.kind == kindBytes || f.kind == kindArray) && strings.Contains(f.notDefault(), "nil"):
		return "len(m." + f.goName + ") != 0"
	}
	return f.notDefault()
}
