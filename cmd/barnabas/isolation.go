package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// isolation says which records of transactions are read, as Fetch and
// ListOffsets have it.
type isolation int8

const (
	readUncommitted isolation = iota // all there are
	readCommitted                    // those of committed transactions, up to the oldest that is open
)

var isolations = []string{readUncommitted: "read_uncommitted", readCommitted: "read_committed"}

func (l *isolation) String() string { return isolations[*l] }

// Type is what --help calls the value.
func (*isolation) Type() string { return "level" }

// Set makes an isolation a flag.
func (l *isolation) Set(s string) error {
	at := slices.Index(isolations, s)
	if at < 0 {
		return errors.New("want read_committed or read_uncommitted")
	}
	*l = isolation(at)
	return nil
}

// add makes the flag, which also answers to the name that Kafka's console
// consumer has for it.
func (l *isolation) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Var(l, "isolation", "read_committed hides records of aborted and open transactions; read_uncommitted shows all")
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "isolation-level" {
			name = "isolation"
		}
		return pflag.NormalizedName(name)
	})
	complete(cmd, "isolation", words(isolations...))
}
