//go:build integration

package connect_test

import (
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/tests/harness/connect"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

const (
	ordersTopic = "shop.public.orders"
	ordersTable = `
		CREATE TABLE orders (id int PRIMARY KEY, total numeric(10,2) NOT NULL, status text NOT NULL DEFAULT 'new', rate numeric,
			parts numeric(4,1)[], due date, opens time, placed timestamp, packed timestamp(3), paid timestamptz, scan bytea);
		INSERT INTO orders VALUES (1, 21.25, 'new', 1.50, '{1.5,-2}', '2027-01-31', '09:30:00.25', '2027-01-05 11:21:49.358661',
			'1969-12-31 23:59:59.999', '2027-01-05 12:00+01', '\x01');`
	firstOrder = `"after":{"id":1,"total":21.25,"status":"new","rate":1.5,"parts":[1.5,-2.0],"due":"2027-01-31","opens":"09:30:00.25",` +
		`"placed":"2027-01-05T11:21:49.358661","packed":"1969-12-31T23:59:59.999","paid":"2027-01-05T11:00:00.000000Z","scan":"AQ=="}`
	// With the snapshot's record, and a tombstone after each deletion, these give orderRecords records.
	orderChanges = `
		INSERT INTO orders (id, total, due, placed, packed) VALUES (2, 250, 'infinity', 'infinity', '-infinity'), (3, -7.5, '-infinity', null, null);
		UPDATE orders SET total = 240.01 WHERE id = 3;
		DELETE FROM orders WHERE id = 3;
		ALTER TABLE orders REPLICA IDENTITY FULL;
		UPDATE orders SET status = 'paid', total = 240 WHERE id = 1;
		DELETE FROM orders WHERE id = 2;
		TRUNCATE orders;`
	orderRecords = 10
)

func TestDebeziumEventsCanBeRead(t *testing.T) {
	t.Parallel()
	console := node.FreeAddr(t)
	n := node.Start(t, "num.partitions=1", "http.listen="+console)
	cli := n.CLI()
	captureOrders(t, n)
	read := func(topic string, args ...string) string {
		return cli.Run("consume --from-beginning -e "+topic, args...)
	}

	readable := read(ordersTopic, "--readable")
	for _, want := range []string{firstOrder, `"due":"infinity","opens":null,"placed":"infinity","packed":"-infinity"`, `"due":"-infinity"`} {
		if !strings.Contains(readable, want) {
			t.Errorf("the readable form lacks %s:\n%s", want, readable)
		}
	}

	for filter, want := range map[string]string{
		`.value.payload.after.total > 240`:                         "1 3",
		`.value.payload.after.placed == 1799148109358661`:          "0 6",
		`.value.payload.after.due > "2027-02"`:                     "1",
		`.value.payload | .op == "d" and .before.total == 250`:     "7",
		`.key.payload.id == 1 and .value.payload.after.rate > 1.4`: "0 6",
	} {
		if got := strings.Join(strings.Fields(read(ordersTopic, "--format", "%o", "--filter", filter)), " "); got != want {
			t.Errorf("%s selects the offsets %q, want %q", filter, got, want)
		}
	}
	if got := read(ordersTopic, "--count", "--time-field", "payload.after.due", "--start", "2027-01-30", "--end", "2027-02-02"); got != "2\n" {
		t.Errorf("--time-field finds %q records of January 31, want 2", got)
	}

	rows := consoleRows(t, "http://"+console+"/console/topics/"+ordersTopic)
	for _, want := range []string{
		`snapshot {"id":1,"total":21.25,`, `insert {"id":2,"total":250.00,`, `update {"id":3,"total":240.01,`, `delete {"id":3}`,
		`update total: 21.25 → 240.00, status: "new" → "paid"`, `delete {"id":2,"total":250.00,"status":"new",`, `truncate`,
	} {
		if !strings.Contains(rows, want) {
			t.Errorf("the console lacks %s:\n%s", want, rows)
		}
	}

	const bytesOnly = "{{printf `%q %q` .Key .Value}}"
	stored := read(ordersTopic, "--format", bytesOnly)
	for topic, flags := range map[string][]string{"standard": {"--json"}, "readable": {"--json", "--readable"}} {
		cli.Run("topic create " + topic)
		cli.WithInput(read(ordersTopic, flags...)).Run("produce --format json " + topic)
		if restored := read(topic, "--format", bytesOnly); restored != stored {
			t.Errorf("a save with %v is restored as\n%s\nwant\n%s", flags, restored, stored)
		}
	}

	cli.Run("topic create edited")
	edited := strings.Replace(read(ordersTopic, "-n", "1", "--readable"), `"total":21.25`, `"total":0.01`, 1)
	cli.WithInput(edited).Run("produce --readable edited")
	if got, want := read("edited"), strings.Replace(read(ordersTopic, "-n", "1"), `"total":"CE0="`, `"total":"AQ=="`, 1); got != want {
		t.Errorf("an edited envelope is written as\n%s\nwant\n%s", got, want)
	}
}

// captureOrders runs Debezium until the topic has the snapshot and all changes.
func captureOrders(t *testing.T, n *node.Node) {
	t.Helper()
	db := connect.StartPostgres(t)
	db.Exec(ordersTable)
	worker := connect.StartWorker(t, connect.Options{Brokers: n.Addr, Debezium: true})
	connector := fmt.Sprintf(`{"name": "shop", "config": {"connector.class": "io.debezium.connector.postgresql.PostgresConnector",
		"plugin.name": "pgoutput", "topic.prefix": "shop", "skipped.operations": "none", "database.hostname": "127.0.0.1",
		"database.port": "%d", "database.user": "postgres", "database.password": "any", "database.dbname": "postgres"}}`, db.Port)
	response, err := http.Post(worker.URL+"/connectors", "application/json", strings.NewReader(connector))
	bodyOf(t, response, err)

	await := func(records int) {
		eventually.NoError(t, 3*time.Minute, func() error {
			count, err := n.CLI().Output("consume --from-beginning -e --count " + ordersTopic)
			if err == nil && count != fmt.Sprintln(records) {
				return fmt.Errorf("the topic has %q records, want %d", count, records)
			}
			return err
		})
	}
	await(1)
	db.Exec(orderChanges)
	await(orderRecords)
	worker.Kill()
}

// consoleRows returns the text of the cells with the values.
func consoleRows(t *testing.T, url string) string {
	t.Helper()
	response, err := http.Get(url)
	cells := regexp.MustCompile(`(?s)<td class="value">.*?</td>`).FindAllString(bodyOf(t, response, err), -1)
	return html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(strings.Join(cells, "\n"), ""))
}

func bodyOf(t *testing.T, response *http.Response, err error) string {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("%s: %s, %v\n%s", response.Request.URL, response.Status, err, body)
	}
	return string(body)
}
