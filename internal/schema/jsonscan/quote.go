package jsonscan

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strings"
	"unicode/utf8"
)

// These have one value in each of the eight bytes of a word.
const ones, highBits = 0x0101010101010101, 0x8080808080808080

// markSpecial sets the high bit of the first byte of a word that is a quote, a backslash or a control character, and of no ASCII byte
// before it. Subtracting n from each byte sets the high bit of one that is below n.
func markSpecial(word uint64) uint64 {
	control, quote, backslash := word-ones*' ', (word^ones*'"')-ones, (word^ones*'\\')-ones
	return control | quote | backslash
}

// skipToSpecial returns the position of the next byte that is a quote, a backslash or a control character, or else the end.
func skipToSpecial(text []byte, i int) int {
	for ; i+8 <= len(text); i += 8 {
		word := binary.LittleEndian.Uint64(text[i:])
		if found := markSpecial(word) &^ word & highBits; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for i < len(text) && text[i] >= ' ' && text[i] != '"' && text[i] != '\\' {
		i++
	}
	return i
}

// MarkNotPlain takes eight bytes in little-endian order. It sets the high bit of the first at which [SkipPlain] would stop, and may set
// that of later ones.
func MarkNotPlain(word uint64) uint64 { return (markSpecial(word) | word) & highBits }

// SkipPlain returns the position of the next byte that is a quote, a backslash, a control character or not ASCII, or else the end.
func SkipPlain(text []byte, i int) int {
	for ; i+8 <= len(text); i += 8 {
		word := binary.LittleEndian.Uint64(text[i:])
		if found := MarkNotPlain(word); found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for ; i < len(text); i++ {
		if c := text[i]; c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' {
			break
		}
	}
	return i
}

// Escapes is a way to spell strings. All escape quotes, backslashes and control characters.
type Escapes uint8

const (
	// Minimal escapes nothing else, as protojson does.
	Minimal Escapes = iota
	// Separators also escapes U+2028 and U+2029, as encoding/json does.
	Separators
	// UpperCase is like Minimal with the digits A to F, as Jackson writes them.
	UpperCase
)

// AppendString appends text in quotes. Each byte that is not UTF-8 becomes U+FFFD.
func (e Escapes) AppendString(dst, text []byte) []byte {
	dst = append(dst, '"')
	for {
		plain := SkipPlain(text, 0)
		dst = append(dst, text[:plain]...)
		if plain == len(text) {
			return append(dst, '"')
		}
		// The first two cases are short paths, for JSON within a string and for text in other alphabets.
		r, size := utf8.DecodeRune(text[plain:])
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case size > 1 && !isSeparator(r):
			dst = append(dst, text[plain:plain+size]...)
		default:
			dst = e.appendRune(dst, r)
		}
		text = text[plain+size:]
	}
}

// AppendLatin1 appends a string that has one code point for each byte.
func (e Escapes) AppendLatin1(dst, data []byte) []byte {
	dst = append(dst, '"')
	for _, c := range data {
		dst = e.appendRune(dst, rune(c))
	}
	return append(dst, '"')
}

func isSeparator(r rune) bool { return r == '\u2028' || r == '\u2029' }

func (e Escapes) appendRune(dst []byte, r rune) []byte {
	mustEscape := r < ' ' || r == '"' || r == '\\'
	wantsEscape := isSeparator(r) && e == Separators
	if !mustEscape && !wantsEscape {
		return utf8.AppendRune(dst, r)
	}
	if i := strings.IndexRune("\"\\\b\t\n\f\r", r); i >= 0 {
		return append(dst, '\\', `"\btnfr`[i])
	}
	digits := "0123456789abcdef"
	if e == UpperCase {
		digits = "0123456789ABCDEF"
	}
	return append(dst, '\\', 'u', digits[r>>12], digits[r>>8&15], digits[r>>4&15], digits[r&15])
}

// NonFinite returns the string for a number that JSON lacks, without its quotes, or "" for a finite number.
func NonFinite(f float64) string {
	switch {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return ""
}
