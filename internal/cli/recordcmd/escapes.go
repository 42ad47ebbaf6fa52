package recordcmd

import (
	"strconv"
	"strings"
)

// unescape expands \t, \n, \r, \0, \\ and \xNN, which shells pass through literally. Anything else after a
// backslash stands for itself.
func unescape(s string) string {
	var out strings.Builder
	for i := 0; i < len(s); i++ {
		b, length := escaped(s[i:])
		out.WriteByte(b)
		i += length - 1
	}
	return out.String()
}

// escaped returns the first byte that s encodes and the length of its encoding.
func escaped(s string) (b byte, length int) {
	if s[0] != '\\' || len(s) == 1 {
		return s[0], 1
	}
	switch s[1] {
	case 't':
		return '\t', 2
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case '0':
		return 0, 2
	case '\\':
		return '\\', 2
	case 'x':
		if len(s) >= 4 {
			if n, err := strconv.ParseUint(s[2:4], 16, 8); err == nil {
				return byte(n), 4
			}
		}
	}
	return s[0], 1
}
