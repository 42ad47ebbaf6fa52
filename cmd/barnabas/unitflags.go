package main

import (
	"errors"
	"math"
	"time"

	"github.com/spf13/pflag"

	"github.com/barnabas-log/barnabas/internal/lib/units"
)

// ageFlag is a flag for a time: 90s, 12h, 7d.
type ageFlag time.Duration

func ageVar(flags *pflag.FlagSet, p *time.Duration, name string, usual time.Duration, usage string) {
	*p = usual
	flags.Var((*ageFlag)(p), name, usage)
}

func (*ageFlag) Type() string { return "duration" }

func (f *ageFlag) String() string {
	if *f == 0 {
		return "0" // Help shows no such default.
	}
	return time.Duration(*f).String()
}

func (f *ageFlag) Set(text string) error {
	d, err := units.ParseDuration(text)
	if err != nil {
		return errors.New("want a time such as 90s, 12h or 7d")
	}
	*f = ageFlag(d)
	return nil
}

// sizeFlag is a flag for a number of bytes: 262144, 256KiB, 1.5GB.
type sizeFlag int

func sizeVar(flags *pflag.FlagSet, p *int, name string, usual int, usage string) {
	*p = usual
	flags.Var((*sizeFlag)(p), name, usage)
}

func (f *sizeFlag) String() string { return units.FormatExactBytes(int(*f)) }
func (*sizeFlag) Type() string     { return "bytes" }

func (f *sizeFlag) Set(text string) error {
	n, err := units.ParseBytes(text)
	if err != nil || n != math.Trunc(n) || n < 0 || n > math.MaxInt {
		return errors.New("want a size such as 262144, 256KiB or 1GB")
	}
	*f = sizeFlag(n)
	return nil
}
