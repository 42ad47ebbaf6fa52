package clustercmd

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/backup/restore"
	"github.com/barnabas-log/barnabas/internal/cli/bucket"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/inputfile"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/storage/remote"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// passwordVariable is also how the environment sets remote.storage.backup.password for a node.
const passwordVariable = "BARNABAS_REMOTE_STORAGE_BACKUP_PASSWORD"

// restoreFlags are the flags of cluster restore.
type restoreFlags struct {
	bucket                                    bucket.Flags
	from, dir, passwordFile                   string
	node                                      int32
	defaults                                  []string
	withoutSecrets, requireSignatures, dryRun bool
	readOnly, acceptIncompleteState, yes      bool
}

func newClusterRestoreCmd(f *connect.Flags) *cobra.Command {
	r := new(restoreFlags)
	cmd := &cobra.Command{
		Use:         "restore",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.NoCluster),
		Short:       "Restore a lost cluster from its remote storage",
		Long: `Prepare the data directory of a new cluster's first node from the remote storage of a lost cluster. The new cluster has the old
one's topics, settings, users, ACLs, quotas, schemas and group offsets. Tiered topics have the records that were uploaded,
compacted topics those of their last backup, and other topics are empty. The command downloads only the compacted topics, and
writes nothing to the remote storage.

The node takes the remote storage over when it starts. The old cluster must be gone by then: it could no longer upload, and the new
cluster's retention would delete records that it still serves. The remote storage cannot show that a cluster is gone, so the
command asks, and a script needs --yes. 'barnabas cluster reclaim' gives the remote storage back.

With --read-only, the new cluster never changes the remote storage and needs only read access, so you can rehearse a restore while
the old cluster runs.

If the old cluster had remote.storage.backup.password, give it in --password-file or ` + passwordVariable + `.
The password decrypts the secrets, and verifies that the backups have not been altered. A backup without a signature is then rejected.

` + bucket.Help,
		Example: `  barnabas cluster restore --from s3://my-bucket/production --dry-run
  barnabas cluster restore --from s3://my-bucket/production --data-dir /tmp/rehearsal --read-only
  barnabas cluster restore --from s3://my-bucket/production --data-dir /var/lib/barnabas --password-file /run/secrets/backup`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return r.run(cmd, f) },
	}
	flags := cmd.Flags()
	flags.StringVar(&r.from, "from", "", "the old cluster's remote.storage.url, as a `URL`")
	flags.StringVar(&r.dir, "data-dir", "", "the new node's first data `directory`, which must be empty")
	flags.Int32Var(&r.node, "node-id", 1, "the new node's `id`")
	flags.StringVar(&r.passwordFile, "password-file", "", "`file` with the old cluster's remote.storage.backup.password")
	flags.BoolVar(&r.withoutSecrets, "without-secrets", false, "leave out SCRAM credentials, delegation tokens and password settings")
	flags.BoolVar(&r.requireSignatures, "require-signatures", true, "with a password, reject a backup that is not signed")
	flags.StringArrayVar(&r.defaults, "default", nil, "replace a retention default of the old brokers, as `KEY=VALUE`, such as log.retention.ms=-1 (repeatable)")
	flags.BoolVar(&r.dryRun, "dry-run", false, "only report what would be restored")
	flags.BoolVar(&r.readOnly, "read-only", false, "rehearse: the new cluster reads the remote storage, and leaves it to the old one")
	flags.BoolVar(&r.acceptIncompleteState, "accept-incomplete-state", false, "restore the groups' offsets although a compacted topic was too large to back up")
	flags.BoolVarP(&r.yes, "yes", "y", false, "confirm that the old cluster is permanently stopped")
	r.bucket.Add(cmd)
	return cmd
}

func (r *restoreFlags) check() error {
	switch {
	case r.from == "":
		return misuse.Errorf("name the old cluster's remote storage, as in --from s3://BUCKET/PREFIX")
	case r.dir == "" && !r.dryRun || strings.Contains(r.dir, ","):
		return misuse.Errorf("name one data directory for the new node, as in --data-dir /var/lib/barnabas")
	case r.node < 0:
		return misuse.Errorf("--node-id %d: want 0 or more", r.node)
	case r.withoutSecrets && r.passwordFile != "":
		return misuse.Errorf("--without-secrets needs no --password-file")
	case r.dir == "":
		return nil
	}
	return restore.CheckDir(vfs.OS{}, r.dir)
}

func (r *restoreFlags) run(cmd *cobra.Command, f *connect.Flags) (err error) {
	if err := r.check(); err != nil {
		return err
	}
	o := restore.Options{Node: model.NodeID(r.node), Password: os.Getenv(passwordVariable), WithoutSecrets: r.withoutSecrets, Now: time.Now()}
	o.ReadOnly, o.AcceptIncompleteState = r.readOnly, r.acceptIncompleteState
	if r.passwordFile != "" {
		text, err := inputfile.ReadText(r.passwordFile, inputfile.Secret)
		if err != nil {
			return err
		}
		o.Password = strings.TrimSpace(text) // As for a setting.
		if o.Password == "" {                // Without a password, no signature would be verified.
			return misuse.Errorf("--password-file %s is empty", r.passwordFile)
		}
	}
	o.AcceptUnsigned = !r.requireSignatures
	if r.requireSignatures && cmd.Flags().Changed("require-signatures") && (o.Password == "" || o.WithoutSecrets) {
		return misuse.Errorf("--require-signatures needs the password, and cannot be combined with --without-secrets")
	}
	if o.Defaults, err = parseDefaults(r.defaults); err != nil {
		return err
	}
	if o.Store, err = r.bucket.Open(r.from); err != nil {
		return err
	}
	plan, err := restore.Prepare(cmd.Context(), o)
	switch {
	case errors.Is(err, remote.ErrNoOwner):
		return fmt.Errorf("no cluster has used %s: check the URL, including its prefix", r.from)
	case errors.Is(err, restore.ErrNeedsPassword):
		return fmt.Errorf("%w: give the old cluster's remote.storage.backup.password in --password-file, or use --without-secrets", err)
	case errors.Is(err, restore.ErrUnsigned):
		return fmt.Errorf("%w; if you trust everyone who can write to the bucket, add --require-signatures=false", err)
	case errors.Is(err, restore.ErrIncompleteState):
		return fmt.Errorf("%w; if the cluster still runs, raise that setting; otherwise add --accept-incomplete-state, "+
			"and reset the applications that keep their state there before you start them", err)
	case err == nil && !r.dryRun:
		err = r.write(cmd, plan, f.JSON)
	}
	if err != nil {
		return err
	}
	if !f.JSON { // The JSON has them, and a script may parse stdout and stderr together.
		cmdline.Warn(cmd, plan.Report.AccessNotes...)
	}
	return f.Print(cmd.OutOrStdout(), plan.Report, func(out io.Writer) error { return r.print(out, &plan.Report, o.Now) })
}

func (r *restoreFlags) write(cmd *cobra.Command, plan *restore.Plan, isJSON bool) error {
	warnOffline(cmd, "--from")
	if !r.readOnly {
		if err := r.confirmTakeover(cmd, &plan.Report, isJSON); err != nil {
			return err
		}
	}
	return plan.Write(cmd.Context(), vfs.KeepOwner{}, r.dir)
}

// confirmTakeover needs a confirmation however old the last write is. A cluster that runs may write nothing for hours, and one
// that was lost may have written a moment ago.
func (r *restoreFlags) confirmTakeover(cmd *cobra.Command, report *restore.Report, isJSON bool) error {
	effect := fmt.Sprintf("cluster %s last wrote to the remote storage %s ago and may still be running; "+
		"the new node locks it out when it starts (to rehearse, use --read-only)",
		phrase.Printable(report.PreviousCluster), max(0, time.Since(report.LastWrite).Round(time.Second)))
	switch {
	case r.yes && isJSON: // A script may parse stdout and stderr together. The JSON has the time of the last write.
		return nil
	case !r.yes && !cmdline.WillAsk(cmd, r.yes):
		return fmt.Errorf("nothing was restored: %s; if it is permanently stopped, add --yes", effect)
	}
	return cmdline.ConfirmDestructive(cmd, r.yes, effect)
}

func parseDefaults(args []string) (map[string]string, error) {
	defaults := map[string]string{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, misuse.Errorf("--default %s: want KEY=VALUE", arg)
		}
		defaults[name] = value
	}
	if err := restore.CheckDefaults(defaults); err != nil {
		return nil, misuse.Errorf("--default: %v", err)
	}
	return defaults, nil
}

// maxLoweredRows keeps the warnings and the next steps on the screen.
const maxLoweredRows = 20

func (r *restoreFlags) print(out io.Writer, report *restore.Report, now time.Time) error {
	age := func(t time.Time) string {
		if t.IsZero() {
			return "-"
		}
		return fmt.Sprintf("%s (%s ago)", t.Format(time.RFC3339), max(0, now.Sub(t).Round(time.Second)))
	}
	err := output.WriteTable(out, "BACKUP\tLAST CHANGE\tCONTENT", func(w io.Writer) {
		fmt.Fprintf(w, "metadata\t%s\t%s, %s, %s\n", age(report.MetadataTime), phrase.Count(len(report.Topics), "topic"),
			phrase.Count(report.ScramCredentials, "SCRAM credential"), phrase.Count(report.ACLs, "ACL"))
		for _, s := range report.State {
			fmt.Fprintf(w, "%s\t%s\t%s\n", s.Topic, age(s.Time), phrase.Count(s.Records, "record"))
		}
	})
	fmt.Fprintln(out)
	err = errors.Join(err, output.WriteRows(out, "TOPIC\tPARTITIONS\tOLD REPLICAS\tOFFSETS\tNEWEST RECORD", report.Topics, func(w io.Writer, t restore.TopicReport) {
		offsets, newest := model.Offset(0), time.Time{}
		for _, p := range t.Partitions {
			offsets += p.End - p.Start
			if p.Newest.After(newest) {
				newest = p.Newest
			}
		}
		fmt.Fprintf(w, "%s\t%d\t%s\t%d%s\t%s\n", t.Name, len(t.Partitions), output.OrDash(phrase.If(t.PreviousReplicas > 0, fmt.Sprint(t.PreviousReplicas))),
			offsets, phrase.If(t.Compacted, " (compacted)")+phrase.If(!t.Tiered && !t.Compacted, " (not tiered)"), age(newest))
	}))
	return errors.Join(err, printLowered(out, report.Lowered), r.printNextSteps(out, report))
}

func printLowered(out io.Writer, lowered []restore.LoweredOffset) error {
	shown := lowered[:min(len(lowered), maxLoweredRows)]
	err := output.WriteSection(out, "GROUP\tPARTITION\tOLD OFFSET\tLOWERED TO", shown, func(w io.Writer, l restore.LoweredOffset) {
		fmt.Fprintf(w, "%s\t%s-%d\t%d\t%d\n", output.OrDash(l.Group), l.Topic, l.Partition, l.From, l.To)
	})
	if more := len(lowered) - len(shown); more > 0 {
		fmt.Fprintf(out, "and %d more; see --json\n", more)
	}
	return err
}

func (r *restoreFlags) printNextSteps(out io.Writer, report *restore.Report) error {
	var text strings.Builder
	text.WriteString("\n")
	for _, name := range slices.Sorted(maps.Keys(report.Defaults)) {
		fmt.Fprintf(&text, "%s=%s is now a cluster-wide setting, which takes precedence over configuration files\n", name, report.Defaults[name])
	}
	if report.ResumingGroups != nil {
		fmt.Fprintf(&text, "warning: these topics had no backup, and are empty: %s\n", phrase.List(report.EmptyTopics))
		fmt.Fprintf(&text, "warning: these groups keep their offsets, so reset those that wrote to an empty topic, or their output stays lost: %s\n",
			phrase.Printable(strings.Join(report.ResumingGroups, ", ")))
	}
	output.PrintLabeled(&text, "warning:", output.Printable(report.Warnings...)...)
	switch {
	case r.dryRun:
		text.WriteString("nothing was written (--dry-run)\n")
	case r.readOnly:
		fmt.Fprintf(&text, "restored node %d of the new cluster %s in %s, which only reads the remote storage; next:\n",
			report.Node, report.Cluster, r.dir)
		fmt.Fprintf(&text, "  1. Start the node: barnabas serve --data-dir %s -o 'remote.storage.url=%s'\n", r.dir, r.from)
		text.WriteString("  2. After the rehearsal, stop the node and delete its directory.\n")
	default:
		fmt.Fprintf(&text, "restored node %d of the new cluster %s in %s; next:\n", report.Node, report.Cluster, r.dir)
		fmt.Fprintf(&text, "  1. Make sure that the old cluster %s is permanently stopped. The node takes over its remote storage.\n", phrase.Printable(report.PreviousCluster))
		fmt.Fprintf(&text, "  2. Start the node with your other settings: barnabas serve --data-dir %s -o 'remote.storage.url=%s'\n", r.dir, r.from)
		text.WriteString("  3. Restart the clients.\n")
		if slices.ContainsFunc(report.Topics, func(t restore.TopicReport) bool { return t.PreviousReplicas > 1 }) {
			text.WriteString("  4. Every partition has one replica. Add nodes with 'serve --join', and run 'barnabas topic set-replication-factor --all -r 3'.\n")
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}
