package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/replication/replicas"
	"github.com/barnabas-log/barnabas/internal/storage/commitlog"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// logRepair is one run of log repair.
type logRepair struct {
	mender
	from         string
	discard, yes bool
}

func newLogRepairCmd() *cobra.Command {
	r := &logRepair{mender: mender{segment: "1GiB", repairs: true}}
	cmd := &cobra.Command{
		Use:   "repair DIR",
		Short: "Restore or discard the damaged records of a partition on a stopped broker",
		Long: `Restore or discard the damaged records of one partition while its broker is stopped. A running broker repairs a replica
from the other replicas by itself; use this command if the partition has no other replica, or if none has the records.

Without flags it lists the damaged offsets and repairs what needs no other copy, such as indexes.
--from takes the damaged records from a backup of the same partition directory, which it does not change.
--discard gives up the damaged records that remain: consumers skip their offsets. If a transaction marker is among
them, read_committed consumers may see records of that transaction although it was aborted.

All other records keep their offsets. After a crash the end of the log is first recovered, as at a start.
Exit code 1 if damage remains.`,
		Example: `  barnabas log repair barnabas-data/letters-0
  barnabas log repair --from /backup/barnabas-data/letters-0 barnabas-data/letters-0
  barnabas log repair --discard barnabas-data/letters-0`,
		Args: args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, dirs []string) error {
			return r.each(cmd, dirs, func(ctx context.Context, o *replicas.OfflineLog, _ *meter) error { return r.run(ctx, cmd, o) })
		},
	}
	cmd.Flags().StringVar(&r.from, "from", "", "restore damaged records from this backup of the partition `directory`")
	cmd.Flags().BoolVar(&r.discard, "discard", false, "give up the damaged records that cannot be restored")
	addYesFlag(cmd, &r.yes)
	return cmd
}

func (r *logRepair) run(ctx context.Context, cmd *cobra.Command, o *replicas.OfflineLog) error {
	log, name := o.Log(), filepath.Base(o.Log().Dir())
	if err := log.Scrub(ctx, commitlog.ScrubOptions{}); err != nil {
		return err
	}
	found := log.Damaged()
	for _, d := range found {
		fmt.Fprintf(r.out, "%s: %s: %s%v\n", name, d.File(), textIf(d.From < d.To, damagedOffsets(d)+": "), d.Err)
	}
	err := o.Repair(ctx, nil)
	if err != nil && r.from != "" {
		err = o.RepairFromBackup(ctx, vfs.OS{}, r.from)
	}
	// A backup that cannot be used at all must not lead to discarding what it may hold.
	if err != nil && r.discard && !errors.Is(err, replicas.ErrBadBackup) {
		var effects []string
		for _, d := range log.Damaged() {
			if d.From < d.To {
				effects = append(effects, fmt.Sprintf("this discards the records at %s of %s", damagedOffsets(d), name))
			}
		}
		if err = confirmDestructive(cmd, r.yes, effects...); err == nil {
			err = o.Repair(ctx, log.Placeholder)
		}
	}
	switch {
	case errors.Is(err, commitlog.ErrNoReplica):
		return errors.New("records are damaged: restore them with --from BACKUP, or give them up with --discard")
	case err != nil:
		return err
	case len(found) == 0:
		_, err = fmt.Fprintf(r.out, "%s: no damage\n", name)
	default:
		_, err = fmt.Fprintf(r.out, "%s: repaired\n", name)
	}
	return err
}

func damagedOffsets(d commitlog.DamagedRange) string {
	return fmt.Sprintf("offsets %d to %d", d.From, d.To-1)
}
