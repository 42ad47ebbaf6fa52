package cli

import (
	"slices"

	"github.com/spf13/cobra"
)

// actionAsSubcommand rewrites the command lines of kafka-topics, kafka-consumer-groups and kafka-acls, which select the action
// with a flag: "topic --create --topic letters" becomes "topic create --topic letters".
func actionAsSubcommand(root *cobra.Command, args []string) []string {
	if len(args) == 0 {
		return args
	}
	actions := map[string]map[string]string{
		"topic": {"--create": "create", "--list": "list", "--describe": "describe", "--alter": "alter", "--delete": "delete"},
		"group": {"--list": "list", "--describe": "describe", "--delete": "delete", "--reset-offsets": "reset-offsets"},
		"acl":   {"--add": "create", "--remove": "delete", "--list": "list"},
	}[args[0]]
	at := slices.IndexFunc(args, func(arg string) bool { return actions[arg] != "" })
	if at < 0 {
		return args
	}
	if found, _, _ := root.Find(args[:at]); found.Parent() != root {
		return args // The command line already has a subcommand, and the flag belongs to that subcommand.
	}
	rewritten := slices.Concat([]string{args[0], actions[args[at]]}, args[1:at], args[at+1:])
	if args[at] == "--reset-offsets" && !slices.Contains(args, "--execute") { // kafka-consumer-groups does a dry run unless --execute is given.
		rewritten = append(rewritten, "--dry-run")
	}
	return rewritten
}
