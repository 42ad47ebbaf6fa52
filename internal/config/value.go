package config

import (
	"fmt"
	"math"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// InvalidError rejects a value or name. Message is Kafka's error_message for an INVALID_CONFIG response.
type InvalidError struct{ Message string }

// Error returns the message and nothing else, because clients see it.
func (e *InvalidError) Error() string { return e.Message }

// RequestError rejects a change for which Kafka returns INVALID_REQUEST rather than INVALID_CONFIG.
type RequestError struct{ Message string }

// Error returns the message and nothing else, because clients see it.
func (e *RequestError) Error() string { return e.Message }

// valueError is an InvalidError that concerns the value of one setting.
type valueError struct {
	error
	setting string
}

func (e valueError) Unwrap() error { return e.error }

func invalid(name, value, why string) error {
	return valueError{&InvalidError{fmt.Sprintf("Invalid value %s for configuration %s: %s", value, name, why)}, name}
}

// Validate returns an error with Kafka's message if text is not a valid value for this setting. It does not
// consider other settings.
func (k *Key) Validate(text string) error {
	_, err := k.parse(text)
	return err
}

// value is a parsed value. Only the field for its type is set.
type value struct {
	typ  Type
	bool bool
	int  int64
	num  float64
	text string
	list []string
}

// parse parses text as Kafka's ConfigDef does. It trims the text as Java does, converts it to the key's type and
// checks the key's limits.
func (k *Key) parse(text string) (value, error) {
	v, err := k.parseType(javaTrim(text))
	if err != nil || k.check == nil {
		return v, err
	}
	return k.check(k.Name, v)
}

func (k *Key) parseType(text string) (value, error) {
	v := value{typ: k.Type, text: text}
	switch k.Type {
	case Boolean:
		v.bool = strings.EqualFold(text, "true")
		if !v.bool && !strings.EqualFold(text, "false") {
			return v, invalid(k.Name, text, "Expected value to be either true or false")
		}
	case Int, Short, Long:
		n, err := strconv.ParseInt(text, 10, k.Type.bits())
		if err != nil {
			return v, invalid(k.Name, text, "Not a number of type "+k.Type.String())
		}
		v.int = n
	case Double:
		n, ok := parseJavaDouble(text)
		if !ok {
			return v, invalid(k.Name, text, "Not a number of type DOUBLE")
		}
		v.num = n
	case List:
		v.list = splitList(text)
	}
	return v, nil
}

// bits returns the size in bits of an integer of this type.
func (t Type) bits() int {
	switch t {
	case Short:
		return 16
	case Int:
		return 32
	}
	return 64
}

// String prints the value as DescribeConfigs does.
func (v value) String() string {
	switch v.typ {
	case Boolean:
		return strconv.FormatBool(v.bool)
	case Int, Short, Long:
		return strconv.FormatInt(v.int, 10)
	case Double:
		return formatJavaDouble(v.num)
	case List:
		return strings.Join(v.list, ",")
	}
	return v.text
}

// javaTrim trims like Java's String.trim. It removes characters up to U+0020, and no other white space.
func javaTrim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' })
}

// comma matches the separator of Kafka's lists.
var comma = regexp.MustCompile(`\s*,\s*`)

// splitList splits at commas. Empty elements are kept, as in Kafka, for the checks to reject where needed.
func splitList(text string) []string {
	if text == "" {
		return nil
	}
	return comma.Split(text, -1)
}

// parseJavaDouble accepts what Java's Double.parseDouble accepts: a trailing f or d, hexadecimals with an exponent,
// and the exact spellings NaN and Infinity. It rejects underscores, which Go allows in hexadecimals.
func parseJavaDouble(s string) (float64, bool) {
	digits := strings.TrimLeft(s, "+-")
	if digits != "NaN" && digits != "Infinity" && (digits == "" || !strings.ContainsRune("0123456789.", rune(digits[0]))) || strings.Contains(s, "_") {
		return 0, false
	}
	if i := len(s) - 1; strings.ContainsRune("fFdD", rune(s[i])) {
		s = s[:i]
	}
	n, err := strconv.ParseFloat(s, 64)
	return n, err == nil || math.IsInf(n, 0) // in Java, overflow gives infinity
}

// formatJavaDouble formats n as Java's Double.toString does. It uses an exponent outside the range from 0.001 to ten
// million, and always prints a digit after the decimal point.
func formatJavaDouble(n float64) string {
	switch a := math.Abs(n); {
	case math.IsNaN(n):
		return "NaN"
	case math.IsInf(n, 0):
		return strings.TrimPrefix(fmt.Sprint(n), "+") + "inity"
	case a == 0 || a >= 1e-3 && a < 1e7:
		return withPoint(strconv.FormatFloat(n, 'f', -1, 64))
	}
	mantissa, exponent, _ := strings.Cut(strconv.FormatFloat(n, 'e', -1, 64), "e")
	e, _ := strconv.Atoi(exponent)
	return withPoint(mantissa) + "E" + strconv.Itoa(e)
}

func withPoint(s string) string {
	if strings.Contains(s, ".") {
		return s
	}
	return s + ".0"
}

// A check validates a value of the right type and returns it, possibly normalized.
type check func(name string, v value) (value, error)

func atLeast(least int64) check { return between(least, math.MaxInt64) }

// between checks a closed range. NaN lies in every range, because Kafka's comparisons are all false for it.
func between(least, most int64) check {
	return func(name string, v value) (value, error) {
		low, high := v.int < least, v.int > most
		if v.typ == Double {
			low, high = v.num < float64(least), v.num > float64(most)
		}
		switch {
		case low:
			return v, invalid(name, v.String(), fmt.Sprintf("Value must be at least %d", least))
		case high:
			return v, invalid(name, v.String(), fmt.Sprintf("Value must be no more than %d", most))
		}
		return v, nil
	}
}

func upToHalf(name string, v value) (value, error) {
	switch {
	case v.num < 0:
		return v, invalid(name, v.String(), "Value must be at least 0")
	case v.num > 0.5:
		return v, invalid(name, v.String(), "Value must be no more than 0.5")
	}
	return v, nil
}

func oneOf(words ...string) check {
	return func(name string, v value) (value, error) {
		if !slices.Contains(words, v.text) {
			return v, invalid(name, v.text, "String must be one of: "+strings.Join(words, ", "))
		}
		return v, nil
	}
}

func oneOfFold(words ...string) check {
	return func(name string, v value) (value, error) {
		if !slices.ContainsFunc(words, func(w string) bool { return strings.EqualFold(w, v.text) }) {
			return v, invalid(name, v.text, "String must be one of (case insensitive): "+strings.Join(words, ", "))
		}
		return v, nil
	}
}

// distinct drops duplicates and rejects empty elements. If words are given, it accepts only those.
func distinct(words ...string) check {
	return func(name string, v value) (value, error) {
		list := make([]string, 0, len(v.list))
		for _, e := range v.list {
			if !slices.Contains(list, e) {
				list = append(list, e)
			}
		}
		v.list = list
		for _, e := range list {
			if e == "" {
				return v, &InvalidError{fmt.Sprintf("Configuration '%s' values must not be empty.", name)}
			}
			if len(words) > 0 && !slices.Contains(words, e) {
				return v, invalid(name, e, "String must be one of: "+strings.Join(words, ", "))
			}
		}
		return v, nil
	}
}

// someDistinct is like distinct, but also rejects an empty list.
func someDistinct(name string, v value) (value, error) {
	if len(v.list) == 0 {
		return v, &InvalidError{fmt.Sprintf("Configuration '%s' must not be empty. Valid values include: any non-empty value", name)}
	}
	return distinct()(name, v)
}

func notEmpty(name string, v value) (value, error) {
	if v.text == "" {
		return v, invalid(name, v.text, "String must be non-empty")
	}
	return v, nil
}

// addresses accepts a list of host:port.
func addresses(name string, v value) (value, error) {
	for _, a := range v.list {
		host, port, err := net.SplitHostPort(a)
		if n, err2 := strconv.ParseUint(port, 10, 16); err != nil || err2 != nil || n == 0 || host == "" {
			return v, invalid(name, a, "it must be HOST:PORT")
		}
	}
	return v, nil
}

// nodes accepts a list of node ids.
func nodes(name string, v value) (value, error) {
	for _, n := range v.list {
		if _, err := strconv.ParseUint(n, 10, 31); err != nil {
			return v, invalid(name, n, "it must be the id of a node")
		}
	}
	return v, nil
}

// nodesUntil accepts a list of id:milliseconds.
func nodesUntil(name string, v value) (value, error) {
	for _, n := range v.list {
		id, until, _ := strings.Cut(n, ":")
		_, err := strconv.ParseUint(id, 10, 31)
		if _, err2 := strconv.ParseInt(until, 10, 64); err != nil || err2 != nil {
			return v, invalid(name, n, "it must be the id of a node, a colon, and milliseconds since 1970")
		}
	}
	return v, nil
}

// addressOrOff accepts host:port or :port, and "" or off to disable.
func addressOrOff(name string, v value) (value, error) {
	if v.text == "" || v.text == "off" {
		v.text = ""
		return v, nil
	}
	_, port, err := net.SplitHostPort(v.text)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil {
		return v, invalid(name, v.text, "Value must be HOST:PORT, or empty for none")
	}
	return v, nil
}

func gzipLevel(name string, v value) (value, error) {
	if v.int != -1 && (v.int < 1 || v.int > 9) {
		return v, invalid(name, v.String(), "Value must be between 1 and 9 or equal to -1")
	}
	return v, nil
}

var replicaPair = regexp.MustCompile(`^([0-9]+:[0-9]+)?$`)

func throttledReplicas(name string, v value) (value, error) {
	if !slices.Equal(v.list, []string{"*"}) && slices.ContainsFunc(v.list, func(e string) bool { return !replicaPair.MatchString(e) }) {
		return v, invalid(name, "["+strings.Join(v.list, ", ")+"]", name+
			" must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...")
	}
	return v, nil
}

// Canonical returns one spelling for all texts that mean the same value of the setting, taking a list as a set.
func (k *Key) Canonical(text string) string {
	v, err := k.parse(text)
	switch {
	case err != nil:
		return text
	case k.Name == "super.users":
		return strings.Join(slices.Sorted(slices.Values(SuperUsers(text))), ";")
	}
	slices.Sort(v.list)
	return v.String()
}
