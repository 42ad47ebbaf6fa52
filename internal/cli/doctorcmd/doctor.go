// Package doctorcmd implements the doctor command.
package doctorcmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/bucket"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/doctor"
	"github.com/barnabas-log/barnabas/internal/security/exposure"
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
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.OnlyProbes),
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
	out := cmd.OutOrStdout()
	o := doctor.Options{
		Brokers: f.Brokers, BrokersGiven: f.BrokersGiven,
		Conn: f.Conn, Timeout: f.Timeout, DataDirs: f.dataDirs, Progress: status, IsInteractive: f.IsInteractive(out),
		RemoteStorageURL: f.remoteStorageURL, OpenRemoteStorage: f.bucket.OpenWithoutRetries, ConnectWorker: connectWorker,
	}
	text := &report{isColored: output.UsesColor(out)}
	if o.IsInteractive {
		o.OnClusterChecked = func(findings doctor.Results, nodes []exposure.Node) {
			status("")
			_ = text.print(out, findings, nodes) // The rest of the report finds a broken output.
		}
	}
	findings, nodes := doctor.Run(cmd.Context(), admin.New(m), o)
	status("")
	changes := 0
	for _, x := range findings {
		if x.MustFix() {
			changes++
		}
	}
	err := f.Print(out, map[string]any{"findings": findings, "mustChange": changes, "nodes": nodes}, func(w io.Writer) error {
		return text.print(w, findings, nodes)
	})
	if err == nil && changes > 0 {
		err = fmt.Errorf("%s to fix", phrase.Count(changes, "problem"))
	}
	return err
}
