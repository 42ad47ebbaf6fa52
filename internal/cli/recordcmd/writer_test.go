package recordcmd_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/records/writer"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
	"github.com/barnabas-log/barnabas/produce"
)

// overrides returns a topic's own settings.
func (s *site) overrides(topic string) map[string]string {
	settings := writer.SettingsOf(s.t.Context(), s.client.Cluster(), topic)
	return dynconfig.Values(slices.DeleteFunc(settings, func(setting dynconfig.Setting) bool { return !dynconfig.OfTopic(topic).Overrides(setting) }))
}

// transfers are the ways to make a topic from another one.
func transfers(source, spare *site) map[string]func(from, to string, flags ...string) outcome {
	return map[string]func(from, to string, flags ...string) outcome{
		"copy": func(from, to string, flags ...string) outcome {
			return source.try("", append([]string{"copy", from, to, "--to-brokers", spare.address}, flags...)...)
		},
		"restore": func(from, to string, flags ...string) outcome {
			file := tempFile(source.t, "saved.jsonl", source.run("", "consume", from, "-e", "--json").out)
			return spare.try("", append([]string{"produce", to, "--format", "json", "--file", file}, flags...)...)
		},
	}
}

func TestNewTopicGetsTheOverridesOfItsSource(t *testing.T) {
	t.Parallel()
	source, spare := startSite(t, "remote.storage.url=file://"+t.TempDir()), startSite(t)
	hourAgo := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	source.createTopic("orders", 2, nil)
	source.write(cluster.Record{Topic: "orders", Value: []byte("a"), Timestamp: hourAgo})
	carried := map[string]string{
		"retention.bytes": "5000000000", "retention.ms": "86400000", "compression.type": "zstd", "deletion.protection": "true",
		"message.timestamp.before.max.ms": "60000", "message.timestamp.type": "LogAppendTime",
	}
	named := map[string]string{"remote.storage.enable": "true", "leader.replication.throttled.replicas": "*", "min.insync.replicas": "2"}
	var changes []admin.Change
	for _, settings := range []map[string]string{carried, named} {
		for name, value := range settings {
			changes = append(changes, admin.Change{Name: name, Value: value})
		}
	}
	must(t, "alter", source.client.Admin().IncrementalAlterConfigs(t.Context(), map[admin.Resource][]admin.Change{{Kind: admin.TopicResource, Name: "orders"}: changes}))

	for way, transfer := range transfers(source, spare) {
		o := transfer("orders", way)
		must(t, way, o.err)
		if diff := cmp.Diff(carried, spare.overrides(way)); diff != "" {
			t.Errorf("the overrides after a %s (-want +got):\n%s", way, diff)
		}
		for name := range named {
			wantText(t, "the notes of a "+way, o.notes, "does not get "+name)
		}
		if records := spare.read(way); len(records) != 1 || !records[0].Timestamp.Equal(hourAgo) {
			t.Errorf("a %s has written %v, want the record with its time", way, records)
		}
	}
}

func TestResumedCopySetsTheDeferredOverrides(t *testing.T) {
	//test:race
	t.Parallel()
	s := startSite(t)
	settings := map[string]string{"message.timestamp.type": "LogAppendTime"}
	s.createTopic("orders", 1, settings)
	s.run("1\ntext\n", "produce", "orders")
	command := []string{"copy", "orders", "renamed", "--filter", "(.value | tonumber) > 0 or .value == 1"}
	wantText(t, "the notes of the failed run", s.try("", command...).notes, "renamed does not have message.timestamp.type=LogAppendTime yet")

	s.run("", append(command, "--encoding", "hex")...)
	if diff := cmp.Diff(settings, s.overrides("renamed")); diff != "" {
		t.Errorf("the overrides (-want +got):\n%s", diff)
	}
}

func TestRestoredTopicKeepsItsPolicyAndRetention(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	daysAgo := func(days int) time.Time { return time.Now().AddDate(0, 0, -days) }
	for topic, c := range map[string]struct {
		settings, want map[string]string
		ages           []int
	}{
		"compacted": {map[string]string{"cleanup.policy": "compact"}, map[string]string{"cleanup.policy": "compact"}, []int{30, 6}},
		"live":      {map[string]string{"retention.ms": "172800000"}, map[string]string{"retention.ms": "172800000"}, []int{3, 0}},
		// Nothing of an old save would be left.
		"old": {map[string]string{"retention.ms": "172800000"}, map[string]string{"retention.ms": "-1"}, []int{4, 3}},
	} {
		s.createTopic(topic, 1, c.settings)
		for _, age := range c.ages {
			s.write(cluster.Record{Topic: topic, Key: fmt.Append(nil, age), Value: []byte("a"), Timestamp: daysAgo(age)})
		}
		must(t, "restore "+topic, transfers(s, s)["restore"](topic, topic+"-restored").err)
		if diff := cmp.Diff(c.want, s.overrides(topic+"-restored")); diff != "" {
			t.Errorf("the overrides of %s (-want +got):\n%s", topic, diff)
		}
	}
}

func TestLateEventsNeedARecentRecordInTheirPartition(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("events", 4, nil)
	s.write(cluster.Record{Topic: "events", Partition: 2, Value: []byte("recent")})
	late := fmt.Sprintf(`{"value": "late", "timestamp": %d`, time.Now().AddDate(0, 0, -8).UnixMilli())

	s.wantFailure("older than the retention", late+`, "partition": 1}`, "produce", "events", "--format", "json")
	s.run(late+"}", "produce", "events", "--format", "json")
	s.run(`{"value": "recent", "partition": 1}`+"\n"+late+`, "partition": 1}`, "produce", "events", "--format", "json")
	var got []string
	for _, r := range s.read("events") {
		got = append(got, fmt.Sprintf("%d %s", r.Partition, r.Value))
	}
	if diff := cmp.Diff([]string{"1 recent", "1 late", "2 recent", "2 late"}, got); diff != "" {
		t.Errorf("the records (-want +got):\n%s", diff)
	}
}

func TestKeysOfAnUnknownPartitionerAreRefusedOnlyWhereItMatters(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.writeKeys("own", 6, 40, ownPartitionOf)
	s.run("key3:new\n", "produce", "own", "-K", ":")
	s.wantPlaced("own", 6, 41, ownPartitionOf)
	s.wantFailure("fit none of the partitioners java, librdkafka and sarama: name their partitioner with --partitioner, or the partition with --partition", "key3:\n", "produce", "own", "-K", ":", "--tombstone")
	s.run("key3:\n", "produce", "own", "-K", ":", "--tombstone", "-p", fmt.Sprint(ownPartitionOf([]byte("key3"), 6)))
	s.wantPlaced("own", 6, 42, ownPartitionOf)

	// One key tells little about the partitioner, but all about itself.
	s.writeKeys("single", 6, 1, ownPartitionOf)
	s.run("key0:\n", "produce", "single", "-K", ":", "--tombstone")
	s.wantPlaced("single", 6, 2, ownPartitionOf)
}

func TestTombstonesReachKeysFromBeforePartitionsWereAdded(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("grown", 8, map[string]string{"cleanup.policy": "compact"})
	// The topic had three partitions, and then five. Most of its keys are too old for the sample.
	var records []cluster.Record
	for i, r := range keyedRecords(3000, []byte("old")) {
		r.Topic, r.Partition = "grown", librdkafkaPartitionOf(r.Key, []int{3, 5, 8}[i%3])
		records = append(records, r)
	}
	s.write(records...)
	s.run(linesOf(records[:60], func(r cluster.Record) string { return string(r.Key) + ":" }), "produce", "grown", "-K", ":", "--tombstone")

	isDeleted := map[string]bool{}
	for _, r := range s.read("grown") {
		isDeleted[fmt.Sprint(r.Partition, r.Key)] = r.Value == nil
	}
	for _, r := range records[:60] {
		if !isDeleted[fmt.Sprint(r.Partition, r.Key)] || !isDeleted[fmt.Sprint(librdkafkaPartitionOf(r.Key, 8), r.Key)] {
			t.Errorf("%s lacks a tombstone in its old partition %d, or in today's", r.Key, r.Partition)
		}
	}
}

func TestTombstoneReachesAKeyThatAnotherToolHasSplit(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.createTopic("split", 3, map[string]string{"cleanup.policy": "compact"})
	records := keyedRecords(200, []byte("old"))
	for i := range records {
		records[i].Topic, records[i].Partition = "split", librdkafkaPartitionOf(records[i].Key, 3)
	}
	s.write(records...)
	s.run(linesOf(records[:10], func(r cluster.Record) string { return string(r.Key) + ":new" }), "produce", "split", "-K", ":", "--partitioner", "java")
	s.run(linesOf(records[:10], func(r cluster.Record) string { return string(r.Key) + ":" }), "produce", "split", "-K", ":", "--tombstone")

	latest := map[string]cluster.Record{}
	for _, r := range s.read("split") {
		latest[fmt.Sprint(r.Partition, r.Key)] = r
	}
	for _, r := range latest {
		isDeleted := slices.ContainsFunc(records[:10], func(d cluster.Record) bool { return bytes.Equal(d.Key, r.Key) })
		if isDeleted && r.Value != nil {
			t.Errorf("partition %d still has %s", r.Partition, r.Key)
		}
	}
}

func TestPartitionOfAnotherTopicSplitsNoKey(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	records := keyedRecords(50, []byte("old"))
	for topic, policy := range map[string]string{"prices": "compact", "events": "delete"} {
		s.createTopic(topic, 6, map[string]string{"cleanup.policy": policy})
		s.run(linesOf(records, func(r cluster.Record) string { return string(r.Key) + ":old" }), "produce", topic, "-K", ":")
	}
	lines := linesOf(records, func(r cluster.Record) string {
		return fmt.Sprintf(`{"key": %q, "value": "new", "partition": 1}`, r.Key)
	})

	s.wantFailure("neither record would replace the other", lines, "produce", "prices", "--format", "json")
	s.run(lines, "produce", "prices", "--format", "json", "--keep-partitions")
	wantText(t, "the notes", s.run(lines, "produce", "events", "--format", "json").notes, "some lines name another partition")
}

func TestNewTopicTakesRecordsThatFittedItsSourceOnlyCompressed(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	settings := map[string]string{"max.message.bytes": "5000"}
	s.createTopic("small", 1, settings)
	s.run(strings.Repeat("x", 50_000), "produce", "small", "--compression", "zstd")
	for way, transfer := range transfers(s, s) {
		must(t, way, transfer("small", way).err)
		if diff := cmp.Diff(settings, s.overrides(way)); diff != "" {
			t.Errorf("the overrides after a %s (-want +got):\n%s", way, diff)
		}
	}
}

func TestForgottenRegistryIsRefused(t *testing.T) {
	t.Parallel()
	source, external, spare := startSiteWithRegistry(t), startSiteWithRegistry(t), startSiteWithRegistry(t)
	schemaOf := func(name, first, second string) serde.Schema {
		return serde.Schema{Text: fmt.Sprintf(`{"type": "record", "name": %q, "fields": [{"name": %q, "type": "string"}, {"name": %q, "type": "long"}]}`, name, first, second)}
	}
	external.register("payments-value", schemaOf("Payment", "to", "cents"))
	spare.register("logins-value", schemaOf("Login", "user", "at"))
	source.run(`{"to": "K", "cents": 7}`, "produce", "payments", "--registry", external.registryURL)

	keepIDs := map[string][]string{"copy": {"--keep-schema-ids"}, "restore": {"--registry", "none"}}
	for way, transfer := range transfers(source, spare) {
		wantText(t, "the error of a "+way, fmt.Sprint(transfer("payments", way).err), "may mean something else.*--registry.*"+keepIDs[way][0])
		must(t, way, transfer("payments", way, keepIDs[way]...).err)
		wantSameContents(t, source, "payments", spare, way)
	}
	const format = "%V %v"
	stored := source.run("", "consume", "payments", "-e", "--format", format).out
	spare.wantFailure("may mean something else", stored, "produce", "piped", "--format", format)
	spare.run(stored, "produce", "piped", "--format", format, "--registry", "none")

	source.run("", "copy", "payments", "named", "--to-brokers", spare.address, "--registry", external.registryURL)
	spare.wantOutput(`{"cents":7,"to":"K"}`+"\n", "", "consume", "named", "-e")
}

func TestBinaryKeysThatBeginLikeASchemaIDStayAsTheyAre(t *testing.T) {
	t.Parallel()
	source, spare := startSiteWithRegistry(t), startSpare(t)
	id := source.register("names-key", serde.Schema{Text: `"string"`})
	source.createTopic("hashes", 1, nil)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 50 {
		key := binary.BigEndian.AppendUint64([]byte{0xfe, 0x01}, random.Uint64())
		if i%25 == 3 {
			key = framed(id, avroString(fmt.Sprintf("k%03d", i)))
		}
		source.write(cluster.Record{Topic: "hashes", Key: key, Value: []byte("a")})
	}
	for name, target := range map[string]*site{"spare": spare, "home": source} {
		for way, transfer := range transfers(source, target) {
			must(t, way+" to "+name, transfer("hashes", way).err)
			wantSameContents(t, source, "hashes", target, way)
		}
	}
}

func TestConsoleEncodesAsTheCommandsDo(t *testing.T) {
	t.Parallel()
	s := startSiteWithRegistry(t)
	for _, topic := range []string{"pay", "pay-again", "amounts"} {
		s.createTopic(topic, 1, nil)
	}
	const payment = `{"type": "record", "name": "Payment", "fields": [
		{"name": "amount", "type": {"type": "bytes", "logicalType": "decimal", "precision": 14, "scale": 2}}]}`
	must(t, "register", s.submit("/schemas", "subject", "pay-value ", "schema", payment))
	s.register("amounts-value", amountSchema("AVRO"))

	must(t, "send", s.submit("/topics/pay/produce", "value", `{"amount": "100"}`, "value-format", "schema", "headers", "trace = a\nspaced= b "))
	s.wantOutput(`{"amount":100.00} trace=a,spaced= b `+"\n", "", "consume", "pay", "-e", "--readable", "--format", "%v %h")

	editCopy := func(to string) error {
		return s.submit("/topics/pay/produce", "original-partition", "0", "original-offset", "0", "readable", "yes", "to", to,
			"value", `{"amount": 7}`, "value-format", "original")
	}
	wantText(t, "the error of a copy", fmt.Sprint(editCopy("amounts")), "incompatible with the subject amounts-value")
	wantText(t, "the error of a resend", fmt.Sprint(s.submit("/topics/pay/records/0/0", "to", "amounts", "confirm", "yes")), "incompatible with the subject")
	must(t, "copy to a topic without a subject", editCopy("pay-again"))
	s.wantOutput(`{"amount":7.00}`+"\n", "", "consume", "pay-again", "-e", "--readable")

	s.run("use amounts\nsend {\"cents\": 5}\n", "shell")
	if records := s.read("amounts"); len(records) != 1 || !bytes.Equal(records[0].Value, framed(2, []byte{10})) {
		t.Errorf("the shell has written %v, want one record with the topic's schema", records)
	}
}

func TestProseIsNotTakenForATable(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	const text = "hello,world\n\"Come in, she said\nand left.\n"
	s.run(text, "produce", "letters")
	s.wantOutput(text, "", "consume", "letters", "-e")
}

func TestOnlyHiddenCommittedRecordsAreWaitedFor(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	begin := func(id, topic string) *produce.Producer {
		p := s.client.Producer(produce.Options{TransactionalID: id, TransactionTimeout: 10 * time.Minute})
		t.Cleanup(func() { _ = p.Close(t.Context()) }) // The context has ended, so this does not wait.
		must(t, "begin", p.Begin(t.Context()))
		must(t, "produce", p.Produce(t.Context(), cluster.Record{Topic: topic, Value: []byte(id)}))
		return p
	}
	for _, topic := range []string{"sunk", "hidden"} {
		s.run("before\n", "produce", topic)
		begin("long-"+topic, topic)
		must(t, "abort", begin("aborted", topic).Abort(t.Context()))
	}
	must(t, "commit", begin("committed", "hidden").Commit(t.Context()))

	// A command that waited for this timeout would outlast the test.
	for command, want := range map[string]string{
		"consume sunk -e --timeout 1h":                               "^before\n$",
		"consume sunk --count --timeout 1h":                          "^1\n$",
		"consume sunk --from-beginning --group g --timeout 1h":       "^before\n$",
		"copy sunk sunk-copy --timeout 1h":                           "^copied 1 record",
		"consume hidden --count --stop-at-transaction --timeout 1h":  "^1\n$",
		"copy hidden hidden-copy --stop-at-transaction --timeout 1h": "^copied 1 record",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			o := s.try("", strings.Fields(command)...)
			must(t, command, o.err)
			wantText(t, "the output", o.out, want)
			wantText(t, "the notes", o.notes, "are left out, because a transaction is open")
		})
	}
	t.Run("committed records", func(t *testing.T) {
		t.Parallel()
		wantText(t, "the error", fmt.Sprint(s.try("", "consume", "hidden", "-e", "--timeout", "5s").err), "still open after 5s.*--stop-at-transaction")
	})
}
