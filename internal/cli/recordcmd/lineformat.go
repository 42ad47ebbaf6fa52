package recordcmd

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/record"
)

// lineFormat describes an input record in the notation of consume's --format: literal text, and fields that each end where
// the following text begins, unless an earlier field gives their size.
type lineFormat struct {
	before []byte // the text before the first field
	fields []lineField
	// hasNewline is set if consume ends each record with a newline, which is not part of the last field's text.
	hasNewline bool
}

type lineField struct {
	// letter is the field's in kcat's notation, without synonyms, or one of those below.
	letter byte
	// modifier is "", "hex" or "base64". header is the name of a headerField.
	modifier, header string
	// isSized is set for a key or value whose size precedes it.
	isSized bool
	until   []byte // The text that ends the field. Empty if the field runs to the end of the line.
}

// These fields exist only in templates.
const (
	headerField = 'H'
	timeField   = 'D'
)

// templateField matches the actions of a Go template that can be reversed.
var templateField = regexp.MustCompile(`^\{\{\s*\.(Topic|Partition|Offset|Timestamp|Time|Key|Value|Headers\.\w+)\s*\}\}`)

// parseLineFormat reads --format.
func parseLineFormat(s string) (lineFormat, error) {
	isTemplate := strings.Contains(s, "{{") && !strings.Contains(s, "%") || strings.Contains(s, "{{.")
	f := lineFormat{}
	text := &f.before
	for s != "" {
		x, length, err := parseLineField(s, isTemplate)
		switch {
		case err != nil:
			return f, err
		case x == nil:
			b, n := escaped(s)
			*text, s = append(*text, b), s[max(n, length):]
			continue
		case len(f.fields) > 0 && len(*text) == 0 && !f.fields[len(f.fields)-1].isSized:
			return f, fmt.Errorf("no separator between %%%c and %%%c", f.fields[len(f.fields)-1].letter, x.letter)
		}
		x.isSized = x.letter == 'k' && f.has('K') || x.letter == 'v' && f.has('V')
		f.fields, s = append(f.fields, *x), s[length:]
		text = &f.fields[len(f.fields)-1].until
	}
	if len(f.fields) == 0 {
		return f, errors.New("the format has no field: want at least one, such as %v, or json or csv")
	}
	f.hasNewline = isTemplate || len(*text) == 0
	if !isTemplate && bytes.HasSuffix(*text, []byte("\n")) {
		*text, f.hasNewline = (*text)[:len(*text)-1], true
	}
	return f, nil
}

// parseLineField returns nil if s starts with literal text.
func parseLineField(s string, isTemplate bool) (x *lineField, length int, err error) {
	switch {
	case isTemplate && strings.HasPrefix(s, "{{"):
		match := templateField.FindStringSubmatch(s)
		if match == nil {
			return nil, 0, errors.New("a template can be read only if its actions are plain fields, such as {{.Key}} and {{.Headers.name}}")
		}
		if header, ok := strings.CutPrefix(match[1], "Headers."); ok {
			return &lineField{letter: headerField, header: header}, len(match[0]), nil
		}
		letters := map[string]byte{"Topic": 't', "Partition": 'p', "Offset": 'o', "Timestamp": 'T', "Time": timeField, "Key": 'k', "Value": 'v'}
		return &lineField{letter: letters[match[1]]}, len(match[0]), nil
	case isTemplate || s[0] != '%':
		return nil, 0, nil
	case strings.HasPrefix(s, "%%"):
		return nil, 2, nil
	}
	if name := s[:min(2, len(s))]; percentFieldNamed(name) == nil {
		return nil, 0, fmt.Errorf("%q is not a field: want %%k for the key, %%v or %%s for the value, %%h for headers, %%T for the time, "+
			"%%%% for a percent sign, or another field of consume", name)
	}
	if _, length, err = parsePercentField(s); err != nil { // The brace is literal text.
		length = 2
	}
	letter := strings.NewReplacer("s", "v", "S", "V", "d", "T").Replace(s[1:2])
	return &lineField{letter: letter[0], modifier: strings.Trim(s[2:length], "{}")}, length, nil
}

func (f lineFormat) has(letter byte) bool {
	return slices.ContainsFunc(f.fields, func(x lineField) bool { return x.letter == letter })
}

// spansLines reports whether a record may contain a newline.
func (f lineFormat) spansLines() bool {
	return bytes.Contains(f.before, []byte("\n")) || slices.ContainsFunc(f.fields, func(x lineField) bool { return x.isSized || bytes.Contains(x.until, []byte("\n")) })
}

// maxFirstLineBytes is how far the splitter looks for a newline, which is more than a broker takes by default.
const maxFirstLineBytes = 4 << 20

// splitter returns the function that finds the records of a stream. With a format such as "[%v]", consume prints no newlines, but
// other programs do. The first line then decides.
func (f lineFormat) splitter() bufio.SplitFunc {
	switch {
	case f.spansLines():
		return f.splitByFields
	case f.hasNewline:
		return newLineSplitter()
	}
	var chosen bufio.SplitFunc
	return func(data []byte, atEOF bool) (int, []byte, error) {
		if chosen == nil {
			line, _, isLine := bytes.Cut(data, []byte("\n"))
			end := f.fields[len(f.fields)-1].until
			switch {
			case isLine && (bytes.HasSuffix(bytes.TrimSuffix(line, []byte("\r")), end) || !bytes.Contains(data, end)):
				chosen = bufio.ScanLines
			case isLine || atEOF || len(data) > maxFirstLineBytes:
				chosen = f.splitByFields
			default:
				return 0, nil, nil
			}
		}
		return chosen(data, atEOF)
	}
}

// splitByFields returns one record without its newline. For input that does not fit the format it returns the rest, so that read
// reports the cause.
func (f lineFormat) splitByFields(data []byte, atEOF bool) (int, []byte, error) {
	if len(data) == 0 || atEOF && len(bytes.TrimSpace(data)) == 0 {
		return 0, nil, nil
	}
	newline := []byte("\n")
	if !f.hasNewline {
		newline = nil
	}
	rest, err := f.walk(data, func(x lineField, rest []byte) (field, after []byte, ok bool) {
		return bytes.Cut(rest, append(slices.Clip(x.until), newline...))
	}, func(lineField, []byte) error { return nil })
	switch {
	case err == nil:
		return len(data) - len(rest), data[:len(data)-len(rest)-len(newline)], nil
	case atEOF || !errors.As(err, new(missingText)):
		return len(data), data, nil
	}
	return 0, nil, nil
}

// missingText is an error that more input may resolve.
type missingText string

func (m missingText) Error() string { return string(m) }

// walk calls visit with each field of the record at the start of text, and returns what follows it. cutLast finds the end of the
// last field, after the bytes that its size covers. A field that is null by its size is nil.
func (f lineFormat) walk(text []byte, cutLast func(lineField, []byte) (field, rest []byte, ok bool), visit func(lineField, []byte) error) ([]byte, error) {
	rest, ok := bytes.CutPrefix(text, f.before)
	if !ok {
		return nil, missingText(fmt.Sprintf("it does not begin with %q", f.before))
	}
	sizes := map[byte]int64{}
	for i, x := range f.fields {
		size, length := sizes[x.letter], 0
		if x.isSized {
			if length = x.encodedLength(int(max(size, 0))); length > len(rest) {
				return nil, missingText(fmt.Sprintf("%%%c has fewer than %d bytes", x.letter, size))
			}
		}
		field, after, ok := bytes.Cut(rest[length:], x.until)
		if i == len(f.fields)-1 {
			field, after, ok = cutLast(x, rest[length:])
		}
		switch {
		case !ok:
			return nil, missingText(fmt.Sprintf("missing %q after %%%c", x.until, x.letter))
		case x.isSized && len(field) > 0:
			return nil, fmt.Errorf("%%%c has more than %d bytes", x.letter, max(size, 0))
		}
		field, err := x.decode(rest[:length+len(field)])
		if err == nil && (x.letter == 'K' || x.letter == 'V') {
			sizes[x.letter-'A'+'a'], err = x.number(field, 31)
		}
		if x.isSized && size < 0 {
			field = nil
		}
		if err == nil {
			err = visit(x, field)
		}
		if rest = after; err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// read parses a record into l, whose fields may point into text.
func (f lineFormat) read(text []byte, l *recordfile.Line) error {
	_, err := f.walk(text, func(x lineField, rest []byte) (field, after []byte, ok bool) {
		field, ok = bytes.CutSuffix(rest, x.until)
		return field, nil, ok
	}, func(x lineField, field []byte) error { return x.store(field, l) })
	return err
}

func (x lineField) encodedLength(size int) int {
	switch x.modifier {
	case "hex":
		return hex.EncodedLen(size)
	case "base64":
		return base64.StdEncoding.EncodedLen(size)
	}
	return size
}

func (x lineField) decode(field []byte) (data []byte, err error) {
	switch x.modifier {
	case "hex":
		data, err = hex.AppendDecode([]byte{}, field)
	case "base64":
		data, err = base64.StdEncoding.AppendDecode([]byte{}, field)
	default:
		return field, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%%%c is %.40q: want %s", x.letter, field, x.modifier)
	}
	return data, nil
}

// number reads a field that is -1 for none.
func (x lineField) number(field []byte, bits int) (int64, error) {
	n, err := strconv.ParseInt(string(field), 10, bits)
	if err != nil || n < -1 {
		return 0, fmt.Errorf("%%%c is %.40q: want a whole number", x.letter, field)
	}
	return n, nil
}

func (x lineField) store(field []byte, l *recordfile.Line) (err error) {
	switch x.letter {
	case 'k':
		l.Key.Data = field
	case 'v':
		l.Value.Data = field
	case 'K', 'V': // A size that follows its field can still say that it is null.
		if part := map[byte]*recordview.Part{'K': &l.Key, 'V': &l.Value}[x.letter]; string(field) == "-1" {
			part.Data = nil
		}
	case 'p':
		var partition int64
		partition, err = x.number(field, 32)
		l.Partition = int32(partition)
	case 'T':
		if l.Timestamp, err = x.number(field, 64); err != nil {
			return fmt.Errorf("%%T is %q: want milliseconds since 1970", field)
		}
		l.HasTimestamp = true
	case timeField:
		at, err := time.Parse("2006-01-02 15:04:05.999 -0700 MST", string(field))
		l.Timestamp, l.HasTimestamp = at.UnixMilli(), true
		if err != nil {
			return fmt.Errorf(".Time is %.40q: it contains spaces, so follow it with another separator, or use .Timestamp", field)
		}
	case headerField:
		if len(field) > 0 {
			l.Headers = append(l.Headers, record.Header{Key: x.header, Value: field})
		}
	case 'h':
		return storeHeaders(field, l)
	}
	return err
}

// storeHeaders reads key=value,key=value. A comma that no name follows belongs to the value.
func storeHeaders(field []byte, l *recordfile.Line) error {
	if len(field) == 0 {
		return nil
	}
	var words []string
	for word := range strings.SplitSeq(string(field), ",") {
		if len(words) > 0 && !strings.ContainsAny(word, "=:") {
			words[len(words)-1] += "," + word
		} else {
			words = append(words, word)
		}
	}
	for _, word := range words {
		key, value, ok := strings.Cut(word, "=")
		if !ok {
			key, value, ok = strings.Cut(word, ":") // This is rpk's form.
		}
		if !ok {
			return fmt.Errorf("%%h is %q: want key=value,key=value", field)
		}
		l.Headers = append(l.Headers, record.Header{Key: key, Value: []byte(value)})
	}
	return nil
}
