package cmdline

import (
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// Alias lets a flag be given under the names that other Kafka tools use for it. A name of one letter is a shorthand.
// Aliases are hidden from help.
func Alias(flags *pflag.FlagSet, target string, names ...string) {
	original := flags.Lookup(target)
	for _, name := range names {
		alias := Hidden(flags, name, func(value string) error { return flags.Set(target, value) })
		alias.NoOptDefVal = original.NoOptDefVal
	}
}

// Hidden defines a flag that is not shown in help and that passes its value to set. A name of one letter is a shorthand.
func Hidden(flags *pflag.FlagSet, name string, set func(value string) error) *pflag.Flag {
	shorthand := phrase.If(len(name) == 1, name)
	flags.FuncP(name, shorthand, "", set)
	f := flags.Lookup(name)
	f.Hidden = true
	return f
}

// HiddenSwitch is like [Hidden] for a flag without a value.
func HiddenSwitch(flags *pflag.FlagSet, name string, set func()) {
	Hidden(flags, name, func(value string) error {
		on, err := strconv.ParseBool(value)
		if on {
			set()
		}
		return err
	}).NoOptDefVal = "true"
}

// ArgumentFlag lets the leading arguments of cmd be given with a flag, as in "--topic letters". Call it after cmd has
// its Args and RunE.
func ArgumentFlag(cmd *cobra.Command, names ...string) {
	var given []string
	for _, name := range names {
		Hidden(cmd.Flags(), name, func(value string) error {
			given = append(given, value)
			return nil
		})
	}
	validate, run := cmd.Args, cmd.RunE
	if validate != nil {
		cmd.Args = func(cmd *cobra.Command, args []string) error { return validate(cmd, slices.Concat(given, args)) }
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return run(cmd, slices.Concat(given, args)) }
}
