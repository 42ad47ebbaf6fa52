package recordcmd

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/model"
)

// consumeFlags select the records to read and their output format.
type consumeFlags struct {
	connect.Flags
	// stopsAtTransaction accepts that an open transaction hides committed records.
	stopsAtTransaction bool

	fromBeginning  bool
	offset         string
	from, to       string
	rpkTimes       []string // Those of from and to that come from --offset @TIME:TIME, and have rpk's meaning.
	partitions     []int32
	number         int
	count          bool // Print the number of records instead of the records.
	follow         bool
	exitAtEnd      bool
	endOffset      *model.Offset // Exclusive; nil if there is none.
	stored         bool          // Start at the group's committed offsets.
	idleTimeout    time.Duration
	quiet          bool
	formatter      consoleProperties
	startByDefault bool // Without a start position, read from the beginning and follow.
	isTail         bool
	format         string
	columns        columnFlags
	withSchemas    bool
	group          string
	share          shareFlags
	level          isolation
	viewFlags
	timeField timeFieldFilter
	filter    expressionFilter
	// incomplete is why the command fails after it has done what it can. See [consumeFlags.failIfIncomplete].
	incomplete error
}

// NewConsume returns the consume command.
func NewConsume() *cobra.Command { return newConsumeCmd(new(consumeFlags)) }

// NewTopicConsume returns the consume command with the default start position of "rpk topic consume".
func NewTopicConsume() *cobra.Command {
	cmd := newConsumeCmd(&consumeFlags{startByDefault: true})
	cmd.Short = "Print records from topics, by default from the beginning"
	cmd.Long = "Print records like \"barnabas consume\". Without a start position, this command starts at the beginning and waits for new records, as rpk does."
	cmd.Example = "  barnabas topic consume letters -o :end"
	return cmd
}

func newConsumeCmd(f *consumeFlags) *cobra.Command {
	f.formatter = newFormatterProperties()
	cmd := f.TopicsCommand(&cobra.Command{
		Use:         "consume TOPIC...",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.OnlyWith("group")), // A member commits offsets.
		Short:       "Print records from topics",
		Long: `Print records from topics, in order within each partition. A pattern such as 'letters-*' matches the topics that exist when the
command starts.

With a start position (--from-beginning, --offset, --from-time), the command stops at the current end of the log, unless --follow
is given. Without one, it prints new records as they arrive, and waits for a topic that does not exist yet. -n stops it earlier.
Partitions that are added while it waits are read from their start.
If records are deleted before it reads them, it says so and continues, unless --offset gives an absolute offset.
If a partition does not respond, the command prints the records of the others, waits for it until --timeout, and then fails.

--offset takes a number, -N for N before the end, start, end, a range such as 10:20 or :end (the end is exclusive), or times such
as @-1h and @-2h:-1h. After @, as in rpk, a date without a time is in UTC, and @2026-03-01:1h is the first hour of that day. kcat's
s@TIME and e@TIME work too.

--format takes a Go template, or the fields of kcat and rpk: %t topic, %p partition, %o offset, %k key, %v or %s value, %K and %V
their sizes, %h headers, %T or %d timestamp in milliseconds, %e leader epoch. {hex} or {base64} after a field encodes it. A format
that ends with a field is followed by a newline, unless it contains one.

--format csv prints a table with a header. --columns chooses fields of the value, such as customer.name, paths such as .key.id or
.headers.source, and .key, .value, .headers, .topic, .partition, .offset or .timestamp. Without it, a row has the whole record. Cells
have the values of --readable. Null is an empty cell, and empty text is "". The command fails if the table lacks a record.

With --group, it joins the consumer group, resumes from the committed offsets, and commits its progress. The start position
applies only to partitions without a committed offset. It waits while all partitions are assigned to other members.

With --group and --share, it joins a share group instead, and acknowledges each record after printing it. --json then includes
deliveryCount. A new share group starts at the end of the log, unless its setting share.auto.offset.reset says otherwise.

It prints only committed records. At the end of the log, it waits two seconds for the transactions that were open at its start. If one
holds back committed records, it waits until --timeout and then fails, unless you add --stop-at-transaction. --isolation
read_uncommitted prints everything at once, and --json then marks the records that are known to be aborted.

--filter selects records by a jq expression over .key, .value, .headers, .topic, .partition, .offset and .timestamp. It sees keys
and values as --readable prints them. With --group, the records that do not match are committed too. If the expression fails on a
record, the command prints the other matches and then fails, or with --group stops at that record. '(EXPRESSION)?' skips such records.

With --time-field, it selects records by a timestamp inside their values, from the beginning unless a start position is given.
The encoding of each value is detected automatically for this, wherever the output goes.

--count prints only the number of records, or of those that --filter and --time-field select. It reads them from the beginning,
unless a start position is given, to the current end of the log. It excludes --group, --share and --follow.

Keys and values that refer to a schema (Avro, Protobuf, JSON Schema) in the built-in registry, or in the one that --registry names,
are printed as JSON. --registry none turns that off. --value-schema and --key-schema name local .proto or .avsc files instead.

With --encoding, MessagePack and URL-encoded values are printed as JSON, and other binary values in hexadecimal. Without
--encoding, a terminal gets text unchanged and other values as with --encoding auto; a pipe or file gets the stored bytes, so pass
--encoding auto to decode them.

--json saves records so that "barnabas produce --format json" restores them exactly. A key or value that is not UTF-8 is null, and its
bytes are in keyBase64 or valueBase64. If --encoding is also given, JSON values are embedded as JSON. The first record with each
schema also has its definition, from which "barnabas produce --restore" registers it in another registry.`,
		Example: `  barnabas consume letters --from-beginning
  barnabas consume letters --from-beginning -n 1
  barnabas consume letters 'parcels-*' --format '{{.Topic}} {{.Value}}'
  barnabas consume letters --offset -5 --partition 0
  barnabas consume letters -p 0 -o 10:20 --format '%o %k %v'
  barnabas consume letters --from-time -1h --to-time 2026-11-21T12:00:00Z
  barnabas consume letters --follow --format '{{.Partition}}:{{.Offset}} {{.Key}} {{.Value}}'
  barnabas consume letters --group readers --from-beginning
  barnabas consume jobs --group workers --share -n 1
  barnabas consume letters --from-beginning --isolation read_uncommitted --json
  barnabas consume letters --from-beginning --json | jq .value
  barnabas consume letters -e --json --encoding auto | jq .value.created_at
  barnabas consume letters --from-beginning --filter '.headers.from == "Klamm" and .value.pages > 3'
  barnabas consume letters --from-beginning --format csv --columns .timestamp,.key,.headers.from
  barnabas consume letters --count --filter '.key == "Olga"'
  barnabas consume letters --time-field created_at --start 2026-11-21 --end 2026-11-22 --count`,
	}, f.run)
	f.add(cmd, 0, "stop after this many records, 0 for no limit")
	flags := cmd.Flags()
	flags.BoolVar(&f.fromBeginning, "from-beginning", false, "start with the oldest record")
	flags.FuncP("offset", "o", "start `position` or range: a number, -N for N before the end, start, end, START:END, @TIME", f.setOffset)
	cmdline.CompleteFlag(cmd, "offset", cmdline.Words("start", "end", ":end"))
	flags.BoolVarP(&f.exitAtEnd, "exit-at-end", "e", false, "stop at the current end of the log; without a start position, start at the beginning")
	cmdline.DurationVar(flags, &f.idleTimeout, "idle-timeout", 0, "stop when no record has arrived for this long")
	flags.StringVar(&f.from, "from-time", "", "start at the first record at or after this time: "+cmdline.TimeFormats)
	flags.StringVar(&f.to, "to-time", "", "stop before the first record at or after this time")
	flags.StringVarP(&f.group, "group", "g", "", "read as a member of this consumer group")
	cmdline.CompleteFlag(cmd, "group", f.CompleteGroups)
	flags.BoolVarP(&f.follow, "follow", "f", false, "wait for new records at the end")
	flags.Func("filter", "print only the records for which this jq `expression` is true", f.filter.set)
	flags.BoolVar(&f.withSchemas, "with-schemas", false, "with --json, print the schemas on lines of their own, which stay if you remove records")
	flags.BoolVar(&f.count, "count", false, "print only the number of records, up to the current end of the log")
	f.addStopFlag(flags)
	f.share.add(cmd)
	f.timeField.add(flags)
	flags.AddFlag(f.FlagSet.Lookup("json"))
	f.addAliases(flags)
	return cmd
}

// add registers the flags shared by all commands that print records.
func (f *consumeFlags) add(cmd *cobra.Command, number int, numberHelp string) {
	f.Flags.Add(cmd)
	f.KeyWithoutCert = rejectRecordKey
	flags := cmd.Flags()
	flags.Int32SliceVarP(&f.partitions, "partition", "p", nil, "read only the partition with this `number`; may be repeated")
	flags.IntVarP(&f.number, "number", "n", number, numberHelp)
	flags.StringVar(&f.format, "format", "", "layout of one record, such as '%k %v', or a Go template with .Topic .Partition .Offset .Timestamp .Time .Key .Value .Headers .Aborted, or csv")
	f.columns.add(flags)
	cmdline.CompleteFlag(cmd, "partition", f.CompletePartitions)
	f.level.add(cmd)
	f.AddRegistryFlag(cmd)
	f.addView(cmd, "decode values for printing", recordview.Encodings())
	flags.BoolVar(&f.readable, "readable", false, "print decimals, times and optional values as --filter and the console see them")
}

// resolve validates the flags, and derives the start position and whether to follow.
func (f *consumeFlags) resolve() error {
	if f.stored && f.group == "" {
		return misuse.Errorf("--offset stored requires --group")
	}
	positions := cmdline.CountGiven(f.fromBeginning, f.offset != "", f.from != "")
	if positions > 1 {
		return misuse.Errorf("--from-beginning, --offset and --from-time exclude each other")
	}
	if f.group != "" && (f.to != "" || f.endOffset != nil || len(f.partitions) > 0) {
		return misuse.Errorf("--group excludes --to-time and --partition, and an end offset: the group assigns the partitions and tracks the offsets")
	}
	if err := f.timeField.check(time.Now()); err != nil {
		return err
	}
	if f.timeField.field != "" {
		if f.group != "" {
			return misuse.Errorf("--time-field excludes --group")
		}
		f.fromBeginning = f.fromBeginning || positions == 0
		positions++
	}
	hasOnlyEndTime := f.to != "" && positions == 0
	f.exitAtEnd = f.exitAtEnd || f.count || hasOnlyEndTime
	f.fromBeginning = f.fromBeginning || positions == 0 && (f.exitAtEnd || f.startByDefault)
	f.follow = (f.follow || positions == 0 || f.startByDefault) && !f.exitAtEnd
	return nil
}

func (f *consumeFlags) run(cmd *cobra.Command, args []string) error {
	topics := f.takeFormatArgument(args)
	if len(topics) == 0 {
		return misuse.Errorf("missing topic; usage: %s", cmd.UseLine())
	}
	if err := f.checkBorrowed(cmd.Flags(), topics); err != nil {
		return err
	}
	joinsGroup := f.group != "" || f.share.enabled
	if f.count && (joinsGroup || f.follow) {
		return misuse.Errorf("--count excludes --group, --share and --follow: it counts up to the current end of the log, and commits nothing")
	}
	if f.count && f.format == csvFormat {
		return misuse.Errorf("--count excludes --format csv")
	}
	if err := f.checkShare(cmd); err != nil {
		return err
	}
	if err := f.resolve(); err != nil {
		return err
	}
	d, err := f.openSession(cmd, topics)
	if err != nil {
		return err
	}
	defer d.close()
	if group := f.Resolved.Group; group != "" && f.group == "" { // Joining an application's group by accident would move its offsets.
		d.note("group.id in the client properties is not used: to join that group, add --group %s", phrase.Printable(group))
	}

	switch {
	case f.share.enabled:
		err = f.runShare(d)
	case f.group != "":
		err = f.runGroup(d)
	default:
		err = f.runAssigned(d)
	}
	if err == nil && d.isIdle { // An outage looks like a topic without new records.
		err = d.warnOfUnread()
	}
	if d.ctx.Err() != nil { // An interrupt keeps its own exit code.
		return err
	}
	if err == nil && d.table != nil {
		err = d.table.CheckColumns()
	}
	return errors.Join(err, f.filter.failure())
}

// failIfIncomplete makes a command that has otherwise succeeded fail for what it has left out.
func (f *consumeFlags) failIfIncomplete(cmd *cobra.Command) {
	cmd.PostRunE = func(*cobra.Command, []string) error { return errors.Join(f.incomplete, f.filter.failure()) }
}

// errLimitReached ends reading.
var errLimitReached = errors.New("enough records")
