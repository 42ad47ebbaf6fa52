package txncmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/reading/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// hangingTxn is a transaction that is open in a partition.
type hangingTxn struct {
	Topic            string           `json:"topic"`
	Partition        int32            `json:"partition"`
	Producer         model.ProducerID `json:"producer_id"`
	Epoch            int16            `json:"producer_epoch"`
	CoordinatorEpoch int32            `json:"coordinator_epoch"`
	Start            model.Offset     `json:"start_offset"`
	Last             string           `json:"last_write"`
	warning          string
}

func newTxnFindHangingCmd(f *connect.Flags) *cobra.Command {
	var longer time.Duration
	cmd := &cobra.Command{
		Use:         "find-hanging TOPIC",
		Annotations: cmdline.Declare(cmdline.Reads),
		Short:       "Find hanging transactions in a topic",
		Long: `Find hanging transactions: those that are open in a topic and that no coordinator will complete. They block read_committed
consumers indefinitely. Abort them with txn abort.

An active transaction looks the same if its coordinator is offline, or if you may not describe its transactional id. The command
warns of each one that may be active, which includes all that have written within transaction.max.timeout.ms.`,
		Example: "  barnabas txn find-hanging orders --longer-than 20m",
	}
	cmdline.DurationVar(cmd.Flags(), &longer, "longer-than", 15*time.Minute, "minimum idle time of a transaction; the default is that of transaction.max.timeout.ms")
	return f.TopicCommand(cmd, func(cmd *cobra.Command, topic string) error {
		read := func(ctx context.Context, a *admin.Client) ([]hangingTxn, error) {
			return findHanging(ctx, a, topic, longer)
		}
		return connect.Reading[[]hangingTxn]{Read: read, Show: printHanging, Notes: warningsOf}.Run(cmd, f)
	})
}

func findHanging(ctx context.Context, a *admin.Client, topic string, idle time.Duration) ([]hangingTxn, error) {
	t, err := a.Cluster().Topic(ctx, topic)
	if err != nil {
		return nil, err
	}
	parts := lookup.Partitions(topic, lookup.Indexes(t))
	found, err := lookup.FindHanging(ctx, a, idle, parts)
	if incomplete.IsFailure(err) && !incomplete.IsOutage(err) && len(found) == 0 {
		return nil, adminerr.Cause(err)
	}

	var list []hangingTxn
	for _, x := range found {
		list = append(list, hangingTxn{
			Topic: topic, Partition: x.Partition.Index, Producer: x.ID, Epoch: x.Epoch, CoordinatorEpoch: x.CoordinatorEpoch,
			Start: x.Open, Last: x.LastWrite.UTC().Format(time.RFC3339), warning: x.Warning(),
		})
	}
	return list, err
}

func printHanging(out io.Writer, list []hangingTxn) error {
	return output.WriteRows(out, "TOPIC\tPARTITION\tPRODUCER\tEPOCH\tSTART OFFSET\tLAST WRITE", list, func(w io.Writer, h hangingTxn) {
		fmt.Fprintf(w, "%s\t%d\t%d\t%d\t%d\t%s\n", h.Topic, h.Partition, h.Producer, h.Epoch, h.Start, h.Last)
	})
}

func warningsOf(list []hangingTxn) (lines []string) {
	for _, h := range list {
		if h.warning != "" {
			lines = append(lines, "warning: "+h.warning)
		}
	}
	return lines
}

func newTxnAbortCmd(f *connect.Flags) *cobra.Command {
	var partition int32
	var start int64
	var yes bool
	cmd := &cobra.Command{
		Use:         "abort TOPIC",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.StatedJob),
		Short:       "Abort a hanging transaction in a partition",
		Long: `Abort a hanging transaction in a partition, as reported by txn find-hanging.

Aborting a transaction in one partition breaks its atomicity if its producer can still commit it. The command therefore fails, even with
--yes, if a coordinator has the transaction, or if it cannot ask all coordinators about all transactional ids. To end a transaction that
a coordinator has, use txn fence.`,
		Example: "  barnabas txn abort orders --partition 3 --start-offset 4711",
	}
	cmd.Flags().Int32Var(&partition, "partition", -1, "the partition")
	cmd.Flags().Int64Var(&start, "start-offset", -1, "first offset of the transaction, as shown by find-hanging")
	cmdline.AddYesFlag(cmd, &yes)
	return f.TopicCommand(cmd, func(cmd *cobra.Command, topic string) error {
		if partition < 0 || start < 0 {
			return misuse.Errorf("want --partition and --start-offset")
		}
		return abort(cmd, f, model.Partition{Topic: topic, Index: partition}, model.Offset(start), yes)
	})
}

func abort(cmd *cobra.Command, f *connect.Flags, p model.Partition, start model.Offset, yes bool) error {
	_, err := connect.Reading[admin.ActiveProducer]{
		Read: func(ctx context.Context, a *admin.Client) (admin.ActiveProducer, error) {
			return producerAt(ctx, a, p, start)
		},
	}.Gather(cmd.Context(), f, func(_ admin.ActiveProducer, missing error) { connect.NoteWait(cmd.ErrOrStderr(), f, missing) })
	if err != nil {
		return err
	}

	// During the prompt, the producer may add the partition to a transaction, and the second check then fails.
	t, err := cmdline.Ask(cmd, yes, func() (lookup.HangingTransaction, cmdline.Question, error) {
		t, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (lookup.HangingTransaction, error) {
			return lookup.CheckAbort(ctx, a, p, start)
		})
		q := cmdline.Question{NeedsYes: t.Doubt != "", Basis: t.Basis()}
		q.Effects = []string{fmt.Sprintf("this aborts the records that producer %d wrote to %s from offset %d on", t.ID, p, start)}
		if t.Doubt != "" {
			q.Effects = append(q.Effects, t.Warning())
		}
		return t, q, err
	})
	if err != nil {
		return err
	}

	return f.Call(cmd.Context(), connect.RetryAll, func(ctx context.Context, a *admin.Client) error {
		return adminerr.Cause(a.AbortHanging(ctx, p, t.ActiveProducer))
	})
}

// producerAt returns the producer whose open transaction begins at an offset.
func producerAt(ctx context.Context, a *admin.Client, p model.Partition, start model.Offset) (none admin.ActiveProducer, _ error) {
	_, err := a.Cluster().Leader(ctx, p.Topic, p.Index)
	if errors.Is(err, wire.LeaderNotAvailable) {
		a = a.Once() // The request below then fails at once, and names the nodes that have the partition.
	} else if err != nil {
		return none, err
	}

	found, err := a.Producers(ctx, p)
	if incomplete.IsOutage(err) {
		return none, incomplete.Because(err)
	}
	if err != nil {
		return none, adminerr.Cause(err)
	}

	at := slices.IndexFunc(found[p], func(x admin.ActiveProducer) bool { return x.Open == start })
	if at < 0 {
		return none, fmt.Errorf("%w begins at offset %d of %s", lookup.ErrNoOpenTransaction, start, p)
	}
	return found[p][at], nil
}
