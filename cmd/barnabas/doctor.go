package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/units"
)

// level is the severity of a finding.
type level string

const (
	levelOK     level = "ok"
	levelNote   level = "note"   // worth a look
	levelChange level = "change" // data or service are at risk
)

// finding is what one check found.
type finding struct {
	Check  string `json:"check"`
	Level  level  `json:"level"`
	Found  string `json:"found"`
	Advice string `json:"advice,omitempty"` // what to change
}

// doctor checks a machine and a broker.
type doctor struct {
	flags    *doctorFlags
	findings []finding
	progress func(doing string)
}

func (d *doctor) ok(check, format string, a ...any) {
	d.findings = append(d.findings, finding{check, levelOK, fmt.Sprintf(format, a...), ""})
}

func (d *doctor) note(check, advice, format string, a ...any) {
	d.findings = append(d.findings, finding{check, levelNote, fmt.Sprintf(format, a...), advice})
}

func (d *doctor) change(check, advice, format string, a ...any) {
	d.findings = append(d.findings, finding{check, levelChange, fmt.Sprintf(format, a...), advice})
}

type doctorFlags struct {
	clientFlags
	dataDirs []string
}

func newDoctorCmd() *cobra.Command {
	f := new(doctorFlags)
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Check a machine and a broker, and recommend fixes",
		Long: `Check this machine and the broker named by --brokers: open file limits, memory, the clock, disk speed and usage, whether syncs
reach the disk, whether clients can reach every advertised address, and which ports are open without authentication.

The command checks the directories in --data-dir, or else those of the broker if it runs on this machine. It measures disks with
small writes and up to 64 MiB in an unnamed temporary file. Without a broker it checks only the machine.

Exit code 1 if something must be fixed.`,
		Example: `  barnabas doctor
  barnabas doctor --data-dir /var/lib/barnabas
  barnabas doctor -b broker.example.com:9092 --json`,
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	f.add(cmd)
	cmd.Flags().StringSliceVar(&f.dataDirs, "data-dir", nil, "data directories, comma-separated; for one that does not exist yet, its future location is checked")
	if err := cmd.MarkFlagDirname("data-dir"); err != nil {
		panic(err) // There is no such flag.
	}
	return cmd
}

func (f *doctorFlags) run(cmd *cobra.Command) error {
	d := &doctor{flags: f, progress: showProgress(cmd.ErrOrStderr())}
	clock := startClock()
	ctx := cmd.Context()
	brokerGiven := cmd.Flags().Changed("brokers") || os.Getenv("BARNABAS_BROKERS") != ""
	d.progress("asking the broker")
	nodes := d.checkBroker(ctx, brokerGiven)
	here := nodesHere(nodes)
	d.progress("looking at the machine")
	d.checkFiles(here)
	d.checkMemory()
	for _, dir := range d.directories(here) {
		d.progress("writing to " + dir)
		d.checkDir(dir)
	}
	d.checkClock(clock)
	d.progress("")
	return d.report(cmd)
}

// showProgress returns a function that shows the current step on a terminal. An empty string clears it.
func showProgress(out io.Writer) func(string) {
	if !isTerminal(out) {
		return func(string) {}
	}
	return func(doing string) {
		if doing != "" {
			doing += "…"
		}
		fmt.Fprintf(out, "\r\x1b[K%s", doing)
	}
}

func (d *doctor) report(cmd *cobra.Command) error {
	changes := 0
	for _, x := range d.findings {
		if x.Level == levelChange {
			changes++
		}
	}
	out := cmd.OutOrStdout()
	err := d.flags.print(out, map[string]any{"findings": d.findings, "mustChange": changes}, d.show(isColoured(out)))
	if err == nil && changes > 0 {
		err = fmt.Errorf("%s to change", count(changes, "thing"))
	}
	return err
}

// show prints each finding on a line, with its advice below. On a narrow terminal the result goes below the name of
// the check.
func (d *doctor) show(coloured bool) func(io.Writer) error {
	word := map[level]string{levelOK: "ok    ", levelNote: "note  ", levelChange: "CHANGE"}
	if coloured {
		word = map[level]string{levelOK: "\x1b[32mok\x1b[0m    ", levelNote: "\x1b[33mnote\x1b[0m  ", levelChange: "\x1b[31mCHANGE\x1b[0m"}
	}
	return func(out io.Writer) error {
		longest, width := 0, widthOf(out)
		for _, x := range d.findings {
			longest = max(longest, utf8.RuneCountInString(x.Check))
		}
		below := strings.Repeat(" ", len("CHANGE  "))
		between, indent := "  ", below+strings.Repeat(" ", longest+2)
		if width > 0 && len(indent)+leastFound > width {
			between, indent, longest = "\n"+below, below, 0
		}
		for _, x := range d.findings {
			fmt.Fprintf(out, "%s  %-*s%s%s\n", word[x.Level], longest, x.Check, between, wrap(x.Found, indent, width))
			if x.Advice != "" {
				fmt.Fprintf(out, "%s→ %s\n", indent, wrap(x.Advice, indent+"  ", width))
			}
		}
		return nil
	}
}

// leastFound is the minimum width for a result printed beside the name of its check.
const leastFound = 40

// clockStart is an instant on both the wall clock and the monotonic clock.
type clockStart struct {
	wall time.Time
	runs time.Time
}

func startClock() clockStart {
	now := time.Now()
	return clockStart{wall: now.Round(0), runs: now}
}

// jump returns how far the wall clock has been adjusted since c.
func (c clockStart) jump(now time.Time) time.Duration {
	return now.Round(0).Sub(c.wall) - now.Sub(c.runs)
}

// maxJump is the clock error beyond which time-based retention and message.timestamp.after.max.ms misbehave.
const maxJump = 100 * time.Millisecond

func (d *doctor) checkClock(began clockStart) {
	const check = "clock"
	now := time.Now()
	// The bounds are the year of writing and an implausibly late one.
	if now.Year() < 2026 || now.Year() > 2100 {
		d.change(check, "set the clock: it supplies the timestamp of records that have none, and retention depends on it", "it is %s", now.UTC().Format(time.RFC3339))
		return
	}
	if j := began.jump(now); j.Abs() > maxJump {
		d.change(check, "let NTP slew the clock instead of stepping it, and make sure that nothing else sets it", "it jumped by %v while this ran", j.Round(time.Millisecond))
		return
	}
	synchronised, known := clockSynchronised()
	switch {
	case !known:
		d.ok(check, "%s; synchronization status unknown", now.UTC().Format(time.RFC3339))
	case !synchronised:
		d.note(check, "run chrony or systemd-timesyncd (a container has the clock of its host)", "%s, not synchronised", now.UTC().Format(time.RFC3339))
	default:
		d.ok(check, "%s, synchronised", now.UTC().Format(time.RFC3339))
	}
}

// These are thresholds for the open file limit. An idle partition needs no descriptors. An active one needs its
// segment, two indexes and occasionally one more.
const (
	filesPerPartition = 4
	filesBeside       = 10_000 // connections, readers of old segments
	fewFiles          = 10_240
)

func (d *doctor) checkFiles(here []*seenNode) {
	const check = "open files"
	limit, known := openFilesLimit()
	if known {
		need := uint64(filesBeside)
		for _, dir := range d.directories(here) {
			need += uint64(filesPerPartition * countLogs(dir))
		}
		advice := fmt.Sprintf("raise the hard limit to %d or more: LimitNOFILE in the systemd unit, or ulimit -Hn", max(need, 100_000))
		switch {
		case limit < fewFiles || limit < need:
			d.change(check, advice, "the limit is %d, and up to %d may be needed", limit, need)
		default:
			d.ok(check, "at most %d here", limit)
		}
	}
	for _, n := range here {
		if n.metrics == nil {
			continue
		}
		open, most := n.metrics.sums["process_open_fds"], n.metrics.sums["process_max_fds"]
		switch {
		case most <= 0:
		case open > 0.8*most:
			d.change(check, "raise LimitNOFILE of the broker's service, and look for clients that do not close connections", "node %d has %.0f open of %.0f", n.ID, open, most)
		default:
			d.ok(check, "node %d has %.0f open of %.0f", n.ID, open, most)
		}
	}
}

// These are memory thresholds. Below the first a broker barely runs. Below the second the page cache is small and
// consumers read from disk.
const (
	leastMemory = 256 << 20
	smallMemory = 1 << 30
)

func (d *doctor) checkMemory() {
	const check = "memory"
	total, known := config.SystemMemory()
	switch {
	case !known:
	case total < leastMemory:
		d.change(check, "give it at least 512 MiB", "%s", units.FormatBytes(float64(total)))
	case total < smallMemory:
		d.note(check, "more memory means more page cache and faster reads", "%s", units.FormatBytes(float64(total)))
	default:
		d.ok(check, "%s", units.FormatBytes(float64(total)))
	}
}

// directories returns the directories to check: those given, or else those of local brokers.
func (d *doctor) directories(here []*seenNode) []string {
	if len(d.flags.dataDirs) > 0 {
		return d.flags.dataDirs
	}
	var dirs []string
	for _, n := range here {
		for _, x := range n.Directories {
			dirs = append(dirs, x.Path)
		}
	}
	return dirs
}

// nodesHere are the brokers whose data directories are on this machine.
func nodesHere(nodes []*seenNode) (here []*seenNode) {
	for _, n := range nodes {
		if slices.ContainsFunc(n.Directories, func(x dirStatus) bool { return isDirOf(x.Path, n.cluster, n.ID) }) {
			here = append(here, n)
		}
	}
	return here
}
