package avroschema

import (
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"strings"
)

// A decimal is converted if it fits in 256 bits, which have 76 digits. A schema could otherwise make one byte arbitrarily long.
const (
	maxDecimalBytes = 32
	maxDecimalScale = 76
)

// FormatDecimal takes the unscaled value in two's complement. It returns false if that is empty, or the result too long.
func FormatDecimal(b []byte, scale int64) (json.Number, bool) {
	if len(b) == 0 || len(b) > maxDecimalBytes || scale < -maxDecimalScale || scale > maxDecimalScale {
		return "", false
	}
	unscaled := fromTwosComplement(b)
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(max(scale, -scale)), nil)
	if scale < 0 {
		return json.Number(unscaled.Mul(unscaled, power).String()), true
	}
	return json.Number(new(big.Rat).SetFrac(unscaled, power).FloatString(int(scale))), true
}

// decimalNumber bounds the exponent, because a few bytes could otherwise stand for a huge number.
var decimalNumber = regexp.MustCompile(`^[-+]?(\d+)(?:\.(\d+))?(?:[eE][-+]?\d{1,2})?$`)

// maxDecimalDigits bounds each side of the point. As a count in the pattern, it would slow the start of every command.
const maxDecimalDigits = 160

// ParseDecimal returns a number's unscaled value. The scale is the lowest from minScale upwards that loses no digit.
func ParseDecimal(text string, minScale int64) (unscaled *big.Int, scale int64, err error) {
	if m := decimalNumber.FindStringSubmatch(text); m == nil || max(len(m[1]), len(m[2])) > maxDecimalDigits {
		return nil, 0, fmt.Errorf("%.40q is not a decimal number such as 12.50", text)
	}
	n, _ := new(big.Rat).SetString(text)
	digits, _ := n.FloatPrec()
	scale = max(int64(digits), min(minScale, maxDecimalScale))
	unscaled, _ = new(big.Int).SetString(strings.Replace(n.FloatString(int(scale)), ".", "", 1), 10)
	return unscaled, scale, nil
}

// Digits returns the precision that an unscaled value needs.
func Digits(unscaled *big.Int) int64 { return int64(len(new(big.Int).Abs(unscaled).String())) }

// TwosComplement returns the shortest encoding of at least size bytes. Java's serializers write the same, which matters for keys.
func TwosComplement(n *big.Int, size int) []byte {
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, max(size, n.BitLen()/8+1)))
	}
	b := TwosComplement(new(big.Int).Not(n), size)
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

func (d decimal) holds(unscaled *big.Int) bool {
	return d.precision <= 0 || Digits(unscaled) <= d.precision
}

// holdsBytes lets a value pass that is too long to be converted, unless the precision clearly rules it out.
func (d decimal) holdsBytes(b []byte) bool {
	if len(b) > maxDecimalBytes {
		return d.precision <= 0 || d.precision > maxDecimalScale || b[0] == 0 || b[0] == 0xff
	}
	return d.holds(fromTwosComplement(b))
}
