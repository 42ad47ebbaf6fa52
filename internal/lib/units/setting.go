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

// NormalizeSetting converts a setting's value to the form that Kafka stores. For example, retention.ms=7d and
// segment.bytes=64MiB become plain numbers in the unit that the key names. A value that has no unit or does not
// begin with a digit is returned unchanged, for the caller to validate.
func NormalizeSetting(key, value string) (string, error) {
	unit := timeUnit(key)
	if _, err := strconv.ParseFloat(value, 64); err == nil || unit == 0 && !countsBytes(key) || value == "" || value[0] < '0' || value[0] > '9' {
		return value, nil
	}
	if unit > 0 {
		d, err := ParseDuration(value)
		if err != nil || d%unit != 0 {
			return "", fmt.Errorf("want a whole number, or a time such as 90s, 12h or 7d that converts to whole %s", unitOf(key))
		}
		return strconv.FormatInt(int64(d/unit), 10), nil
	}
	n, err := ParseBytes(value)
	if err != nil || n != math.Trunc(n) || n >= math.MaxInt64 {
		return "", errors.New("want a whole number, or a size such as 500kB or 64MiB")
	}
	return strconv.FormatFloat(n, 'f', 0, 64), nil
}

// timeUnit returns the time unit that a key's name implies, or 0 if there is none.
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

// unitOf returns the last component of a key, which is the unit if the setting is a duration.
func unitOf(key string) string { return key[strings.LastIndexByte(key, '.')+1:] }

// countsBytes reports whether a key's name implies a size in bytes.
func countsBytes(key string) bool {
	return slices.Contains(strings.Split(key, "."), "bytes") || strings.HasSuffix(key, "buffer.size")
}
