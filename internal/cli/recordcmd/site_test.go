package recordcmd_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/cli/applycmd"
	"github.com/barnabas-log/barnabas/internal/cli/recordcmd"
	"github.com/barnabas-log/barnabas/internal/cli/shellcmd"
	"github.com/barnabas-log/barnabas/internal/faults/faultcluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/internal/test/onecore"
	"github.com/barnabas-log/barnabas/internal/test/testnode"
	"github.com/barnabas-log/barnabas/internal/web/nodeconsole"
	"github.com/barnabas-log/barnabas/produce"
	"github.com/barnabas-log/barnabas/record"
)

// TestMain hides the caller's settings, which the commands would otherwise read.
func TestMain(m *testing.M) {
	for _, name := range []string{"BARNABAS_BROKERS", "BARNABAS_CLUSTER", "BARNABAS_PASSWORD"} {
		os.Unsetenv(name)
	}
	os.Setenv("XDG_CONFIG_HOME", filepath.Join(os.TempDir(), "barnabas-no-such-directory"))
	onecore.CollectLessOften()
	os.Exit(m.Run())
}

// site is a cluster in the test's process.
type site struct {
	t       *testing.T
	address string
	client  *barnabas.Client
	// registryURL and registry are empty if the broker offers no registry.
	registryURL string
	registry    *serde.Registry
	// flags are added to each command.
	flags []string
}

// startCluster starts nodes that serve the console, which those of barnabastest do not.
func startCluster(t *testing.T, nodes int, settings ...string) *faultcluster.Cluster {
	return testnode.StartFaultCluster(t, faultcluster.Options{Nodes: nodes, Settings: settings, NewFrontend: nodeconsole.NewFrontend})
}

func startSite(t *testing.T, settings ...string) *site {
	return connectTo(t, startCluster(t, 1, settings...), "")
}

func startSiteWithRegistry(t *testing.T) *site {
	return startSite(t, "http.listen=127.0.0.1:0", "http.api.enable=true")
}

// connectTo returns the site of a cluster. login precedes the host in the registry's URL.
func connectTo(t *testing.T, c *faultcluster.Cluster, login string, options ...barnabas.DialOption) *site {
	client, err := barnabas.Dial(t.Context(), c.Brokers()[0], options...)
	must(t, "connect", err)
	t.Cleanup(func() { client.Close() })
	s := &site{t: t, address: c.Brokers()[0], client: client}
	if addresses := c.HTTPAddresses(); addresses != nil {
		s.registryURL = "http://" + login + addresses[0]
		s.registry, err = serde.New(s.registryURL, time.Minute)
		must(t, "open the registry", err)
	}
	return s
}

func must(t *testing.T, action string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", action, err)
	}
}

// outcome is what a command has printed and returned.
type outcome struct {
	out, notes string
	err        error
}

// try runs a command against the site, with the given standard input.
func (s *site) try(input string, args ...string) outcome {
	commands := map[string]func() *cobra.Command{
		"consume": recordcmd.NewConsume, "produce": recordcmd.NewProduce, "copy": recordcmd.NewCopy, "dead-letters": recordcmd.NewDeadLetters,
		"export": applycmd.NewExport, "apply": applycmd.NewApply,
		"shell": func() *cobra.Command { return shellcmd.New(nil) },
	}
	var out, notes bytes.Buffer
	cmd := commands[args[0]]()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(slices.Concat([]string{"--brokers", s.address}, s.flags, args[1:]))
	cmd.SetIn(strings.NewReader(input))
	cmd.SetOut(&out)
	cmd.SetErr(&notes)
	err := cmd.ExecuteContext(s.t.Context())
	return outcome{out.String(), notes.String(), err}
}

// run is like try, for a command that must succeed.
func (s *site) run(input string, args ...string) outcome {
	s.t.Helper()
	o := s.try(input, args...)
	must(s.t, strings.Join(args, " ")+"\n"+o.notes, o.err)
	return o
}

// register returns the ID of a schema.
func (s *site) register(subject string, schema serde.Schema) uint32 {
	s.t.Helper()
	stored, err := s.registry.Register(s.t.Context(), subject, &schema)
	must(s.t, "register a schema under "+subject, err)
	return stored.ID
}

// write stores records in the partitions that they name.
func (s *site) write(records ...cluster.Record) {
	s.t.Helper()
	p := s.client.Producer(produce.Options{Partitioner: produce.ManualPartitioner})
	must(s.t, "produce", p.Produce(s.t.Context(), records...))
	must(s.t, "close the producer", p.Close(s.t.Context()))
}

// writeAborted is like write, in a transaction that is aborted.
func (s *site) writeAborted(records ...cluster.Record) {
	s.t.Helper()
	ctx := s.t.Context()
	p := s.client.Producer(produce.Options{Partitioner: produce.ManualPartitioner, TransactionalID: "aborts"})
	must(s.t, "begin", p.Begin(ctx))
	must(s.t, "produce", p.Produce(ctx, records...))
	must(s.t, "abort", p.Abort(ctx))
	must(s.t, "close the producer", p.Close(ctx))
}

// read returns a topic's records as they are stored, in the order of their partitions and offsets.
func (s *site) read(topic string) (records []cluster.Record) {
	s.t.Helper()
	ctx := s.t.Context()
	t, err := s.client.Cluster().Topic(ctx, topic)
	must(s.t, "look up "+topic, err)
	source := browse.Source{Cluster: s.client.Cluster(), Topic: topic, Isolation: consume.ReadUncommitted} // A copy ends before its last marker is written.
	ranges, err := source.Whole(ctx, len(t.Partitions))
	must(s.t, "look up the offsets of "+topic, err)
	must(s.t, "read "+topic, source.Scan(ctx, ranges, browse.FailIfDeleted, func(r *cluster.Record) error {
		x := cluster.Record{Partition: r.Partition, Timestamp: r.Timestamp, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
		for _, h := range r.Headers {
			x.Headers = append(x.Headers, record.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
		}
		records = append(records, x)
		return nil
	}))
	slices.SortStableFunc(records, func(a, b cluster.Record) int { return int(a.Partition - b.Partition) })
	return records
}

func (s *site) createTopic(name string, partitions int32, settings map[string]string) {
	s.t.Helper()
	must(s.t, "create "+name, s.client.Admin().CreateTopics(s.t.Context(), admin.NewTopic{Name: name, Partitions: partitions, Config: settings}))
}

// useUpIDs registers unrelated schemas, so that the first IDs mean something else than at another site.
func (s *site) useUpIDs(count int) {
	for i := range count {
		s.register(fmt.Sprint("unrelated", i), serde.Schema{Text: fmt.Sprintf(`{"type": "fixed", "name": "Unrelated", "size": %d}`, i+1)})
	}
}

func tempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must(t, "write "+name, os.WriteFile(path, []byte(text), 0o600))
	return path
}
