package txncmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/basis"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
)

func newTxnFenceCmd(f *connect.Flags) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:         "fence TRANSACTIONAL-ID",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Abort a producer's open transaction without waiting for its timeout",
		Long: `Abort the open transaction of a transactional id in all its partitions, without waiting for its timeout. If its producer still
runs, it gets PRODUCER_FENCED and must restart. The command needs WRITE on the transactional id.`,
		Example: "  barnabas txn fence payments-1",
		Args:    cmdline.Args(cobra.ExactArgs(1)),
		RunE:    func(cmd *cobra.Command, ids []string) error { return fence(cmd, f, ids[0], yes) },
	}
	cmdline.AddYesFlag(cmd, &yes)
	return cmd
}

// stuckAge is from when on a transaction counts as the reason for fencing its producer. A younger one is just the latest of a
// running producer, and the next would be as good.
const stuckAge = 10 * time.Second

// basisOf has the start of a transaction that is stuck. If that ends, the producer need not be fenced any more.
func basisOf(t admin.Transaction) basis.Basis {
	if t.Began.IsZero() || time.Since(t.Began) < stuckAge {
		return nil
	}
	return basis.Of("the transaction", t.Began)
}

func fence(cmd *cobra.Command, f *connect.Flags, id string, yes bool) error {
	name := phrase.Printable(id)
	err := cmdline.Confirm(cmd, yes, func() (cmdline.Question, error) {
		// Fencing would create a mistyped id, and report success.
		t, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (admin.Transaction, error) {
			return a.Transaction(ctx, id)
		})
		effect := fmt.Sprintf("this fences the producer of %s, and aborts its uncommitted records in %s", name, phrase.Count(len(t.Partitions), "partition"))
		return cmdline.Question{Effects: []string{effect}, Basis: basisOf(t)}, adminerr.Wrap("transactional id "+name, err)
	})
	if err != nil {
		return err
	}
	if err := f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error { return a.Fence(ctx, id) }); err != nil {
		return adminerr.Cause(err)
	}
	return f.Printf(cmd, map[string]string{"fenced": id}, "fenced %s\n", name)
}
