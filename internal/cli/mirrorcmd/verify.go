package mirrorcmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/mirrors"
)

func newVerify(f *connect.Flags) *cobra.Command {
	return withNames(f, &cobra.Command{
		Use:   "verify NAME [TOPIC...]",
		Short: "Compare the mirrored records with the source's",
		Long: `Compare the offsets, timestamps, keys, values and headers of all mirrored records that both clusters retain, and fail if any differ.
This reads the topics on both clusters, without the mirror's throttle. You need READ on them here.`,
		Example: "  barnabas mirror verify old",
		RunE: func(cmd *cobra.Command, args []string) error {
			status, err := describe(cmd, f, args)
			if err != nil {
				return err
			}
			return f.WithSession(cmd.Context(), func(a *admin.Client) error {
				return printVerdicts(cmd, f, mirrors.Verify(cmd.Context(), a, status, f.Timeout))
			})
		},
	})
}

func printVerdicts(cmd *cobra.Command, f *connect.Flags, verdicts []*mirrors.Verdict) error {
	var problems []string
	equal := 0
	for _, v := range verdicts {
		if equal += int(v.Equal); v.Problem != "" {
			problems = append(problems, phrase.Printable(fmt.Sprintf("%s-%d: %s", v.Topic, v.Partition, v.Problem))+"\n")
		}
	}
	total := phrase.Count(len(verdicts), "partition")
	err := f.Printf(cmd, verdicts, "%s%s in %s\n", strings.Join(problems, ""), phrase.Count(equal, "equal record"), total)
	if len(problems) > 0 {
		return fmt.Errorf("verification failed for %d of %s", len(problems), total)
	}
	return err
}
