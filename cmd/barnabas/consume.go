package main

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/cluster"
)

// consumeFlags say what to read and how to show it.
type consumeFlags struct {
	clientFlags
	fromBeginning bool
	offset        string
	from, to      string
	partitions    []int32
	number        int
	follow        bool
	format        string
	group         string
	level         isolation
	encoding      encoding
	payload       payloadTimes
}

func newConsumeCmd() *cobra.Command {
	f := new(consumeFlags)
	cmd := f.ofTopics(&cobra.Command{
		Use:   "consume TOPIC...",
		Short: "Print records of topics",
		Long: `Print records of topics, in the order of each partition. A pattern, such as 'letters-*', stands for the topics that are there when it begins.

With a place to start (--from-beginning, --offset, --from-time) it prints what is there and ends at the present end, unless --follow is given.
Without one it prints new records as they come, and waits for a topic that does not exist yet. -n ends it earlier. With --group it shares the partitions with the group's other members, goes on
where the group was, and commits how far it came; while other members have all partitions it waits; the place to start is for partitions of which the group has no offset. With --isolation read_committed, records of transactions that were aborted are not
printed, and reading waits, or ends, before the oldest transaction that is open.

With --time-field it prints records by a time that is in their values, from the beginning unless a place to start is given; --count prints only how many.

With --encoding, values in MessagePack or of web forms are printed as JSON, others in hexadecimal numbers. With --registry, those that name their schema there (Avro, Protobuf, JSON Schema)
are printed as JSON, too. Without --encoding, a terminal gets text as it is and other values as with --encoding auto; a pipe or a file gets the bytes as they are stored, so ask for
--encoding auto there. --time-field finds out what each value is written in, wherever the output goes.

With --json, a key or value that is not UTF-8 is null and stands in keyBase64 or valueBase64. With --encoding, too, values in JSON are a part of it.`,
		Example: `  barnabas consume letters --from-beginning
  barnabas consume letters --from-beginning -n 1
  barnabas consume letters 'parcels-*' --format '{{.Topic}} {{.Value}}'
  barnabas consume letters --offset -5 --partition 0
  barnabas consume letters --from-time -1h --to-time 2026-11-21T12:00:00Z
  barnabas consume letters --follow --format '{{.Partition}}:{{.Offset}} {{.Key}} {{.Value}}'
  barnabas consume letters --group readers --from-beginning
  barnabas consume letters --from-beginning --isolation read_committed
  barnabas consume letters --from-beginning --json | jq .value
  barnabas consume letters --from-beginning --json --encoding auto | jq .value.created_at
  barnabas consume letters --time-field created_at --start 2026-11-21 --end 2026-11-22 --count`,
	}, f.run)
	f.add(cmd, 0, "end after that many records, 0 for no limit")
	flags := cmd.Flags()
	flags.BoolVar(&f.fromBeginning, "from-beginning", false, "start with the oldest record")
	flags.StringVar(&f.offset, "offset", "", "start at this offset; -N for N before the end")
	flags.StringVar(&f.from, "from-time", "", "start with the first record of that time: 2006-01-02T15:04:05Z, seconds or milliseconds since 1970, or -90m or -7d for that long ago")
	flags.StringVar(&f.to, "to-time", "", "end before the first record of that time")
	flags.StringVarP(&f.group, "group", "g", "", "read as a member of this consumer group")
	complete(cmd, "group", f.completeGroups)
	flags.BoolVarP(&f.follow, "follow", "f", false, "wait for new records at the end")
	f.payload.add(flags)
	return cmd
}

// add makes the flags of every command that prints records.
func (f *consumeFlags) add(cmd *cobra.Command, number int, numberHelp string) {
	f.clientFlags.add(cmd)
	flags := cmd.Flags()
	flags.Int32SliceVar(&f.partitions, "partition", nil, "read the partition of this `number` only; may be repeated")
	flags.IntVarP(&f.number, "number", "n", number, numberHelp)
	flags.StringVar(&f.format, "format", "", "Go template for one record: .Topic .Partition .Offset .Timestamp .Time .Key .Value .Headers")
	complete(cmd, "partition", f.completePartitions)
	f.level.add(cmd)
	f.encoding.add(cmd, "what values are written in, to print them as text: json, url, msgpack, string, hex, schema (of --registry), or auto to look at each", string(autoText))
	f.addRegistry(cmd)
}

func (f *consumeFlags) run(cmd *cobra.Command, topics []string) error {
	places := 0
	for _, set := range []bool{f.fromBeginning, f.offset != "", f.from != ""} {
		if set {
			places++
		}
	}
	if places > 1 {
		return usage("--from-beginning, --offset and --from-time exclude each other")
	}
	if f.group != "" && (f.to != "" || len(f.partitions) > 0) {
		return usage("--group excludes --to-time and --partition: the group says who reads what, and how far")
	}
	if err := f.payload.check(time.Now()); err != nil {
		return err
	}
	if f.payload.field != "" {
		if f.group != "" || f.payload.count && f.follow {
			return usage("--time-field excludes --group, and --count excludes --follow")
		}
		f.fromBeginning = f.fromBeginning || places == 0
		places++
	}
	f.follow = f.follow || places == 0
	d, err := f.begin(cmd, topics)
	if err != nil {
		return err
	}
	defer d.close()
	if f.group != "" {
		return f.runGroup(d)
	}
	starts, err := d.starts()
	if err != nil {
		return err
	}
	ends, err := d.ends()
	if err != nil {
		return err
	}
	left := f.number
	err = d.read(starts, ends, func(rec cluster.Record) error {
		if chosen, err := f.payload.chooses(rec); err != nil || !chosen {
			return err
		}
		if !f.payload.count {
			if err := d.show(rec); err != nil {
				return err
			}
		}
		if left--; left == 0 {
			return errEnough
		}
		return nil
	}, d.out.Flush)
	if errors.Is(err, errEnough) {
		err = nil
	}
	if err == nil {
		err = f.payload.report(d)
	}
	return errors.Join(err, d.out.Flush())
}

// errEnough ends reading.
var errEnough = errors.New("enough records")
