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
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/lib/usage"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/model"
)

// New returns the txn command.
func New() *cobra.Command {
	f := new(connect.Flags)
	cmd := &cobra.Command{
		Use:   "txn",
		Short: "Inspect transactions, find and abort hanging ones",
		Example: `  barnabas txn list
  barnabas txn describe payments-1`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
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
		Example: `  barnabas txn list --state Ongoing --longer-than 1m`,
		Args:    cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
				found, err := a.FindTransactions(ctx, admin.TransactionFilter{States: states, OpenFor: longer})
				unknown := slices.DeleteFunc(slices.Clone(states), func(s string) bool { return !errors.Is(err, admin.UnknownState(s)) })
				if len(unknown) > 0 {
					return usage.Errorf("no such state: %q", unknown)
				}
				if err != nil {
					return adminerr.Cause(err)
				}
				list := make([]listedTxn, len(found))
				for i, t := range found {
					list[i] = listedTxn{t.ID, t.Producer, t.State}
				}
				return f.Print(cmd.OutOrStdout(), list, func(out io.Writer) error {
					return output.WriteTable(out, "TRANSACTIONAL ID\tPRODUCER\tSTATE", func(w io.Writer) {
						for _, t := range list {
							fmt.Fprintf(w, "%s\t%d\t%s\n", phrase.Printable(t.ID), t.Producer, t.State)
						}
					})
				})
			})
		},
	}
	cmd.Flags().StringSliceVar(&states, "state", nil, "only those in these states")
	cmdline.DurationVar(cmd.Flags(), &longer, "longer-than", 0, "only transactions that have been open for longer than this")
	cmdline.CompleteFlag(cmd, "state", cmdline.Words("Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead"))
	return cmd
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
		Args: cmdline.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, ids []string) error {
			return f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
				t, err := a.Transaction(ctx, ids[0])
				if err != nil {
					return adminerr.Wrap("transactional id "+ids[0], err)
				}
				v := viewOfTxn(t)
				return f.Print(cmd.OutOrStdout(), v, v.show)
			})
		},
	}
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

func (v *txnView) show(out io.Writer) error {
	fmt.Fprintf(out, "transactional id %s: %s\nproducer %d, epoch %d, timeout %s\n", phrase.Printable(v.ID), v.State, v.Producer, v.Epoch, v.Timeout)
	if v.Started != nil {
		fmt.Fprintf(out, "started %s\n", v.Started.Format(time.RFC3339))
	}
	for _, topic := range slices.Sorted(maps.Keys(v.Partitions)) {
		fmt.Fprintf(out, "writes to %s %v\n", topic, v.Partitions[topic])
	}
	return nil
}

// hangingTxn is a transaction that is open in a partition.
type hangingTxn struct {
	Topic            string           `json:"topic"`
	Partition        int32            `json:"partition"`
	Producer         model.ProducerID `json:"producer_id"`
	Epoch            int16            `json:"producer_epoch"`
	CoordinatorEpoch int32            `json:"coordinator_epoch"`
	Start            model.Offset     `json:"start_offset"`
	Last             string           `json:"last_write"`
}

func newTxnFindHangingCmd(f *connect.Flags) *cobra.Command {
	var longer time.Duration
	cmd := &cobra.Command{
		Use:   "find-hanging TOPIC",
		Short: "Find hanging transactions in a topic",
		Long: `Find hanging transactions: those that are open in a topic and that no coordinator will complete. They block read_committed
consumers indefinitely. Abort them with txn abort.`,
		Example: "  barnabas txn find-hanging orders --longer-than 20m",
	}
	cmdline.DurationVar(cmd.Flags(), &longer, "longer-than", 15*time.Minute, "minimum idle time of a transaction; the default is that of transaction.max.timeout.ms")
	return f.TopicCommand(cmd, func(cmd *cobra.Command, topic string) error {
		return f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
			t, err := a.Cluster().Topic(ctx, topic)
			if err != nil {
				return err
			}
			var parts []model.Partition
			for _, i := range lookup.Indexes(t) {
				parts = append(parts, model.Partition{Topic: topic, Index: i})
			}
			found, err := a.Hanging(ctx, longer, parts...)
			if err != nil {
				return adminerr.Cause(err)
			}
			var list []hangingTxn
			for _, p := range parts {
				for _, x := range found[p] {
					list = append(list, hangingTxn{p.Topic, p.Index, x.ID, x.Epoch, x.CoordinatorEpoch, x.Open, x.LastWrite.UTC().Format(time.RFC3339)})
				}
			}
			return f.Print(cmd.OutOrStdout(), list, func(out io.Writer) error {
				return output.WriteTable(out, "TOPIC\tPARTITION\tPRODUCER\tEPOCH\tSTART OFFSET\tLAST WRITE", func(w io.Writer) {
					for _, h := range list {
						fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%s\n", h.Topic, h.Partition, h.Producer, h.Epoch, h.Start, h.Last)
					}
				})
			})
		})
	})
}

func newTxnAbortCmd(f *connect.Flags) *cobra.Command {
	var partition int32
	var start int64
	var yes bool
	cmd := &cobra.Command{
		Use:   "abort TOPIC",
		Short: "Abort a hanging transaction in a partition",
		Long: `Abort a hanging transaction in a partition. Use this only for transactions that txn find-hanging reports: aborting one that its
producer is still writing breaks its atomicity.`,
		Example: "  barnabas txn abort orders --partition 3 --start-offset 4711",
	}
	cmd.Flags().Int32Var(&partition, "partition", -1, "the partition")
	cmd.Flags().Int64Var(&start, "start-offset", -1, "first offset of the transaction, as shown by find-hanging")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return f.TopicCommand(cmd, func(cmd *cobra.Command, topic string) error {
		if partition < 0 || start < 0 {
			return usage.Errorf("want --partition and --start-offset")
		}
		p := model.Partition{Topic: topic, Index: partition}
		var producer admin.ActiveProducer
		err := f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
			if _, err := a.Cluster().Leader(ctx, topic, partition); err != nil {
				return err
			}
			found, err := a.Producers(ctx, p)
			if err != nil {
				return adminerr.Cause(err)
			}
			at := slices.IndexFunc(found[p], func(x admin.ActiveProducer) bool { return x.Open == model.Offset(start) })
			if at < 0 {
				return fmt.Errorf("no open transaction begins at offset %d of %s", start, p)
			}
			producer = found[p][at]
			return nil
		})
		if err != nil {
			return err
		}
		effect := fmt.Sprintf("this aborts the records that producer %d wrote to %s from offset %d on", producer.ID, p, start)
		if err := cmdline.ConfirmDestructive(cmd, yes, effect); err != nil {
			return err
		}
		return f.WithRetries(cmd.Context(), func(ctx context.Context, a *admin.Client) error {
			return adminerr.Cause(a.AbortHanging(ctx, p, producer))
		})
	})
}
