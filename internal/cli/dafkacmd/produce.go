package dafkacmd

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/process"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/bom"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

type dafkaProduceFlags struct {
	dafkaFlags
	file    string
	minAcks int
	timeout time.Duration
}

func newDafkaProduceCmd() *cobra.Command {
	f := new(dafkaProduceFlags)
	cmd := &cobra.Command{
		Use:         "produce TOPIC",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.NoCluster),
		Short:       "Publish a record for each line of input",
		Long: `Publish a record for each line of standard input or of a file, and wait until a store has acknowledged them all. Without a store
the command waits indefinitely: interrupt it, set --timeout, or pass -o producer/min_acks=-1 if the records need not be stored.`,
		Example: `  echo "hello" | barnabas dafka produce letters
  barnabas dafka produce letters --file access.log --min-acks 2
  barnabas dafka produce letters -o producer/min_acks=-1   # only live consumers receive it`,
		Args: cmdline.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, a []string) error { return f.run(cmd, a[0]) },
	}
	f.addNode(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.file, "file", "", "read this file instead of standard input")
	flags.IntVar(&f.minAcks, "min-acks", 1, "number of stores that must acknowledge a record (producer/min_acks)")
	cmdline.DurationVar(flags, &f.timeout, "timeout", 0, "how long to wait for stores after the last line (default: no limit)")
	flags.BoolVar(&f.json, "json", false, "print JSON")
	return cmd
}

func (f *dafkaProduceFlags) run(cmd *cobra.Command, topic string) error {
	c, err := f.loadNode(cmd)
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("min-acks") {
		c.Producer.MinAcks = f.minAcks
		if err := c.Check(); err != nil {
			return &misuse.Error{Err: err}
		}
	}
	if f.timeout < 0 {
		return misuse.Errorf("--timeout %s: want a positive duration, or 0 for no limit", f.timeout)
	}
	in, err := cmdline.OpenInput(cmd, f.file)
	if err != nil {
		return err
	}
	defer in.Close()
	p, err := dafka.NewProducer(topic, dafka.ProducerOptions{Config: c, Log: f.log(cmd, c.Producer.Verbose)})
	if errors.Is(err, dafka.ErrTopic) {
		return &misuse.Error{Err: err}
	}
	if err != nil {
		return err
	}
	if c.Producer.MinAcks < 0 { // No store keeps the records for consumers that have not discovered this producer yet.
		backoff.Sleep(cmd.Context(), c.Beacon.Interval)
	}
	defer time.AfterFunc(2*c.Beacon.Interval, func() {
		if why := waitReason(p, c); why != "" {
			fmt.Fprintln(cmd.ErrOrStderr(), "barnabas:", why)
		}
	}).Stop()
	var records atomic.Int64
	defer watchAcks(cmd.ErrOrStderr(), c.Producer.MinAcks, &records, p.Unacked)()
	err = publishLines(cmd.Context(), p, cmdline.Interruptible(cmd.Context(), in), &records)
	ctx, cancel := cmd.Context(), context.CancelFunc(func() {})
	if f.timeout > 0 {
		ctx, cancel = context.WithTimeout(ctx, f.timeout)
	}
	defer cancel()
	closed := p.Close(ctx)
	if errors.Is(closed, dafka.ErrUnacked) {
		return closed // Return this error even after an interrupt, because records were lost.
	}
	if err = errors.Join(err, closed); err != nil {
		return err
	}
	if f.json {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(map[string]any{"topic": topic, "producer": p.Address(), "records": records.Load()})
	}
	return nil
}

// waitReason returns what the producer needs before a store can receive its records, or "".
func waitReason(p *dafka.Producer, c *dafka.Config) string {
	switch s := p.Stats(); {
	case c.Producer.MinAcks <= 0 || s.Peers > 0:
		return ""
	case s.Towers == 0:
		return fmt.Sprintf("no tower found at %s: waiting for one (barnabas dafka tower)", strings.Join(c.Beacon.Pub, ", "))
	}
	return "found a tower but no other node: waiting for a store (barnabas dafka store)"
}

// stalledSeconds is longer than a failover of the bridge, which delays acknowledgements by up to six seconds.
const stalledSeconds = 10

// watchAcks reports once each time that acknowledgements stop, until stop is called.
func watchAcks(to io.Writer, minAcks int, published *atomic.Int64, unacked func() (records, bytes int)) (stop func()) {
	return process.InBackground(context.Background(), func(ctx context.Context) {
		var acked int64
		seconds := 0 // How long the same record has been the first without an acknowledgement.
		for ; minAcks >= 0 && ctx.Err() == nil; backoff.Sleep(ctx, time.Second) {
			waiting, _ := unacked()
			was := acked
			if acked, seconds = published.Load()-int64(waiting), seconds+1; waiting == 0 || acked != was {
				seconds = 0
			}
			if seconds == stalledSeconds {
				fmt.Fprintf(to, "barnabas: waiting for %s to acknowledge %s: see barnabas dafka status, and the logs of the stores and the bridge\n",
					phrase.Count(max(1, minAcks), "store"), phrase.Count(waiting, "record"))
			}
		}
	})
}

// publishLines publishes each line as a record, without the line terminator, and counts the records.
func publishLines(ctx context.Context, p *dafka.Producer, in io.Reader, records *atomic.Int64) error {
	s := cmdline.NewScanner(bom.NewReader(in), bufio.ScanLines)
	for s.Scan() {
		if _, err := p.Publish(ctx, bytes.Clone(s.Bytes())); err != nil {
			return err
		}
		records.Add(1)
	}
	if errors.Is(s.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("a line of more than %d bytes", cmdline.MaxLineBytes)
	}
	return s.Err()
}
