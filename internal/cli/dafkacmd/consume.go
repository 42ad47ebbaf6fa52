package dafkacmd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

type dafkaConsumeFlags struct {
	dafkaFlags
	fromBeginning bool
	number        int
	positions     string
	group         string
	brokers       []string
	siblings      bool
	skipGaps      bool
}

func newDafkaConsumeCmd() *cobra.Command {
	f := new(dafkaConsumeFlags)
	cmd := &cobra.Command{
		Use:         "consume TOPIC...",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.NoCluster),
		Short:       "Print records from topics as they arrive",
		Long: `Print records from topics as they arrive: the topic, the partition (the producer's address) and the content. The topic "" matches
all topics. By default the command prints what is published after it starts or, with --positions, after it first started.
--from-beginning starts at the first record.

If no store has a record that retention has not deleted, the command stops there and exits with 1, unless you give --skip-gaps.`,
		Example: `  barnabas dafka consume letters --from-beginning
  barnabas dafka consume letters --positions letters.pos   # resumes where it stopped
  barnabas dafka consume "" --json -n 10`,
		Args: cmdline.Args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error { return f.run(cmd, a) },
	}
	f.addNode(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.fromBeginning, "from-beginning", false, "begin with the first record (consumer/offset/reset = earliest)")
	flags.IntVarP(&f.number, "number", "n", 0, "stop after this many records, 0 for no limit")
	flags.StringVar(&f.positions, "positions", "", "file that stores the consumer position (consumer/positions)")
	flags.StringVar(&f.group, "group", "", "Kafka consumer group that stores the position, on a broker that runs with --dafka (consumer/group)")
	flags.StringSliceVarP(&f.brokers, "brokers", "b", nil, "address of that broker, host:port (consumer/brokers; default 127.0.0.1:9092)")
	flags.BoolVar(&f.siblings, "prefix", false, "also match topics with the prefix TOPIC, as the C implementation does (consumer/siblings)")
	flags.BoolVar(&f.skipGaps, "skip-gaps", false, "continue after records that no store has, with a warning")
	flags.BoolVar(&f.json, "json", false, "print a JSON object for each record")
	return cmd
}

func (f *dafkaConsumeFlags) run(cmd *cobra.Command, topics []string) error {
	c, err := f.loadNode(cmd)
	if err != nil {
		return err
	}
	if f.number < 0 {
		return misuse.Errorf("-n %d: want 0 or more", f.number)
	}
	if f.fromBeginning {
		c.Consumer.Reset = dafka.Earliest
	}
	if f.positions != "" {
		c.Consumer.Positions = f.positions
	}
	if f.group != "" {
		c.Consumer.Group = f.group
	}
	if len(f.brokers) > 0 {
		c.Consumer.Brokers = f.brokers
	}
	c.Consumer.Siblings = c.Consumer.Siblings || f.siblings
	if err := c.Check(); err != nil {
		return &misuse.Error{Err: err}
	}
	o := dafka.ConsumerOptions{Config: c, Log: f.log(cmd, c.Consumer.Verbose)}
	if f.skipGaps {
		o.Skipped = func(dafka.Skipped) {} // The consumer logs the warning.
	}
	consumer, err := dafka.NewConsumer(o)
	if err != nil {
		return err
	}
	for _, t := range topics {
		if err := consumer.Subscribe(t); err != nil {
			return errors.Join(&misuse.Error{Err: err}, consumer.Close(cmd.Context()))
		}
	}
	err = f.print(cmd.Context(), consumer, cmd.OutOrStdout())
	if errors.Is(err, dafka.ErrGap) {
		return errors.Join(fmt.Errorf("%w; restore a store that has them, or add --skip-gaps", err), consumer.Close(context.Background()))
	}
	if err != nil && cmd.Context().Err() == nil {
		return err // Close would save a position past the records that were not printed.
	}
	return errors.Join(err, consumer.Close(context.Background()))
}

// print prints records up to the limit. It flushes the output before it waits for more.
func (f *dafkaConsumeFlags) print(ctx context.Context, c *dafka.Consumer, to io.Writer) error {
	out := bufio.NewWriter(to)
	escaped := output.EscaperFor(to).Writer(out)
	for printed := 0; f.number == 0 || printed < f.number; {
		records, err := c.ReceiveMost(ctx, f.number-printed)
		if err != nil {
			return errors.Join(err, out.Flush())
		}
		for i := range records {
			if err := f.show(escaped, &records[i]); err != nil {
				return err
			}
		}
		printed += len(records)
		if err := out.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// jsonRecord is the JSON form of a record. Content that is not UTF-8 goes in content_base64.
type jsonRecord struct {
	Topic         string  `json:"topic"`
	Producer      string  `json:"producer"`
	Sequence      uint64  `json:"sequence"`
	Content       *string `json:"content,omitempty"`
	ContentBase64 string  `json:"content_base64,omitempty"`
}

func (f *dafkaConsumeFlags) show(out io.Writer, r *dafka.Record) error {
	if !f.json {
		_, err := fmt.Fprintf(out, "%s %s %s\n", r.Topic, r.Producer, r.Content)
		return err
	}
	s := jsonRecord{Topic: r.Topic, Producer: r.Producer, Sequence: r.Sequence}
	s.Content, s.ContentBase64 = phrase.TextOrBase64(r.Content)
	return json.NewEncoder(out).Encode(s)
}
