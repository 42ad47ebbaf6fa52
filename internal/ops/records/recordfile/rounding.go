package recordfile

import (
	"bytes"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/schema/jsonscan"
)

// Tools such as jq 1.6 and JavaScript read every number as a float64, and so change a 64-bit id even in a line that they only pass on.
// That would look like an edit. A line whose value has such a number therefore also has the field roundingCheck, which they change too.

// roundingCheck is the least integer that a float64 cannot hold.
const roundingCheck = "9007199254740993"

// alwaysExactDigits is how many digits of any decimal number a float64 gives back.
const alwaysExactDigits = 15

// hasFragileNumber reports whether JSON has a number that a float64 would not give back.
func hasFragileNumber(text []byte) bool {
	for at := 0; at < len(text); at++ {
		switch c := text[at]; {
		case c == '"':
			end := jsonscan.SkipString(text, at)
			if end < 0 { // The text is no JSON, so no tool reads its numbers.
				return false
			}
			at = end - 1
		case isDigit(c):
			begin := at
			for at < len(text) && (isDigit(text[at]) || text[at] == '.') {
				at++
			}
			if at-begin > alwaysExactDigits && isFragile(text[begin:at]) {
				return true
			}
		}
	}
	return false
}

func isDigit(c byte) bool { return c-'0' <= 9 }

// isFragile takes a number without its sign and its exponent.
func isFragile(number []byte) bool {
	rounded, err := strconv.ParseFloat(string(number), 64)
	var buffer [32]byte
	return err != nil || !bytes.Equal(withoutPadding(number), withoutPadding(strconv.AppendFloat(buffer[:0], rounded, 'f', -1, 64)))
}

// withoutPadding removes the zeros at the end of a fraction.
func withoutPadding(number []byte) []byte {
	if bytes.IndexByte(number, '.') < 0 {
		return number
	}
	return bytes.TrimSuffix(bytes.TrimRight(number, "0"), []byte("."))
}

func (p *parser) checkRounding() {
	if text := p.scalar(); text != nil && string(text) != roundingCheck {
		p.fail("a tool such as jq 1.6 has rounded its large numbers: use consume --filter, or a tool that keeps them, such as jq 1.7; " +
			"to accept the rounded numbers, remove roundingCheck from the line")
	}
}
