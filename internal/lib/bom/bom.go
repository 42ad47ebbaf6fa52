// Package bom decodes text as Windows programs save it: in UTF-8 or UTF-16, with a byte-order mark (BOM). It does
// not interpret the text.
package bom

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
)

// ErrUTF16 reports text that contains zero bytes, as UTF-16 without a BOM does.
var ErrUTF16 = errors.New("it contains zero bytes, as UTF-16 without a byte-order mark does: save it as UTF-8")

// ErrTruncated reports UTF-16 text that ends in the middle of a character.
var ErrTruncated = errors.New("it ends in the middle of a character: it is truncated, or is not UTF-16 despite its byte-order mark")

// NewReader returns a reader that converts r to UTF-8 and strips the BOM. Input without a BOM, including binary
// data, passes through unchanged. It never waits for more input than it needs, so interactive input is processed
// line by line.
func NewReader(r io.Reader) io.Reader { return &reader{source: r} }

type reader struct {
	source io.Reader
	text   io.Reader // Nil until the first Read has checked for a BOM.
}

func (r *reader) Read(p []byte) (int, error) {
	if r.text == nil {
		in := bufio.NewReader(r.source)
		r.text = in
		switch {
		case hasPrefix(in, "\xef\xbb\xbf"):
			_, _ = in.Discard(3) // These bytes are buffered, so this cannot fail.
		case hasPrefix(in, "\xff\xfe"), hasPrefix(in, "\xfe\xff"):
			r.text = unicode.UTF16(unicode.BigEndian, unicode.ExpectBOM).NewDecoder().Reader(&evenLengthReader{source: in})
		}
	}
	return r.text.Read(p)
}

// evenLengthReader is a reader that fails with ErrTruncated if the input has an odd length.
type evenLengthReader struct {
	source io.Reader
	odd    bool
}

func (r *evenLengthReader) Read(p []byte) (int, error) {
	n, err := r.source.Read(p)
	r.odd = r.odd != (n%2 == 1)
	if errors.Is(err, io.EOF) && r.odd {
		err = ErrTruncated
	}
	return n, err
}

// hasPrefix reports whether the input starts with mark. It peeks one byte at a time, so that it does not block after
// a mismatch.
func hasPrefix(in *bufio.Reader, mark string) bool {
	for n := 1; n <= len(mark); n++ {
		if b, err := in.Peek(n); err != nil || string(b) != mark[:n] {
			return false
		}
	}
	return true
}

// Text converts a file's content to UTF-8 and strips the BOM. It returns ErrUTF16 if the result contains zero
// bytes.
func Text(file []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(file)))
	if err == nil && bytes.IndexByte(text, 0) >= 0 {
		err = ErrUTF16
	}
	return text, err
}
