// Package recordcmd implements the produce, consume and tail commands.
//
// Most of its tests are in internal/cli.
package recordcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/cli/stream"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/ops/records/table"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
)

type produceFlags struct {
	connect.Flags
	key         *string // nil for records without a key
	reader      consoleProperties
	separator   string
	format      string
	tombstone   bool
	hasNullKeys bool // Like tombstone, and an empty key before the separator is null too.
	headers     []string
	partition   int32
	compression string
	acks        string
	file        string
	viewFlags
	// keepPartitions and newTimestamps apply to the partitions and timestamps in the input.
	keepPartitions, newTimestamps bool
	restore                       bool
	partitioner                   writer.Partitioner
	// table has the key fields for all formats.
	table  table.Options
	dryRun bool
}

// NewProduce returns the produce command.
func NewProduce() *cobra.Command {
	f := new(produceFlags)
	cmd := f.TopicCommand(&cobra.Command{
		Use:         "produce TOPIC",
		Annotations: cmdline.Declare(cmdline.Changes),
		Short:       "Write a record for each line of input",
		Long: `Write a record for each line of standard input or of a file.

Each line is a value, a key and a value with --key-separator, or the fields of --format in kcat's notation: %k is the key, %v or
%s the value, %h headers as key=value,key=value, %T the timestamp in Unix milliseconds, %% a percent sign. A field ends at the
literal text that follows it, or has the size that %K or %V gives. The other fields of "barnabas consume --format" work too. Both
flags accept the escapes \t, \n, \r, \0, \\ and \xNN. With --tombstone, an empty value is written as a tombstone, which deletes its
key from a compacted topic.

--format json reads whole records, as "barnabas consume --json", the console's export, kcat -J and rpk print them. A line that you
write yourself needs only "value", which is text or JSON, and may have "key", "headers", "timestamp" and "partition".

--format csv makes a record of each row of a table, whose first row names the fields. The topic's schema gives the types. Without a
schema, each cell is text unless --column-type says otherwise. An empty cell is null, and "" is empty text. --key-field takes the key
from a column, or from a field of JSON lines. --dry-run checks all input in any format, and writes nothing.

Saved records are written as "barnabas copy" would write them: with their own schemas, and each key in the partition where its
producers will write it. If that is not possible, or the topic would delete a record as too old, the command stops and says what
would let it go on. It checks a file before it writes any record. --restore registers the schemas that the file has.

--encoding converts each value before it is written: json and string only validate, and integer and float write 8 bytes.
Without it, if the built-in registry or the one that --registry names has the subject TOPIC-value or TOPIC-key, values or keys
are read as JSON and serialized with its latest schema. --registry none turns that off. --value-schema and --key-schema name
local .proto or .avsc files instead.

A key goes where the topic's producers put it: its newest keys tell their partitioner, which is that of Kafka's Java client if they
fit that, or if there are none. --partitioner names one instead. Records without a key fill one partition's batch and then move to
another. With --acks all, the default, the producer is idempotent: a request that is retried after a broken connection is stored once.`,
		Example: `  echo "hello, K." | barnabas produce letters
  echo "where is the castle?" | barnabas produce letters -k Olga -H from=village
  barnabas produce letters --key-separator : <<< 'Olga:where is the castle?'
  barnabas produce letters --format '%k %h %v' <<< 'Olga from=village where is the castle?'
  barnabas produce letters --format json <<< '{"key": "Olga", "value": {"to": "K."}, "headers": {"from": "village"}}'
  barnabas produce letters --format csv --key-field from --column-type pages=integer <<< $'from,pages\nOlga,3'
  echo Olga: | barnabas produce letters --key-separator : --tombstone
  echo '{"to":"K."}' | barnabas produce letters --registry http://127.0.0.1:8081
  barnabas produce letters --file access.log --compression zstd --header source=access.log`,
	}, f.run)
	f.Add(cmd)
	flags := cmd.Flags()
	flags.FuncP("record-key", "k", "`key` of every record whose line has none; --key means the same unless there is a client certificate", func(key string) error {
		f.key = &key
		return nil
	})
	flags.StringVarP(&f.separator, "key-separator", "K", "", "separator between key and value in a line; without it records have no key")
	flags.StringVarP(&f.format, "format", "f", "", "layout of an input line, such as '%k %v %h', json for whole records, or csv for a table")
	f.addTableFlags(cmd)
	flags.BoolVar(&f.dryRun, "dry-run", false, "check all input, and write nothing")
	flags.BoolVar(&f.keepPartitions, "keep-partitions", false, "write each record to the partition that the input names")
	flags.BoolVar(&f.restore, "restore", false, "register the schemas of the saved records in the target's registry")
	cmd.MarkFlagsMutuallyExclusive("dry-run", "restore")
	addPartitionerFlag(cmd, &f.partitioner, "all keys")
	cmd.MarkFlagsMutuallyExclusive("partitioner", "keep-partitions")
	flags.BoolVar(&f.newTimestamps, "new-timestamps", false, "give records the current time instead of the one in the input")
	flags.BoolVar(&f.tombstone, "tombstone", false, "write null for each empty value")
	flags.StringArrayVarP(&f.headers, "header", "H", nil, "header of every record, key=value or key:value; may be repeated")
	flags.Int32VarP(&f.partition, "partition", "p", -1, "write to this partition only")
	flags.StringVarP(&f.compression, "compression", "z", "none", "none, gzip, snappy, lz4 or zstd")
	flags.StringVar(&f.acks, "acks", "all", "acknowledgments required for a write: 0, 1 or all")
	f.AddRegistryFlag(cmd)
	f.addView(cmd, "encode values", recordview.Encodings()[1:])
	flags.BoolVar(&f.readable, "readable", false, "read values as consume --readable prints them")
	flags.StringVar(&f.file, "file", "", "read this file instead of standard input")
	f.addAliases(flags)
	cmdline.CompleteFlag(cmd, "partition", f.CompletePartitions)
	cmdline.CompleteFlag(cmd, "compression", cmdline.Words("none", "gzip", "snappy", "lz4", "zstd"))
	cmdline.CompleteFlag(cmd, "acks", cmdline.Words("all\tafter the data is durable", "1\tafter the leader has appended it", "0\twithout a response"))
	return cmd
}

// options reads the flags.
func (f *produceFlags) options() (stream.WriterOptions, error) {
	o := stream.WriterOptions{Timeout: f.Timeout}
	var err error
	if o.Codec, err = record.ParseCodec(f.compression); err != nil {
		return o, misuse.Errorf("--compression %q: want none, gzip, snappy, lz4 or zstd", f.compression)
	}
	switch f.acks {
	case "all", "-1":
		o.Acks = produce.AllAcks
	case "0":
		o.Acks = produce.NoAck
	case "1":
		o.Acks = produce.LeaderAck
	default:
		return o, misuse.Errorf("--acks %q: want 0, 1 or all", f.acks)
	}
	if f.partition < -1 {
		return o, misuse.Errorf("--partition %d: want 0 or more", f.partition)
	}
	return o, nil
}

func (f *produceFlags) run(cmd *cobra.Command, topic string) (err error) {
	if err := applyDefaults(cmd.Flags(), map[string]string{"acks": f.Resolved.Acks, "compression": f.Resolved.Compression}); err != nil {
		return err
	}
	if f.reader.is("parse.key") && f.separator == "" {
		f.separator = f.reader.keySeparator()
	}
	if cmd.Flags().Changed("partitioner") && f.partition >= 0 {
		return misuse.Errorf("--partitioner excludes --partition")
	}
	if err := f.checkTableFlags(cmd.Flags()); err != nil {
		return err
	}
	o, err := f.options()
	if err != nil {
		return err
	}
	if err := f.CheckWritable(); err != nil && !f.dryRun { // The producer would retry until its timeout.
		return err
	}
	o.Notes = cmd.ErrOrStderr()
	m := f.Open()
	defer m.Close()
	resolve := choices.forPlainLines
	if f.readsRecords() {
		resolve = choices.forRecordLines
	}
	view, err := newView(cmd.Context(), &f.Flags, &f.viewFlags, resolve, m, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	input, err := f.newInput(topic, view)
	if err != nil {
		return err
	}
	in := cmd.InOrStdin()
	if f.file != "" {
		file, err := os.Open(f.file)
		if err != nil {
			return err
		}
		defer file.Close()
		in = file
	}
	isTyped := output.IsTerminal(in)
	if !isPlainFile(in) { // Reading a plain file never blocks.
		in = cmdline.Interruptible(cmd.Context(), in)
	}
	if err := f.checkConnection(cmd.Context(), m); err != nil { // The source may wait for the input.
		return err
	}
	source, err := input.source(cmd.Context(), in)
	if err != nil {
		return err
	}
	w := writer.New(source, f.writerOptions(m, topic, view, o.Codec))
	switch err := w.Prepare(cmd.Context()); {
	case misuse.Is(err), err != nil && f.dryRun:
		return err
	case err != nil:
		return f.explainFailure(cmd.Context(), topic, 0, err)
	}
	view.warnIfOutOfReach(cmd.ErrOrStderr(), m)
	if f.dryRun {
		return f.runDry(cmd, w)
	}

	out := stream.NewWriter(cmd.Context(), m, topic, o)
	stop := showProgress(cmd.ErrOrStderr(), isTyped, out)
	err = errors.Join(writeTo(cmd.Context(), out, w, source), nameSizeLimit(cmd.Context(), admin.New(m), topic, out.Close()))
	stop()
	w.Finish(cmd.Context(), err == nil)
	if err != nil {
		return f.explainFailure(cmd.Context(), topic, out.Records.Load(), err)
	}
	return f.report(cmd, topic, out)
}

func (f *produceFlags) writerOptions(m *cluster.Map, topic string, v *view, codec record.Codec) writer.Options {
	o := writer.Options{
		Cluster: m, Topic: topic, View: &v.View, ChosenEncodings: [2]recordview.Encoding{recordview.Key: f.keys.encoding, recordview.Value: f.values.encoding},
		Creates: true, DryRun: f.dryRun, RegistersSchemas: f.restore,
		KeepPartitions: f.keepPartitions, Partitioner: f.partitioner, NewTimestamps: f.newTimestamps,
		Codec: codec, Timeout: f.Timeout, Remedies: writer.FlagRemedies(),
		Note: func(text string) { fmt.Fprintln(v.notes, "barnabas:", output.FormatError(errors.New(text))) },
		Warn: func(text string) { fmt.Fprintln(v.notes, "barnabas: warning:", text) },
	}
	if f.partition >= 0 {
		o.Partition = &f.partition
	}
	return o
}

func (f *produceFlags) explainFailure(ctx context.Context, topic string, written int64, err error) error {
	return writer.Sent{Records: written}.Explain(f.Explain(ctx, err, checkTopics(topic)))
}

// readsRecords reports whether the input is parsed into records that the view encodes, and not split into plain lines.
func (f *produceFlags) readsRecords() bool { return f.format == jsonFormat || f.format == csvFormat }

func isPlainFile(in io.Reader) bool {
	file, _ := in.(*os.File)
	info, err := file.Stat()
	return err == nil && info.Mode().IsRegular()
}

func (f *produceFlags) report(cmd *cobra.Command, topic string, w *stream.Writer) error {
	if f.JSON {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"topic": topic, "records": w.Records.Load(), "bytes": w.Bytes.Load()})
	}
	if output.IsTerminal(cmd.ErrOrStderr()) {
		fmt.Fprintf(cmd.ErrOrStderr(), "%s written to %s\n", phrase.Count(int(w.Records.Load()), "record"), topic)
	}
	return nil
}

func (f *produceFlags) checkConnection(ctx context.Context, m *cluster.Map) error {
	ctx, cancel := f.WithTimeout(ctx)
	defer cancel()
	return connect.CheckHandshake(ctx, m)
}

// showProgress shows progress on a terminal, unless the input is typed there. The returned function stops it.
func showProgress(out io.Writer, isTyped bool, w *stream.Writer) func() {
	if !output.IsTerminal(out) || isTyped {
		return func() {}
	}
	return process.InBackground(context.Background(), func(ctx context.Context) {
		begin := time.Now()
		shown := false
		for backoff.Sleep(ctx, 500*time.Millisecond) {
			shown = true
			seconds := cmp.Or(time.Since(begin).Seconds(), 1)
			fmt.Fprintf(out, "\r\x1b[K%s, %.1f MB/s", phrase.Count(int(w.Records.Load()), "record"), float64(w.Bytes.Load())/1e6/seconds)
		}
		if shown {
			fmt.Fprint(out, "\r\x1b[K")
		}
	})
}
