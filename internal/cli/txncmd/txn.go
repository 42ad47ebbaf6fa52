// Package txncmd implements the txn command.
package txncmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/model"
)

// New returns the txn command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := cmdline.AsFamily(&cobra.Command{
		Use:   "txn",
		Short: "Inspect transactions, find and abort hanging ones",
		Example: `  barnabas txn list
  barnabas txn describe payments-1`,
	})
	f.Add(cmd)
	cmd.AddCommand(newTxnListCmd(f), newTxnDescribeCmd(f), newTxnFindHangingCmd(f), newTxnAbortCmd(f), newTxnFenceCmd(f))
	return cmd
}

// listedTxn is a transactional id as txn list shows it.
type listedTxn struct {
	ID       string           `json:"transactional_id"`
	Producer model.ProducerID `json:"producer_id"`
	State    string           `json:"state"`
}

func newTxnListCmd(f *connect.Flags) *cobra.Command {
	var states []string
	var longer time.Duration
	cmd := &cobra.Command{
		Use: "list", Short: "List transactional ids",
		Annotations: cmdline.Declare(cmdline.Reads),
		Example:     `  barnabas txn list --state Ongoing --longer-than 1m`,
		Args:        cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			read := func(ctx context.Context, a *admin.Client) ([]listedTxn, error) {
				return listTxns(ctx, a, admin.TransactionFilter{States: states, OpenFor: longer})
			}
			return connect.Reading[[]listedTxn]{Read: read, Show: printTxns}.Run(cmd, f)
		},
	}
	cmd.Flags().StringSliceVar(&states, "state", nil, "only those in these states")
	cmdline.DurationVar(cmd.Flags(), &longer, "longer-than", 0, "only transactions that have been open for longer than this")
	cmdline.CompleteFlag(cmd, "state", cmdline.Words("Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead"))
	return cmd
}

func listTxns(ctx context.Context, a *admin.Client, which admin.TransactionFilter) ([]listedTxn, error) {
	found, err := a.FindTransactions(ctx, which)
	unknown := slices.DeleteFunc(slices.Clone(which.States), func(s string) bool { return !errors.Is(err, admin.UnknownState(s)) })
	if len(unknown) > 0 {
		return nil, misuse.Errorf("no such state: %q", unknown)
	}

	list := make([]listedTxn, len(found))
	for i, t := range found {
		list[i] = listedTxn{t.ID, t.Producer, t.State}
	}
	return list, incomplete.OfList("the list of transactions", len(found), err)
}

func printTxns(out io.Writer, list []listedTxn) error {
	return output.WriteRows(out, "TRANSACTIONAL ID\tPRODUCER\tSTATE", list, func(w io.Writer, t listedTxn) {
		fmt.Fprintf(w, "%s\t%d\t%s\n", phrase.Printable(t.ID), t.Producer, t.State)
	})
}

// txnView is the detailed description of a transactional id.
type txnView struct {
	ID         string             `json:"transactional_id"`
	State      string             `json:"state"`
	Producer   model.ProducerID   `json:"producer_id"`
	Epoch      int16              `json:"producer_epoch"`
	Timeout    string             `json:"timeout"`
	Started    *time.Time         `json:"started,omitempty"`
	Partitions map[string][]int32 `json:"partitions,omitempty"`
}

func newTxnDescribeCmd(f *connect.Flags) *cobra.Command {
	return &cobra.Command{
		Use: "describe TRANSACTIONAL-ID", Short: "Show a transaction and its partitions", Example: "  barnabas txn describe payments-1",
		Annotations: cmdline.Declare(cmdline.Reads),
		Args:        cmdline.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, ids []string) error {
			read := func(ctx context.Context, a *admin.Client) (txnView, error) { return describeTxn(ctx, a, ids[0]) }
			return connect.Reading[txnView]{Read: read, Show: printTxn}.Run(cmd, f)
		},
	}
}

func describeTxn(ctx context.Context, a *admin.Client, id string) (txnView, error) {
	t, err := a.Transaction(ctx, id)
	if incomplete.IsOutage(err) {
		return txnView{}, incomplete.Fail("the state", err)
	}
	return viewOfTxn(t), adminerr.Wrap("transactional id "+id, err)
}

func viewOfTxn(t admin.Transaction) txnView {
	v := txnView{ID: t.ID, State: t.State, Producer: t.Producer, Epoch: t.Epoch, Timeout: t.Timeout.String(), Partitions: map[string][]int32{}}
	if !t.Began.IsZero() {
		v.Started = new(t.Began.UTC())
	}
	for _, p := range t.Partitions {
		v.Partitions[p.Topic] = append(v.Partitions[p.Topic], p.Index)
	}
	return v
}

func printTxn(out io.Writer, v txnView) error {
	fmt.Fprintf(out, "transactional id %s: %s\nproducer %d, epoch %d, timeout %s\n", phrase.Printable(v.ID), v.State, v.Producer, v.Epoch, v.Timeout)
	if v.Started != nil {
		fmt.Fprintf(out, "started %s\n", v.Started.Format(time.RFC3339))
	}
	for _, topic := range slices.Sorted(maps.Keys(v.Partitions)) {
		fmt.Fprintf(out, "writes to %s %v\n", topic, v.Partitions[topic])
	}
	return nil
}
