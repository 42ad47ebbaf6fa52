package units

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Setting is the value of one of Kafka's settings as Kafka keeps it: retention.ms=7d and segment.bytes=64MiB become numbers, in the
// unit that the key names. What begins with no digit, or has no unit, comes back as it is: others judge it.
func Setting(key, value string) (string, error) {
	unit := timeUnit(key)
	if _, err := strconv.ParseFloat(value, 64); err == nil || unit == 0 && !countsBytes(key) || value == "" || value[0] < '0' || value[0] > '9' {
		return value, nil
	}
	if unit > 0 {
		d, err := Age(value)
		if err != nil || d%unit != 0 {
			return "", fmt.Errorf("want a whole number, or a time such as 90s, 12h or 7d that is whole %s", unitOf(key))
		}
		return strconv.FormatInt(int64(d/unit), 10), nil
	}
	n, err := Bytes(value)
	if err != nil || n != math.Trunc(n) || n >= math.MaxInt64 {
		return "", errors.New("want a whole number, or a size such as 500kB or 64MiB")
	}
	return strconv.FormatFloat(n, 'f', 0, 64), nil
}

// timeUnit is the unit of time in which a key counts, by its name; 0 is none.
func timeUnit(key string) time.Duration {
	switch unitOf(key) {
	case "ms":
		return time.Millisecond
	case "seconds":
		return time.Second
	case "minutes":
		return time.Minute
	case "hours":
		return time.Hour
	}
	return 0
}

// unitOf is the last word of a key: of those that count time it is the unit.
func unitOf(key string) string { return key[strings.LastIndexByte(key, '.')+1:] }

// countsBytes reports a key that counts bytes, by its name.
func countsBytes(key string) bool {
	return slices.Contains(strings.Split(key, "."), "bytes") || strings.HasSuffix(key, "buffer.size")
}
