package cmdline

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"
)

// RejectRepeats makes a second, different value of a flag an error. Otherwise the last value would silently win.
func RejectRepeats(f *pflag.Flag) {
	onRepeat(f, func(earlier, _ string) (string, error) {
		return "", fmt.Errorf("--%s takes one value, and already has %q", f.Name, earlier)
	})
}

// JoinPatterns makes a repeated flag with a regular expression match what any of its values matches.
func JoinPatterns(f *pflag.Flag) {
	f.Usage += "; may be repeated"
	onRepeat(f, func(earlier, next string) (string, error) {
		if strings.Contains(earlier, "(?") { // A flag such as (?i) must not apply to the next value.
			earlier = "(?:" + earlier + ")"
		}
		return earlier + "|" + next, nil
	})
}

func onRepeat(f *pflag.Flag, combine func(earlier, next string) (string, error)) {
	f.Value = &repeatedValue{Value: f.Value, combine: combine}
}

type repeatedValue struct {
	pflag.Value
	earlier *string
	combine func(earlier, next string) (string, error)
}

func (v *repeatedValue) Set(value string) (err error) {
	if v.earlier != nil && *v.earlier != value {
		if value, err = v.combine(*v.earlier, value); err != nil {
			return err
		}
	}
	v.earlier = &value
	return v.Value.Set(value)
}
