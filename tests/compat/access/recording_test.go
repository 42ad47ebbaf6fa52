//go:build integration

package access

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/layout"
	"github.com/barnabas-log/barnabas/tests/harness/process"
)

// otherProbes stands in a recording for all probes that its section does not name.
const otherProbes = "*"

// recording has Kafka's outcomes in one layout, by [section].
type recording map[string]outcomes

func section(f *layout.File, l *layout.Listener, who layout.Identity) string {
	return fmt.Sprintf("node %d, %s (%s), %s", f.ID, l.Name, l.Security, who)
}

func recordingPath(l layout.Layout) string { return filepath.Join("testdata", "kafka", l.Name+".txt") }

// recordingHeader identifies the files, apart from their ports and directory, and the names of the probes.
func recordingHeader(t *testing.T, files []*layout.File) string {
	t.Helper()
	digest := sha256.New()
	for _, f := range files {
		fmt.Fprint(digest, regexp.MustCompile(`:\d+`).ReplaceAllString(strings.ReplaceAll(f.Text(), filepath.Dir(f.Path), ""), ""))
	}
	for _, p := range slices.DeleteFunc(newVariables(t).probes(t, files[0]), probe.isExtension) {
		fmt.Fprintln(digest, p.name, p.version)
	}
	return fmt.Sprintf("# Recorded from Apache Kafka 4.4.0 by make record-kafka. %s is every other probe. Inputs: %.6x\n", otherProbes, digest.Sum(nil))
}

func readRecording(t *testing.T, l layout.Layout, files []*layout.File) recording {
	t.Helper()
	text, isCurrent := strings.CutPrefix(readFile(t, recordingPath(l)), recordingHeader(t, files))
	if !isCurrent {
		t.Fatalf("%s was recorded with other files or probes: run make record-kafka", recordingPath(l))
	}
	r := recording{}
	for block := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		title, lines, _ := strings.Cut(block, "\n")
		r[title] = outcomes{}
		for line := range strings.Lines(lines) {
			o, names, _ := strings.Cut(strings.TrimSpace(line), ":")
			for name := range strings.FieldsSeq(names) {
				r[title][name] = outcome(o)
			}
		}
	}
	return r
}

// recorded returns the outcome of a probe in a section of a recording.
func (all outcomes) recorded(name string) outcome {
	if o, ok := all[name]; ok {
		return o
	}
	if (probe{name: name}).isExtension() {
		return unsupported
	}
	return all[otherProbes]
}

// writeRecording starts Kafka from the files, probes it, and removes its data.
func writeRecording(t *testing.T, l layout.Layout, files []*layout.File) {
	t.Helper()
	for _, f := range files {
		startKafka(t, f)
	}
	v, text := populate(t, l, files), recordingHeader(t, files)
	for _, f := range files {
		probes := v.probes(t, f)
		for _, listener := range f.Listeners() {
			for _, who := range listener.Identities() {
				all := newClient(t, listener, who).tryAll(probes)
				maps.DeleteFunc(all, func(name string, o outcome) bool { return probe{name: name}.isExtension() && !o.isServed() })
				text += "\n" + section(f, listener, who) + "\n" + formatOutcomes(all)
			}
		}
	}
	must(t, os.WriteFile(recordingPath(l), []byte(text), 0o644))
}

func formatOutcomes(all outcomes) (text string) {
	kinds := slices.Compact(slices.Sorted(maps.Values(all)))
	commonest := slices.MaxFunc(kinds, func(a, b outcome) int { return len(all.with(a)) - len(all.with(b)) })
	for _, o := range kinds {
		if o != commonest {
			text += fmt.Sprintf("\t%s: %s\n", o, strings.Join(all.with(o), " "))
		}
	}
	return text + fmt.Sprintf("\t%s: %s\n", commonest, otherProbes)
}

func startKafka(t *testing.T, f *layout.File) {
	t.Helper()
	format, err := kafka.Java(kafka.Server, "kafka.tools.StorageTool", f.FormatArgs()...)
	must(t, err)
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("kafka-storage: %v\n%s", err, out)
	}
	serve, err := kafka.Java(kafka.Server, "kafka.Kafka", f.Path)
	must(t, err)
	var p process.Process
	must(t, p.Start(serve))
	t.Cleanup(func() {
		if err := p.Kill(); err != nil || t.Failed() {
			t.Errorf("Kafka's node %d: %v\n%s", f.ID, err, &p.Log)
		}
		must(t, os.RemoveAll(f.Data))
	})
	for _, l := range f.Listeners() {
		must(t, p.AwaitListener(l.Addr, stepTimeout))
	}
}
