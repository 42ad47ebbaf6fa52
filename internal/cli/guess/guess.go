// Package guess understands the commands and flags that users know from rpk, kafkactl and kaf, or simply try. A guess that only reads
// runs. One that would write only names the right command, because the two tools may differ in what they change.
//
// table.go has all guesses, and says which commands only read. Spellings that a command accepts as its own, and that may therefore
// write, are declared with that command. The tests are in internal/cli.
package guess

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/lib/misuse"
)

// Meaning is what the first words of a command line were meant to do.
type Meaning struct {
	// Typed are the words that were guessed.
	Typed []string
	// Command is nil if no single command does the job. Advice then says what to do.
	Command *cobra.Command
	Advice  string
	// Words name Command, and may end with arguments that the guess implies.
	Words []string
}

// Resolve returns the command line to run, and the meaning of the guess in it, if any. A command line that names a command, or that
// nothing matches, is returned unchanged. A guess that may not run is a usage error.
func Resolve(root *cobra.Command, args []string) ([]string, *Meaning, error) {
	m := Find(root, args)
	switch {
	case m == nil:
		return args, nil, nil
	case m.Command == nil:
		return nil, m, misuse.Errorf("unknown command %q: %s", strings.Join(m.Typed, " "), m.Advice)
	case !onlyReads(m.Command):
		return nil, m, misuse.Errorf("unknown command %q: use %q", strings.Join(m.Typed, " "), m.String())
	}

	rest := slices.Clone(args)
	for _, at := range slices.Backward(wordPositions(m.Command, args)[:len(m.Typed)]) {
		rest = slices.Delete(rest, at, at+1)
	}
	return slices.Concat(m.Words, rest), m, nil
}

// String returns the command as the user would type it.
func (m *Meaning) String() string { return m.Command.Root().Name() + " " + strings.Join(m.Words, " ") }

// Find returns the meaning of a command line that names no command, or nil. The guess with the most words wins, and among those an idiom.
func Find(root *cobra.Command, args []string) *Meaning {
	if NamesCommand(root, args) {
		return nil
	}

	var best *Meaning
	for _, i := range slices.Concat(idioms(), regularGuesses(root)) {
		length := len(strings.Fields(i.words))
		if best != nil && length <= len(best.Typed) {
			continue
		}
		if m := i.match(root, args); m != nil {
			best = m
		}
	}
	return best
}

// NamesCommand reports whether args can be run as they are, as far as the names of commands go.
func NamesCommand(root *cobra.Command, args []string) bool {
	cmd, rest, err := root.Find(args)
	if err != nil || !cmd.HasSubCommands() {
		return true
	}
	words := wordsOf(cmd, rest)
	return cmd.ValidateArgs(words) == nil
}

// match returns the meaning of args if they begin with the idiom's words, and otherwise nil.
func (i idiom) match(root *cobra.Command, args []string) *Meaning {
	// Only the command that is meant knows which of the flags take a value.
	command := strings.Fields(i.command)
	cmd, _, _ := root.Find(command)
	words, pattern := wordsOf(cmd, args), strings.Fields(i.words)
	if len(words) < len(pattern) || !slices.EqualFunc(words[:len(pattern)], pattern, isOneOf) {
		return nil
	}

	typed, arguments := words[:len(pattern)], words[len(pattern):]
	switch {
	case i.advice != "":
		return &Meaning{Typed: typed, Advice: i.advice}
	case len(arguments) == 0 && i.alone != "":
		command = strings.Fields(i.alone)
		cmd, _, _ = root.Find(command)
	case len(arguments) > 0 && i.takesNoArguments:
		return nil
	case len(arguments) == 0 && i.needsArguments:
		return nil
	}
	return &Meaning{Typed: typed, Command: cmd, Words: command}
}

// regularGuesses combines each noun with its family's own subcommands and with each verb, in both orders.
func regularGuesses(root *cobra.Command) (guesses []idiom) {
	for _, n := range nouns() {
		family, _, _ := root.Find([]string{n.family})

		var actions []idiom
		for _, v := range verbs() {
			if command := firstSubcommand(family, v.withArguments); command != "" {
				actions = append(actions, idiom{words: v.words, command: command, alone: firstSubcommand(family, v.alone)})
			}
		}
		for _, sub := range family.Commands() {
			names := append([]string{sub.Name()}, sub.Aliases...)
			actions = append(actions, idiom{words: strings.Join(names, "|"), command: nameOf(sub)})
		}

		for _, name := range n.names {
			for _, a := range actions {
				guesses = append(guesses,
					idiom{words: name + " " + a.words, command: a.command, alone: a.alone},
					idiom{words: a.words + " " + name, command: a.command, alone: a.alone})
			}
			// A noun alone lists. A word after it is more likely a mistyped verb than a name.
			if command := firstSubcommand(family, listCommands); command != "" {
				guesses = append(guesses, idiom{words: name, command: command, takesNoArguments: true})
			}
		}
	}
	return guesses
}

// firstSubcommand returns the path of the first of the candidates that a family has, or "".
func firstSubcommand(family *cobra.Command, candidates string) string {
	for name := range strings.SplitSeq(candidates, "|") {
		for _, sub := range family.Commands() {
			if sub.Name() == name || sub.HasAlias(name) {
				return nameOf(sub)
			}
		}
	}
	return ""
}

func wordsOf(cmd *cobra.Command, args []string) (words []string) {
	for _, at := range wordPositions(cmd, args) {
		words = append(words, args[at])
	}
	return words
}

// wordPositions returns the indexes of the arguments that are neither flags nor their values. Like cobra, it assumes that a flag
// which cmd does not know takes a value.
func wordPositions(cmd *cobra.Command, args []string) (positions []int) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		switch {
		case !strings.HasPrefix(args[i], "-"):
			positions = append(positions, i)
		case takesNextArgument(cmd, args[i]):
			i++
		}
	}
	return positions
}

func takesNextArgument(cmd *cobra.Command, arg string) bool {
	if strings.Contains(arg, "=") || arg == "--help" || arg == "-h" {
		return false
	}
	if name, isLong := strings.CutPrefix(arg, "--"); isLong {
		f := cmd.Flag(name)
		return f == nil || f.NoOptDefVal == ""
	}
	if len(arg) != len("-x") { // The value is attached, as in -n5.
		return false
	}
	f := cmd.Flags().ShorthandLookup(arg[1:])
	return f == nil || f.NoOptDefVal == ""
}
