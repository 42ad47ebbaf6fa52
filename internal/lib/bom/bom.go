// Package bom reads text as programs of Windows save it: with a byte-order mark, in
// UTF-8 or in UTF-16. It knows nothing of what the text says.
package bom

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
)

// ErrUTF16 says that a text has bytes of zero, as UTF-16 without a mark has.
var ErrUTF16 = errors.New("it has bytes of zero, as UTF-16 without a byte-order mark has: save it as UTF-8")

// ErrCut says that a text in UTF-16 ends in the middle of a character.
var ErrCut = errors.New("it ends in the middle of a character: it was cut, or is not the UTF-16 that it begins as")

// NewReader reads what r has, in UTF-8 and without the mark. Text without a mark, and
// bytes that are no text, come as they are. It reads no further than it has to, so
// that who types is answered line by line.
func NewReader(r io.Reader) io.Reader { return &reader{from: r} }

type reader struct {
	from io.Reader
	text io.Reader // Nil until the beginning was seen.
}

func (r *reader) Read(p []byte) (int, error) {
	if r.text == nil {
		in := bufio.NewReader(r.from)
		r.text = in
		switch {
		case begins(in, "\xef\xbb\xbf"):
			_, _ = in.Discard(3) // They are there.
		case begins(in, "\xff\xfe"), begins(in, "\xfe\xff"):
			r.text = unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM).NewDecoder().Reader(&pairs{from: in})
		}
	}
	return r.text.Read(p)
}

// pairs reads bytes of which there must be an even number.
type pairs struct {
	from io.Reader
	odd  bool
}

func (r *pairs) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	r.odd = r.odd != (n%2 == 1)
	if errors.Is(err, io.EOF) && r.odd {
		err = ErrCut
	}
	return n, err
}

// begins looks at the next byte only where those before it fit.
func begins(in *bufio.Reader, mark string) bool {
	for n := 1; n <= len(mark); n++ {
		if b, err := in.Peek(n); err != nil || string(b) != mark[:n] {
			return false
		}
	}
	return true
}

// Text is the text of a file in UTF-8 and without the mark; ErrUTF16 for what is no
// text.
func Text(file []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(file)))
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		err = ErrUTF16
	}
	return text, err
}
