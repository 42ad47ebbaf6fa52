package cmdline

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// positionKey is the annotation that holds a command's position in its section.
const positionKey = "position"

// AddSection adds subcommands that help lists under a title, after those that it has. [SectionCommands] returns them in that order.
func AddSection(parent *cobra.Command, title string, commands ...*cobra.Command) {
	if !parent.ContainsGroup(title) {
		parent.AddGroup(&cobra.Group{ID: title, Title: title + " commands:"})
	}
	first := len(parent.Commands())
	for i, c := range commands {
		if c.Annotations == nil {
			c.Annotations = map[string]string{}
		}
		c.GroupID, c.Annotations[positionKey] = title, fmt.Sprintf("%03d", first+i)
	}
	parent.AddCommand(commands...)
}

// SectionCommands returns the commands that help lists in a section. Those that cobra has added come last.
func SectionCommands(parent *cobra.Command, section *cobra.Group) []*cobra.Command {
	commands := slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool { return c.GroupID != section.ID || c.Hidden })
	position := func(c *cobra.Command) string { return cmp.Or(c.Annotations[positionKey], "last") }
	slices.SortStableFunc(commands, func(a, b *cobra.Command) int { return cmp.Compare(position(a), position(b)) })
	return commands
}
