package avroschema

import (
	"bytes"
	"fmt"
	"slices"
)

// Narrowed is a writer's schema without the union branches and enum symbols that a reader cannot read. By the
// specification, only the values that use those are errors, but the library that decodes values rejects the whole schema.
type Narrowed struct{ root *Schema }

// Narrow returns nil if the schemas differ in more than branches and symbols.
func Narrow(reader, writer *Schema) *Narrowed {
	n := narrower{unreadable: map[pair]bool{}}
	for { // A recursive type counts as readable while it is copied, so each type that is not needs another pass.
		n.copies, n.names = map[pair]*Schema{}, map[name]bool{}
		known := len(n.unreadable)
		root := n.narrow(reader, writer)
		if root == nil {
			return nil
		}
		if len(n.unreadable) == known {
			return &Narrowed{root}
		}
	}
}

// Text returns the schema, which has no references.
func (n *Narrowed) Text() string { return n.root.Resolved() }

// Convert returns a copy of the writer's data with the indexes of the narrowed schema. It fails if the value uses a branch
// or symbol that was removed, and wherever [Schema.CheckSize] does.
func (n *Narrowed) Convert(data []byte, limit int64) ([]byte, error) {
	data = bytes.Clone(data)
	return data, n.root.CheckSize(data, limit)
}

// choice is a branch or symbol of the writer, with its index in the narrowed schema or -1.
type choice struct {
	name  string
	index int
}

// choose reads the index of one of count symbols or branches, and renumbers it if the type is narrowed. The index keeps
// its length, so that the sizes of enclosing blocks stay right.
func (m *meter) choose(s *Schema, count int) (int64, bool) {
	if s.choices == nil {
		return m.index(count)
	}
	start := m.data
	i, ok := m.index(len(s.choices))
	if !ok {
		return 0, false
	}
	c := s.choices[i]
	if c.index < 0 {
		m.fail(fmt.Errorf("the reader's schema cannot read %s of the writer's %s", c.name, s.TypeName()))
		return 0, false
	}
	for j := range len(start) - len(m.data) {
		start[j] = start[j]&0x80 | byte(2*c.index>>(7*j))&0x7f
	}
	return int64(c.index), true
}

type narrower struct {
	copies     map[pair]*Schema
	names      map[name]bool
	unreadable map[pair]bool
}

// narrow returns the readable part of writer, or nil. A nil reader skips the value, and so reads all of it.
func (n *narrower) narrow(reader, writer *Schema) *Schema {
	if reader != nil && reader.kind == "union" && writer.kind != "union" {
		if reader = matchBranch(reader, writer); reader == nil {
			return nil
		}
	}
	key := pair{reader, writer}
	if n.unreadable[key] || reader != nil && writer.kind != "union" && !typesMatch(reader, writer) {
		return nil
	}
	if s := n.copies[key]; s != nil {
		return s
	}
	s := &Schema{kind: writer.kind, size: writer.size, properties: writer.properties}
	if n.copies[key] = s; writer.isNamed() {
		s.name = n.nameFor(reader)
	}
	if !n.fill(s, reader, writer) && reader != nil {
		n.unreadable[key] = true
		return nil
	}
	return s
}

// nameFor returns an unused name that matches the reader's. A type has a copy for each type that reads it.
func (n *narrower) nameFor(reader *Schema) name {
	chosen := name{"narrowed", "Skipped"}
	if reader != nil {
		chosen = reader.name
	}
	for i := len(n.names); n.names[chosen]; i++ {
		chosen.space = fmt.Sprint("narrowed", i)
	}
	n.names[chosen] = true
	return chosen
}

// fill copies the readable contents of writer to s, and reports whether they make a value.
func (n *narrower) fill(s, reader, writer *Schema) bool {
	switch writer.kind {
	case "union":
		for _, branch := range writer.branches {
			c := choice{branch.TypeName(), -1}
			if kept := n.narrow(reader, branch); kept != nil {
				c.index, s.branches = len(s.branches), append(s.branches, kept)
			}
			s.choices = append(s.choices, c)
		}
		return len(s.branches) > 0
	case "enum":
		for _, symbol := range writer.symbols {
			c := choice{symbol, -1}
			if reader == nil || reader.fallback != nil || slices.Contains(reader.symbols, symbol) {
				c.index, s.symbols = len(s.symbols), append(s.symbols, symbol)
			}
			s.choices = append(s.choices, c)
		}
		return len(s.symbols) > 0
	case "array", "map":
		if reader != nil {
			reader = reader.element
		}
		s.element = n.narrow(reader, writer.element)
		return s.element != nil
	case "record":
		return n.fillRecord(s, reader, writer)
	}
	return true
}

func (n *narrower) fillRecord(s, reader, writer *Schema) bool {
	readers := make([]*Schema, len(writer.fields))
	if reader != nil {
		for _, f := range reader.fields {
			i := slices.IndexFunc(writer.fields, func(w field) bool { return w.name == f.name || slices.Contains(f.aliases, w.name) })
			if i >= 0 {
				readers[i] = f.schema
			} else if !f.hasDefault {
				return false
			}
		}
	}
	for i, f := range writer.fields {
		kept := n.narrow(readers[i], f.schema)
		if kept == nil {
			return false
		}
		s.fields = append(s.fields, field{name: f.name, schema: kept, order: f.order})
	}
	return true
}

// typesMatch compares two types other than unions, without their contents.
func typesMatch(reader, writer *Schema) bool {
	if reader.kind != writer.kind {
		return isPromotion(writer.kind, reader.kind)
	}
	r, w := decimalOf(reader), decimalOf(writer)
	return namesMatch(reader, writer) && reader.size == writer.size && (r == nil || w == nil || *r == *w)
}

// matchBranch returns the branch that reads a type, or nil. A full name takes precedence.
func matchBranch(union, writer *Schema) (match *Schema) {
	for _, branch := range union.branches {
		switch {
		case !typesMatch(branch, writer):
		case branch.TypeName() == writer.TypeName(), slices.Contains(branch.aliases, writer.name):
			return branch
		case match == nil:
			match = branch
		}
	}
	return match
}
