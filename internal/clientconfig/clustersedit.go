package clientconfig

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/barnabas-log/barnabas/internal/lib/misuse"
)

// Edits change single lines of the clusters file. Encoding the parsed document again would drop its empty lines, and move its comments.

// maxNameBytes keeps a name on one line of YAML, and its URL in the console short.
const maxNameBytes = 100

// AddCluster adds an entry to the clusters file, which it creates if necessary. It never replaces an entry.
func AddCluster(file, name string, entry *Settings, isDefault bool) error {
	if name == "" || len(name) > maxNameBytes || !utf8.ValidString(name) {
		return misuse.Errorf("a cluster's name must be text of 1 to %d bytes", maxNameBytes)
	}
	if err := entry.checkPasswordSource(); err != nil {
		return &misuse.Error{Err: err}
	}
	return editClusters(file, func(text *clustersText, want *Clusters) error {
		if want.Clusters[name] != nil {
			return fmt.Errorf("%s already has a cluster %q: choose another name, or edit the file", file, name)
		}
		put(&want.Clusters, name, entry)
		if err := text.addEntry(name, entry); err != nil || !isDefault {
			return err
		}
		want.Default = name
		return text.setDefault(name)
	})
}

// SetDefaultCluster makes an entry of the clusters file its default.
func SetDefaultCluster(file, name string) error {
	if name == "" {
		return misuse.Errorf("the cluster's name is empty")
	}
	return editClusters(file, func(text *clustersText, want *Clusters) error {
		if _, err := want.Lookup(name, file); err != nil {
			return err
		}
		want.Default = name
		return text.setDefault(name)
	})
}

var errLayout = errors.New("its layout allows no safe edit, so nothing was changed: edit it by hand, or write it with one key on each line")

// editClusters lets edit make the same change to the text and to its meaning. It saves the text only if the two agree.
func editClusters(file string, edit func(text *clustersText, want *Clusters) error) error {
	return replaceFile(file, func(old []byte) ([]byte, error) {
		want, err := parseClusters(file, old)
		if err != nil {
			return nil, err
		}
		text := newClustersText(old)
		if err := edit(text, want); errors.Is(err, errLayout) {
			return nil, fmt.Errorf("%s: %w", file, err)
		} else if err != nil {
			return nil, err
		}
		if got, err := parseClusters(file, text.bytes()); err != nil || !reflect.DeepEqual(got, want) {
			return nil, fmt.Errorf("%s: %w", file, errLayout)
		}
		return text.bytes(), nil
	})
}

// clustersText is the text of a clusters file.
type clustersText struct {
	// Each line ends with its line break.
	lines     []string
	lineBreak string
}

func newClustersText(text []byte) *clustersText {
	t := &clustersText{lines: slices.Collect(strings.Lines(string(text))), lineBreak: "\n"}
	if bytes.Contains(text, []byte("\r\n")) {
		t.lineBreak = "\r\n"
	}
	if last := len(t.lines) - 1; last >= 0 && !strings.HasSuffix(t.lines[last], "\n") {
		t.lines[last] += t.lineBreak
	}
	return t
}

func (t *clustersText) bytes() []byte { return []byte(strings.Join(t.lines, "")) }

// section is a key of the top level, with its value.
type section struct {
	key, value *yaml.Node
	// end is the index of the line at which the next key begins, or the number of lines.
	end int
}

// find returns the section with a key, or nil.
func (t *clustersText) find(key string) (*section, error) {
	var document yaml.Node
	if yaml.Unmarshal(t.bytes(), &document) != nil {
		return nil, errLayout
	}
	if len(document.Content) == 0 {
		return nil, nil
	}
	pairs := document.Content[0].Content
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i].Value != key {
			continue
		}
		s := &section{key: pairs[i], value: pairs[i+1], end: len(t.lines)}
		if i+2 < len(pairs) {
			s.end = pairs[i+2].Line - 1
		}
		if s.key.Line > s.end || s.end > len(t.lines) { // Several keys share a line, or the file has other kinds of line breaks.
			return nil, errLayout
		}
		return s, nil
	}
	return nil, nil
}

// simpleLine matches a key of the top level whose value is absent, quoted or plain. The groups are the key and any comment.
var simpleLine = regexp.MustCompile(`^(\s*["']?\w+["']?\s*:)(?:[ \t]+(?:"(?:[^"\\]|\\.)*"|'(?:[^']|'')*'|[^\s#"'].*?))??((?:[ \t]+#.*|[ \t]*)\r?\n)$`)

// replaceValue replaces the value on the line of a key, and keeps the comment after it.
func (t *clustersText) replaceValue(s *section, value string) error {
	parts := simpleLine.FindStringSubmatch(t.lines[s.key.Line-1])
	if parts == nil {
		return errLayout
	}
	t.lines[s.key.Line-1] = parts[1] + value + parts[2]
	return nil
}

func (t *clustersText) setDefault(name string) error {
	value := &yaml.Node{}
	value.SetString(name)
	if value.Style == yaml.LiteralStyle { // That style takes several lines.
		value.Style = yaml.DoubleQuotedStyle
	}
	encoded, err := yaml.Marshal(value)
	if err != nil {
		return err
	}
	afterKey := " " + strings.TrimSuffix(string(encoded), "\n")

	s, err := t.find("default")
	switch {
	case err != nil:
		return err
	case s != nil:
		return t.replaceValue(s, afterKey)
	}
	t.lines = append(t.lines, "default:"+afterKey+t.lineBreak)
	return nil
}

func (t *clustersText) addEntry(name string, entry *Settings) error {
	s, err := t.find("clusters")
	if err != nil {
		return err
	}
	const usualIndent = 2
	switch {
	case s == nil:
		t.lines = append(t.lines, "clusters:"+t.lineBreak)
		return t.insertEntry(len(t.lines), usualIndent, name, entry)
	case len(s.value.Content) == 0: // The value is absent, or is {}.
		if err := t.replaceValue(s, ""); err != nil {
			return err
		}
		return t.insertEntry(t.endOfContent(s), usualIndent, name, entry)
	}
	return t.insertEntry(t.endOfContent(s), s.value.Content[0].Column-1, name, entry)
}

// endOfContent leaves out a section's trailing empty lines, and the comments that introduce the next key.
func (t *clustersText) endOfContent(s *section) int {
	end := s.end
	for end > s.key.Line && (strings.TrimSpace(t.lines[end-1]) == "" || strings.HasPrefix(t.lines[end-1], "#")) {
		end--
	}
	// An editor puts the sign of a comment before the indentation. Such a line still belongs to the entry above it.
	for end < s.end && strings.HasPrefix(t.lines[end], "#  ") {
		end++
	}
	return end
}

func (t *clustersText) insertEntry(at, indent int, name string, entry *Settings) error {
	var encoded bytes.Buffer
	e := yaml.NewEncoder(&encoded)
	e.SetIndent(indent)
	if err := errors.Join(e.Encode(map[string]*Settings{name: entry}), e.Close()); err != nil {
		return err
	}
	var added []string
	for line := range strings.Lines(encoded.String()) {
		added = append(added, strings.Repeat(" ", indent)+strings.TrimSuffix(line, "\n")+t.lineBreak)
	}
	t.lines = slices.Insert(t.lines, at, added...)
	return nil
}
