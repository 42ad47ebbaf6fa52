package main

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// recordPartitions is the number of partitions of the topics that commands read and write.
const recordPartitions = 6

// A line for the shell may have the names of topics and files, which it makes first.
type line func(*world) string

// recordCommandRow compares the command's own CPU time with a peer's.
func recordCommandRow(command, name string, run line, beside *peer, target float64) feature {
	return feature{
		name: "command " + command + " " + name, command: command, only: oneNode, meter: clientCPU, isProportional: true,
		prepare: running(run), peer: beside, target: target,
	}
}

func shellPeer(name string, run line) *peer { return &peer{name, running(run)} }

// onTopic puts the name of a filled topic in the place of TOPIC.
func onTopic(f format, shape field, text string) line {
	return func(w *world) string { return strings.ReplaceAll(text, "TOPIC", w.filledTopic(f, shape)) }
}

func recordFeatures() []feature {
	const consume, kcat = "barnabas consume TOPIC --from-beginning ", `kcat -b "$BROKERS" -C -t TOPIC -e -q `
	onOrders := func(text string) line { return onTopic(plainJSON, orderShape(), text) }
	counting := shellPeer("consume --count", onOrders(consume+"--count"))
	kcatAndJq := shellPeer("kcat and jq", onOrders(kcat+`| jq -c 'select(.id == 7)'`))
	copying := func(w *world) string {
		return fmt.Sprintf("barnabas copy %s %s --no-transactions --progress-topic %s-progress-$TURN", w.filledTopic(plainJSON, orderShape()), w.sinkTopic(plainJSON, orderShape()), namePrefix)
	}
	rows := []feature{
		recordCommandRow("consume", "JSON", onOrders(consume), shellPeer("kcat", onOrders(kcat)), halfOfPeer),
		recordCommandRow("consume", "--json", onOrders(consume+"--json"), shellPeer("kcat -J", onOrders(kcat+"-J")), halfOfPeer),
		recordCommandRow("consume", "--filter on the key", onOrders(consume+`--filter '.key == "k7"'`), counting, 3),
		recordCommandRow("consume", "--filter on a field", onOrders(consume+"--filter '.value.id == 7'"), kcatAndJq, halfOfPeer),
		recordCommandRow("consume", "--time-field", onOrders(consume+"--time-field id --start 2286-01-01"), kcatAndJq, halfOfPeer),
		recordCommandRow("produce", "JSON", producingLines(plainJSON, orderShape()), shellPeer("kcat -P", func(w *world) string {
			return fmt.Sprintf(`kcat -b "$BROKERS" -P -t %s -K : -l '%s'`, w.sinkTopic(plainJSON, orderShape()), w.linesOf(orderShape()))
		}), halfOfPeer),
		recordCommandRow("produce", "--format json", restoring(plainJSON), shellPeer("plain lines of order", producingLines(plainJSON, orderShape())), 2),
		recordCommandRow("produce", "--format json, Avro", restoring(avroFormat), shellPeer("plain lines of order", producingLines(plainJSON, orderShape())), 5),
		recordCommandRow("copy", "JSON", copying, shellPeer("consume and produce", func(w *world) string {
			return onOrders(consume)(w) + " && " + producingLines(plainJSON, orderShape())(w)
		}), 1),
		recordCommandRow("tail", "of transactions", func(w *world) string { return fmt.Sprint("barnabas tail ", w.topicOfTransactions(), " -n ", 10*w.size) },
			shellPeer("tail without transactions", func(w *world) string { return onOrders(fmt.Sprint("barnabas tail TOPIC -n ", 10*w.size))(w) }), 2),
		recordCommandRow("dead-letters", "summary", func(w *world) string { return "barnabas dead-letters " + w.topicOfLetters() },
			shellPeer("consume --count of letters", func(w *world) string { return "barnabas consume --from-beginning --count " + w.topicOfLetters() }), 5),
		recordCommandRow("log verify", "of a topic", onLog("barnabas log verify"), shellPeer("cksum", onLogFiles("cksum")), 5),
		recordCommandRow("log dump", "of a topic", onLog("barnabas log dump"), shellPeer("cksum", onLogFiles("cksum")), 5),
	}
	rows = append(rows, tableFeatures()...)
	for _, f := range schemaFormats {
		for _, shape := range []field{orderShape(), changeShape()} {
			name := f.name + " " + shape.name + "s"
			stored := shellPeer("the stored bytes of "+name, onTopic(f, shape, consume+"--registry none"))
			rows = append(rows,
				recordCommandRow("consume", name, onTopic(f, shape, consume), stored, 5),
				recordCommandRow("produce", name, producingLines(f, shape), shellPeer("plain lines of "+shape.name, producingLines(plainJSON, shape)), 5))
		}
		rows = append(rows,
			recordCommandRow("consume", "--json, "+f.name, onTopic(f, orderShape(), consume+"--json"), shellPeer("kcat -J", onOrders(kcat+"-J")), 1),
			feature{
				name: "API Produce, validated " + f.name, only: oneNode, meter: brokerCPU, prepare: producingWithSchema(f, "payload"),
				peer: &peer{"the same " + f.name + " without validation", producingWithSchema(f, "none")}, target: 10,
			})
	}
	return rows
}

// linesOf returns a file with a key and a JSON value in each line.
func (w *world) linesOf(shape field) (path string) {
	return once(w, "lines "+shape.name, func() string {
		var lines bytes.Buffer
		for i, value := range shape.values(w.records()) {
			fmt.Fprintf(&lines, "k%d:%s\n", i, value)
		}
		return w.writeFile(shape.name+".lines", lines.Bytes())
	})
}

// topicFor creates a topic whose subject has the shape.
func (w *world) topicFor(f format, shape field, partitions int, configs ...string) wideTopic {
	t := w.createTopics([]string{w.newName()}, partitions, configs...)[0]
	if f.text != nil {
		w.register(t.name+"-value", f, shape)
	}
	return t
}

// sinkTopic keeps few of the records that it gets.
func (w *world) sinkTopic(f format, shape field) string {
	return once(w, "sink "+f.name+shape.name, func() string { return w.topicFor(f, shape, recordPartitions, shortLived...).name })
}

func (w *world) filledTopic(f format, shape field) string {
	return once(w, "filled "+f.name+shape.name, func() string {
		topic := w.topicFor(f, shape, recordPartitions).name
		w.shell(produceLines(topic, w.linesOf(shape)), 0)
		return topic
	})
}

func produceLines(topic, file string) string {
	return fmt.Sprintf("barnabas produce %s -K : --file '%s'", topic, file)
}

func producingLines(f format, shape field) line {
	return func(w *world) string { return produceLines(w.sinkTopic(f, shape), w.linesOf(shape)) }
}

func restoring(f format) line {
	return func(w *world) string {
		w.shell(onTopic(f, orderShape(), `barnabas consume TOPIC --from-beginning --json > "$DIR/saved.json"`)(w), 0)
		return "barnabas produce " + w.sinkTopic(f, orderShape()) + ` --format json --file "$DIR/saved.json"`
	}
}

func onLog(command string) line {
	return func(w *world) string {
		return fmt.Sprintf("%s '%s'/%s-?", command, w.Node(1).Data, w.filledTopic(plainJSON, orderShape()))
	}
}

func onLogFiles(command string) line {
	return func(w *world) string { return onLog(command)(w) + "/*.log" }
}

// storedValues returns the first values of a filled topic, as they are stored.
func (w *world) storedValues(f format, shape field, count int) (values [][]byte) {
	client := got(kgo.NewClient(append(w.franzOptions(w.client), kgo.ConsumeTopics(w.filledTopic(f, shape)))...))
	defer client.Close()
	for len(values) < count {
		fetches := client.PollRecords(context.Background(), count-len(values))
		check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, r.Value) })
	}
	return values
}

func producingWithSchema(f format, validation string) preparation {
	return toNode(func(w *world) *wire.ProduceRequest {
		t := w.topicFor(f, orderShape(), 1, append(shortLived, "value.schema.validation="+validation)...)
		return produceRequest(batchOf(record.BuilderOptions{}, w.storedValues(f, orderShape(), ordersPerBatch)...), t)
	})
}

// topicOfTransactions has transactions of 100 orders.
func (w *world) topicOfTransactions() string {
	return once(w, "transactions", func() string {
		const ordersPerTransaction = 100
		topic, ctx := w.newTopic().name, context.Background()
		client := got(kgo.NewClient(append(w.franzOptions(w.client), kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))...))
		defer client.Close()
		values := orderShape().values(ordersPerTransaction)
		for range 20 * w.size / ordersPerTransaction {
			check(client.BeginTransaction())
			for _, value := range values {
				client.Produce(ctx, kgo.SliceRecord(value), nil)
			}
			check(client.Flush(ctx))
			check(client.EndTransaction(ctx, kgo.TryCommit))
		}
		return topic
	})
}

// topicOfLetters has the dead letters of the Go client, with errors that differ in their numbers.
func (w *world) topicOfLetters() string {
	return once(w, "letters", func() string {
		t, values := w.newTopic(), orderShape().values(ordersPerBatch)
		for first := 0; first < w.records(); first += len(values) {
			b := record.NewBuilder(record.BuilderOptions{})
			for i, value := range values {
				check(b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: value, Headers: []record.Header{
					{Key: "dead-letter-topic", Value: []byte(w.topics[0].name)},
					{Key: "dead-letter-partition", Value: []byte("0")},
					{Key: "dead-letter-offset", Value: fmt.Append(nil, first+i)},
					{Key: "dead-letter-error", Value: fmt.Appendf(nil, "charge order %d: no answer from 10.0.0.%d after 30 s", first+i, i%7)},
				}}))
			}
			w.send(w.leader(), produceRequest(built(b), t))
		}
		return t.name
	})
}
