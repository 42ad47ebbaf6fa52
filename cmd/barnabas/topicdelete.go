package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
)

func newTopicDeleteCmd(f *clientFlags) *cobra.Command {
	var yes bool
	cmd := f.ofTopics(&cobra.Command{
		Use:   "delete {NAME | PATTERN}…",
		Short: "Delete topics and all their records",
		Long: `Delete topics and all their records. On a terminal the command lists them and asks first.

In a pattern, * matches any characters, ? one character, and [a-z] one from a range. Quote patterns so that the shell does not
expand them. Patterns never match internal topics.`,
		Example: "  barnabas topic delete letters\n  barnabas topic delete letters parcels --yes\n  barnabas topic delete 'test-*'",
	}, func(cmd *cobra.Command, words []string) error {
		names, err := f.topicsLike(cmd.Context(), words)
		if err != nil {
			return err
		}
		which := "topic " + names[0] + " and all its records"
		if len(names) > 1 {
			which = fmt.Sprintf("%d topics (%s) and all their records", len(names), strings.Join(names, ", "))
		}
		if err := confirmDestructive(cmd, yes, "this deletes "+which); err != nil {
			return err
		}
		return f.deleteTopics(cmd, names)
	})
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return cmd
}

// topicsLike expands patterns to the matching topics. Plain names are kept even if the topic does not exist.
func (f *clientFlags) topicsLike(ctx context.Context, words []string) (names []string, err error) {
	var topics []string
	if slices.ContainsFunc(words, isPattern) {
		err = f.administer(ctx, func(ctx context.Context, a *admin.Client) error {
			all, err := allTopics(ctx, a)
			for _, t := range all {
				if !t.Internal {
					topics = append(topics, t.Name)
				}
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for _, w := range words {
		if !isPattern(w) {
			names = append(names, w)
			continue
		}
		before := len(names)
		for _, t := range topics {
			like, bad := path.Match(w, t)
			if bad != nil {
				return nil, usage("%s: %w", w, bad)
			}
			if like {
				names = append(names, t)
			}
		}
		if len(names) == before {
			return nil, fmt.Errorf("no topic matches %s", w)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// isPattern reports whether word contains glob characters, which topic names cannot.
func isPattern(word string) bool { return strings.ContainsAny(word, `*?[`) }

// deleteTopics deletes the topics and reports the result for each.
func (f *clientFlags) deleteTopics(cmd *cobra.Command, names []string) error {
	var refused map[string]error
	err := f.administer(cmd.Context(), func(ctx context.Context, a *admin.Client) (err error) {
		refused, err = outcomes(a.DeleteTopics(ctx, names...))
		return err
	})
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range names {
		err := refused["topic "+name]
		switch {
		case err != nil:
			err = fmt.Errorf("delete %s: %w", name, err)
		case f.json:
			err = json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"topic": name, "deleted": true})
		default:
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "deleted %s\n", name)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
