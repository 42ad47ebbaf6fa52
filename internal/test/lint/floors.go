package lint

import (
	"fmt"
	"strings"
)

// Floors maps each package to its import layer.
type Floors map[string]Place

// Place is a package's line in layers.txt.
type Place struct {
	Height   int    // The number of layers below.
	Name     string // The layer's name.
	Machine  bool
	TestOnly bool
}

// ParseFloors reads layers.txt.
func ParseFloors(text string) (Floors, error) {
	floors := Floors{}
	height := 0
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 || strings.HasPrefix(words[0], "#") {
			continue
		}
		for _, w := range words[1:] {
			p := Place{Height: height, Name: words[0], Machine: strings.HasSuffix(w, "*"), TestOnly: strings.HasSuffix(w, "!")}
			dir := strings.TrimRight(w, "*!")
			if _, twice := floors[dir]; twice {
				return nil, fmt.Errorf("lint: floors: %s stands on two floors", dir)
			}
			floors[dir] = p
		}
		height++
	}
	return floors, nil
}

// checkFloors rejects packages without a layer, and imports from the same or a higher layer. Tests may also import
// their own layer: the package under test, and its siblings as fixtures. External tests under cmd and internal
// may start a broker. Client tests that need one belong in
// internal/test/client: go mod tidy downloads the test dependencies of every package that a program imports, so in
// the client's own packages they would make each user download the broker's modules.
func checkFloors(t *Tree, floors Floors) (found []Finding) {
	for dir, p := range t.Packages {
		self, ok := floors[dir]
		if !ok {
			found = append(found, Finding{"floors", dir, 0, "has no line in internal/test/lint/layers.txt"})
			continue
		}
		for _, f := range p.Files {
			for _, imported := range f.imports() {
				found = append(found, checkImport(f, self, imported, floors)...)
			}
		}
	}
	return found
}

func checkImport(f *File, self Place, imported string, floors Floors) []Finding {
	to, ok := inModule(imported)
	if !ok {
		return nil
	}
	place := floors[to] // A package without a layer is reported separately.
	switch {
	case place.TestOnly && !f.Test && !self.TestOnly:
		return []Finding{{"floors", f.Path, 0, "imports " + to + ", which only tests may"}}
	case place.Height < self.Height, f.Test && (place.Height == self.Height || place.TestOnly):
		return nil
	case strings.HasSuffix(f.AST.Name.Name, "_test") && (to == "barnabastest" || to == "broker") &&
		(strings.HasPrefix(f.Path, "cmd/") || strings.HasPrefix(f.Path, "internal/")):
		return nil
	}
	return []Finding{{"floors", f.Path, 0, fmt.Sprintf("is on floor %s and imports %s of floor %s", self.Name, to, place.Name)}}
}
