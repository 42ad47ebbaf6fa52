package console

import (
	"bytes"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/record"
)

// maxMarks bounds the markup of one key or value.
const maxMarks = 100

// recordSearch has the search for each part of a record, or nil if that part is not searched.
type recordSearch struct{ key, value, headers *browse.Search }

func (r *request) recordSearch() (recordSearch, error) {
	in, err := r.choice("in", "all", "key", "value", "headers")
	if err != nil || r.form.Get("q") == "" {
		return recordSearch{}, err
	}

	search, err := browse.NewSearch(r.form.Get("q"))
	if err != nil {
		return recordSearch{}, badInput("%v", err)
	}
	switch in {
	case "key":
		return recordSearch{key: search}, nil
	case "value":
		return recordSearch{value: search}, nil
	case "headers":
		return recordSearch{headers: search}, nil
	}
	return recordSearch{search, search, search}, nil
}

func hasMatch(search *browse.Search, s recordview.Shown) bool {
	if search == nil {
		return false
	}
	return search.In(s.Text) || s.Encoding == recordview.Hex && search.In(s.Stored)
}

func findMatches(search *browse.Search, text []byte) []browse.Span {
	if search == nil {
		return nil
	}
	return search.Find(text, maxMarks)
}

func (s recordSearch) isInHeader(h record.Header) bool {
	return s.headers != nil && (s.headers.In([]byte(h.Key)) || s.headers.In(h.Value))
}

// firstHeader returns the first header that has a match, or nil.
func (s recordSearch) firstHeader(headers []record.Header) *headerRow {
	at := slices.IndexFunc(headers, s.isInHeader)
	if at < 0 {
		return nil
	}
	return new(s.headerRow(headers[at], narrowCell))
}

func (s recordSearch) headerRow(h record.Header, valueSize cellSize) headerRow {
	return headerRow{excerptOf(rawPayload([]byte(h.Key)), s.headers, wideCell), excerptOf(rawPayload(h.Value), s.headers, valueSize)}
}

// cellSize says how much of a text a table cell takes, in bytes.
type cellSize struct {
	bytes int
	// visible is how much of that can be seen in a narrow window. If the first match ends later, the cell starts up to lead bytes before it.
	visible, lead int
}

var (
	narrowCell = cellSize{bytes: previewBytes, visible: 40, lead: 10}
	wideCell   = cellSize{bytes: previewBytes, visible: 60, lead: 36}
	// headerCell is on a record's page, where the text wraps.
	headerCell = cellSize{bytes: 10 * previewBytes, visible: 10 * previewBytes, lead: previewBytes}
)

// excerptOf is like textOf, but marks the matches, and starts shortly before the first if that would be out of sight. search may be nil.
func excerptOf(s recordview.Shown, search *browse.Search, size cellSize) payloadText {
	t := textOf(s, size.bytes)
	if t.Kind == "binary" {
		return binaryExcerptOf(t, s, search, size)
	}
	matches := findMatches(search, s.Text)
	if len(matches) == 0 {
		return t
	}

	start := size.startFor(s.Text, matches[0])
	excerpt := clip(s.Text[start:], size.bytes)
	t.Text, t.matches = string(excerpt), within(matches, start, len(excerpt))
	t.SkipsStart, t.IsClipped = start > 0, start+len(excerpt) < len(s.Text)
	if !isText(excerpt) && t.Kind == "text" { // Only its beginning was text.
		return binaryExcerptOf(t, s, search, size)
	}
	return t
}

// startFor returns where the cell starts. In JSON, it tries to start at the name of a field.
func (size cellSize) startFor(text []byte, match browse.Span) int {
	start := match.Start - size.lead
	if match.End <= size.visible || start <= 0 {
		return 0
	}

	lead := text[start:match.Start]
	if at := bytes.IndexAny(lead, "{,"); at >= 0 && bytes.Contains(lead[at:], []byte(`":`)) {
		return start + at + 1
	}
	for start < match.Start && !utf8.RuneStart(text[start]) {
		start++
	}
	return start
}

// binaryExcerptOf marks the bytes that spell the search text, or whose hexadecimal digits do.
func binaryExcerptOf(t payloadText, s recordview.Shown, search *browse.Search, size cellSize) payloadText {
	matches := findMatches(search, s.Stored)
	if len(matches) == 0 && s.Encoding == recordview.Hex {
		for _, digits := range findMatches(search, s.Text) {
			matches = append(matches, browse.Span{Start: digits.Start / 2, End: (digits.End + 1) / 2})
		}
	}
	if len(matches) == 0 {
		return t
	}

	const width = len("ff ")
	start := 0
	if matches[0].End*width > size.visible {
		start = max(matches[0].Start-size.lead/width, 0)
	}
	excerpt := textOf(recordview.Shown{Text: s.Stored[start:], Stored: s.Stored[start:], Encoding: recordview.Hex}, size.bytes)
	for i, match := range matches {
		matches[i] = browse.Span{Start: match.Start * width, End: match.End*width - 1}
	}
	t.Kind, t.Text, t.matches = excerpt.Kind, excerpt.Text, within(matches, start*width, len(excerpt.Text))
	t.SkipsStart, t.IsClipped = start > 0, excerpt.IsClipped
	return t
}

// within returns the positions of matches in an excerpt that starts before the first of them.
func within(matches []browse.Span, start, length int) (shifted []browse.Span) {
	for _, match := range matches {
		if match.Start-start < length {
			shifted = append(shifted, browse.Span{Start: match.Start - start, End: min(match.End-start, length)})
		}
	}
	return shifted
}

// afterIndenting returns the positions of matches in a text that differs only in its white space.
func afterIndenting(matches []browse.Span, text, indented string) (moved []browse.Span) {
	inText, inIndented := 0, 0
	advanceTo := func(target int) int {
		for inText < target && inIndented < len(indented) {
			switch {
			case text[inText] == indented[inIndented]:
				inText, inIndented = inText+1, inIndented+1
			case isJSONSpace(text[inText]):
				inText++
			default:
				inIndented++
			}
		}
		return inIndented
	}

	for _, match := range matches {
		start, end := advanceTo(match.Start), advanceTo(match.End)
		for start < end && isJSONSpace(indented[start]) && !isJSONSpace(text[match.Start]) {
			start++
		}
		moved = append(moved, browse.Span{Start: start, End: end})
	}
	return moved
}

func isJSONSpace(c byte) bool { return strings.IndexByte(" \t\r\n", c) >= 0 }

// textSegment is a part of a text that is either a match or between matches. The template escapes each and adds the markup.
type textSegment struct {
	Text    string
	IsMatch bool
}

// HasMatch reports whether the search has found anything in the text.
func (t payloadText) HasMatch() bool { return len(t.matches) > 0 }

// Segments splits the text at its matches.
func (t payloadText) Segments() (segments []textSegment) {
	end := 0
	for _, match := range t.matches {
		start := max(match.Start, end) // Two matches in hexadecimal digits can share a byte.
		segments = append(segments, textSegment{t.Text[end:start], false}, textSegment{t.Text[start:match.End], true})
		end = match.End
	}
	return append(segments, textSegment{t.Text[end:], false})
}
