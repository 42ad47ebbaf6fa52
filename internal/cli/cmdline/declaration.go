package cmdline

import (
	"strings"

	"github.com/spf13/cobra"
)

// Kind says what a command does. It is empty for a command without a declaration, which therefore never counts as a read.
type Kind string

// The kinds of commands.
const (
	// Reads changes nothing, whatever its flags. Only such a command is run for a guess, such as "barnabas topics".
	Reads Kind = "reads"
	// Changes may change something, even if only a flag makes it do so.
	Changes Kind = "changes"
	// Serves is a server or a session, which runs until it is stopped.
	Serves Kind = "serves"
	// Family only prints the help for its subcommands.
	Family Kind = "family"
)

// Trait is a right or a need that only some commands have. Tests that run all commands on a cluster leave out those with other needs.
type Trait string

// The traits of commands.
const (
	// StatedJob is the right to run in a script without --yes, because the command's question only repeats what the command line
	// says, such as deleting a topic that it names. For all other commands, a question that cannot be asked is answered with no.
	StatedJob Trait = "statedJob"
	// OnlyProbes means that a command of the kind [Changes] writes only to test a disk or a bucket, and leaves nothing behind.
	OnlyProbes Trait = "onlyProbes"
	// NoCluster means that the command sends no requests to a Kafka cluster. It works on files, for example, or on a Dafka mesh.
	NoCluster Trait = "noCluster"
	// NeedsWorker means that the command needs a worker of Kafka Connect.
	NeedsWorker Trait = "needsWorker"
	// NeedsSource means that the command needs a second cluster or registry, as the source of a mirror or of an import.
	NeedsSource Trait = "needsSource"
)

// changingFlagPrefix begins the traits from [OnlyWith].
const changingFlagPrefix = "onlyWith:"

// OnlyWith is the trait of a command of the kind [Changes] that is a read unless it gets the given flag.
func OnlyWith(flag string) Trait { return Trait(changingFlagPrefix + flag) }

// kindKey is the annotation that holds a command's kind. Each trait is an annotation of its own.
const kindKey = "kind"

// Declare returns the Annotations of a command. A test rejects a command without them.
func Declare(kind Kind, traits ...Trait) map[string]string {
	annotations := map[string]string{kindKey: string(kind)}
	for _, trait := range traits {
		annotations[string(trait)] = ""
	}
	return annotations
}

// AsFamily declares cmd as a [Family], which takes no arguments and prints its help.
func AsFamily(cmd *cobra.Command) *cobra.Command {
	cmd.Annotations = Declare(Family)
	cmd.Args = Args(cobra.NoArgs)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	return cmd
}

// KindOf returns the kind that a command has declared.
func KindOf(cmd *cobra.Command) Kind { return Kind(cmd.Annotations[kindKey]) }

// ChangesNothing reports whether a command only reads or probes, or its parsed flags make it a read.
func ChangesNothing(cmd *cobra.Command) bool {
	for trait := range cmd.Annotations {
		if flag, ok := strings.CutPrefix(trait, changingFlagPrefix); ok && !cmd.Flags().Changed(flag) {
			return true
		}
	}
	isOn := func(name string) bool {
		flag := cmd.Flag(name)
		return flag != nil && flag.Value.String() == "true"
	}
	return KindOf(cmd) == Reads || Has(cmd, OnlyProbes) || isOn("dry-run") || isOn("check")
}

// Has reports whether a command has declared a trait.
func Has(cmd *cobra.Command, trait Trait) bool {
	_, has := cmd.Annotations[string(trait)]
	return has
}

// UsesOneCluster reports whether a command reads or changes one Kafka cluster, and needs nothing else.
func UsesOneCluster(cmd *cobra.Command) bool {
	if kind := KindOf(cmd); kind == Serves || kind == Family {
		return false
	}
	return !Has(cmd, NoCluster) && !Has(cmd, NeedsWorker) && !Has(cmd, NeedsSource)
}
