package configcmd

import (
	"context"
	"io"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
)

// The settings of users, clients and IP addresses are quotas. Kafka's tools set them with the same command as other
// settings, so config accepts them too.

// quotaWords are the TYPEs that have quotas.
func quotaWords() []string { return []string{"client", "user", "ip"} }

// quotaTarget is the quota entity of a config command: a named entity, the default entity or, without a NAME, all
// entities of a type.
type quotaTarget struct {
	word, kind string
	name       *string
	named      bool
}

func (q *quotaTarget) entity() admin.Entity { return admin.Entity{q.kind: q.name} }

// quotaTarget parses TYPE and NAME and returns the remaining arguments. ok is false if TYPE has no quotas.
func (f *configFlags) quotaTarget(a []string) (q quotaTarget, rest []string, ok bool) {
	for _, word := range quotaWords() {
		if a[0] == word || a[0] == word+"s" {
			q.word, ok = word, true
		}
	}
	if !ok {
		return q, a, false
	}
	q.kind, rest = q.word, a[1:]
	if q.word == "client" {
		q.kind = entityClient
	}
	if q.named = f.defaults; !q.named && len(rest) > 0 {
		q.named, q.name, rest = true, &rest[0], rest[1:]
	}
	return q, rest, true
}

// describeQuotas prints the quotas of one entity, or of all entities of a type.
func (f *describeFlags) describeQuotas(cmd *cobra.Command, q quotaTarget, keys []string) error {
	var list []quotaLine
	err := f.Call(cmd.Context(), connect.RetryFailover, func(ctx context.Context, a *admin.Client) (err error) {
		if !q.named {
			list, err = quotasWith(ctx, a, nil)
			return err
		}
		limits, err := a.QuotasOf(ctx, q.entity())
		list = []quotaLine{{q.entity(), limits}}
		return adminerr.Wrap("list quotas", err)
	})
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(l quotaLine) bool {
		maps.DeleteFunc(l.Quotas, func(k string, _ float64) bool { return len(keys) > 0 && !slices.Contains(keys, k) })
		_, is := l.Entity[q.kind]
		return len(l.Quotas) == 0 || !is
	})
	return f.Print(cmd.OutOrStdout(), list, func(out io.Writer) error { return showQuotas(out, list) })
}

// setQuotas sets quotas of one entity.
func (f *changeFlags) setQuotas(cmd *cobra.Command, q quotaTarget, pairs []string) error {
	switch {
	case !q.named:
		return misuse.Errorf("which %s?", q.word)
	case len(f.appended)+len(f.subtracted) > 0:
		return misuse.Errorf("--append and --subtract are for lists: the quotas of a %s are numbers", q.word)
	case len(pairs) == 0:
		return misuse.Errorf("nothing to set: want quota=value")
	}
	limits, err := parseQuotas(pairs)
	if err != nil {
		return err
	}
	return (&quotaFlags{Flags: f.Flags}).alter(cmd, q.entity(), &quotaChange{set: limits, dryRun: f.dryRun})
}

// unsetQuotas removes quotas of one entity.
func (f *changeFlags) unsetQuotas(cmd *cobra.Command, q quotaTarget, keys []string) error {
	switch {
	case !q.named:
		return misuse.Errorf("which %s?", q.word)
	case f.all == (len(keys) > 0):
		return misuse.Errorf("want the quotas to unset, or --all")
	}
	return (&quotaFlags{Flags: f.Flags}).unset(cmd, q.entity(), keys, f.dryRun)
}
