// Package doctorcmd implements the doctor command.
package doctorcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/bucket"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/doctor"
)

type doctorFlags struct {
	connect.Flags
	dataDirs         []string
	bucket           bucket.Flags
	remoteStorageURL string
}

// New returns the doctor command.
func New() *cobra.Command {
	f := new(doctorFlags)
	cmd := &cobra.Command{
		Use:         "doctor",
		Annotations: cmdline.Declare(cmdline.Changes), // It tests disks with writes.
		Short:       "Check a machine and a broker, and recommend fixes",
		Long: `Check this machine and the broker named by --brokers: open file limits, memory, the clock, disk speed and usage, whether syncs
reach the disk, whether clients can reach every advertised address, and which ports are open without authentication. It also
names misconfigured clients, with the setting that fixes each and a quota command that limits it.

It first prints each port of the cluster, with what it serves and what an unauthenticated client can do there, and the route of
each kind of traffic between nodes.

The command checks the directories in --data-dir, or else those of the broker if it runs on this machine. It measures disks with
small writes and up to 64 MiB in an unnamed temporary file. Without a broker it checks only the machine.

It tests the remote storage in --remote-storage, or else that of the broker if it runs on this machine, with a few small objects.
` + bucket.Help + `

It also lists the findings of "cluster status". Exit code 1 if something must be fixed, which includes every problem and warning
in that list, except for maintenance mode and manual demotions.`,
		Example: `  barnabas doctor
  barnabas doctor --data-dir /var/lib/barnabas
  barnabas doctor -b broker.example.com:9092 --json`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.Add(cmd)
	f.bucket.Add(cmd)
	cmd.Flags().StringVar(&f.remoteStorageURL, "remote-storage", "", "`URL` of remote storage to test, as in remote.storage.url")
	cmd.Flags().StringSliceVar(&f.dataDirs, "data-dir", nil, "data directories, comma-separated; for one that does not exist yet, its future location is checked")
	if err := cmd.MarkFlagDirname("data-dir"); err != nil {
		panic(err) // There is no such flag.
	}
	return cmd
}

func (f *doctorFlags) run(cmd *cobra.Command) error {
	f.ReportsOnNodes = true
	m := f.Open()
	defer m.Close()
	status := output.StatusLine(cmd.ErrOrStderr())
	connectWorker, _ := f.OpenConnectWorker() // The checks do without it, and the connect command reports what is wrong.
	findings, nodes := doctor.Run(cmd.Context(), admin.New(m), doctor.Options{
		Brokers: f.Brokers, BrokersGiven: f.BrokersGiven,
		Conn: f.Conn, Timeout: f.Timeout, DataDirs: f.dataDirs, Progress: status, IsInteractive: f.IsInteractive(cmd.OutOrStdout()),
		RemoteStorageURL: f.remoteStorageURL, OpenRemoteStorage: f.bucket.OpenWithoutRetries, ConnectWorker: connectWorker,
	})
	status("")
	changes := 0
	for _, x := range findings {
		if x.MustFix() {
			changes++
		}
	}
	out := cmd.OutOrStdout()
	err := f.Print(out, map[string]any{"findings": findings, "mustChange": changes, "nodes": nodes}, func(w io.Writer) error {
		return errors.Join(printPorts(w, nodes), printRoutes(w, nodes), findingsPrinter(findings, output.UsesColor(out))(w))
	})
	if err == nil && changes > 0 {
		err = fmt.Errorf("%s to fix", phrase.Count(changes, "problem"))
	}
	return err
}

// findingsPrinter prints each finding on a line, with its advice below. On a narrow terminal the result goes below the name of
// the check.
func findingsPrinter(findings doctor.Results, coloured bool) func(io.Writer) error {
	word := map[string]string{"ok": "ok    ", "note": "note  ", "change": "CHANGE"}
	if coloured {
		word = map[string]string{"ok": "\x1b[32mok\x1b[0m    ", "note": "\x1b[33mnote\x1b[0m  ", "change": "\x1b[31mCHANGE\x1b[0m"}
	}
	return func(out io.Writer) error {
		longest, width := 0, output.TextWidth(out)
		for _, x := range findings {
			longest = max(longest, utf8.RuneCountInString(x.Title()))
		}
		below := strings.Repeat(" ", len("CHANGE  "))
		between, indent := "  ", below+strings.Repeat(" ", longest+2)
		if width > 0 && len(indent)+minFindingWidth > width {
			between, indent, longest = "\n"+below, below, 0
		}
		for _, x := range findings {
			fmt.Fprintf(out, "%s  %-*s%s%s\n", word[x.Label()], longest, x.Title(), between, output.Wrap(x.Evidence, indent, width))
			output.PrintRemedy(out, indent, x.Advice(), x.Command, x.Runbook)
		}
		return nil
	}
}

// minFindingWidth is the minimum width for a result printed beside the name of its check. The longest runbook fits.
const minFindingWidth = 80
