package httpapi_test

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas"
	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/transfer"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/sasl"
)

func TestSecondOperatorIsRefused(t *testing.T) {
	//test:race
	t.Parallel()
	c := startCluster(t, 3, "transaction.state.log.num.partitions=1")
	c.createConsoleTopic("orders", 2, 3)
	for topic, noTransactions := range map[string]bool{"plain": true, "transactional": false} {
		c.createConsoleTopic(topic, 1, 3, springLetter("a", ""), springLetter("b", ""), springLetter("c", ""))
		second := transfer.DeadLetters{
			Options: transfer.Options{NoTransactions: noTransactions}, Endpoint: transfer.Endpoint{Cluster: c.kafka.Cluster(), Topic: topic},
			Ranges: []browse.Range{{End: 3}},
		}
		first := second
		first.Match = func(r *cluster.Record) (bool, error) {
			if r.Offset == 1 {
				if result, err := second.Send(t.Context()); !errors.Is(err, transfer.ErrRunning) {
					t.Errorf("%s, during the first run: %+v, %v", topic, result, err)
				}
			}
			return true, nil
		}
		for _, run := range []*transfer.DeadLetters{&first, &second} {
			_, err := run.Send(t.Context())
			must(t, err)
		}
	}
	if got := c.nodes[0].page("", "/topics/orders/export?format=records").body; strings.Count(got, `"offset"`) != 6 {
		t.Errorf("orders has %s", got)
	}
}

func TestCopyWithoutRightsDoesNotPromiseToResume(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, secured...)
	for _, topic := range []string{"from", "to"} {
		c.createConsoleTopic(topic, 1, 1, cluster.Record{})
		c.allow(admin.ACL{Resource: admin.ACLResourceTopic, Name: topic, Principal: "User:olga", Operation: admin.ACLOperationAll})
	}
	client, err := barnabas.Dial(t.Context(), c.nodes[0].Address(), barnabas.SASL(sasl.Plain("olga", "secret")))
	must(t, err)
	defer client.Close()
	olga := client.Cluster()
	for _, isDryRun := range []bool{true, false} {
		notes := ""
		job := transfer.Copy{
			Source: transfer.Endpoint{Cluster: olga, Topic: "from"}, Target: transfer.Endpoint{Cluster: olga, Topic: "to"},
			Ranges: []browse.Range{{End: 1}}, DryRun: isDryRun, Options: transfer.Options{OnNote: func(text string) { notes += text }},
		}
		result, err := job.Run(t.Context())
		if err != nil || result.Records != 1 || !strings.Contains(notes, "it starts over") || !isDryRun && !strings.Contains(result.Advice, "copy them again") {
			t.Errorf("got %+v, %v, %q", result, err, notes)
		}
	}
}

func TestExportFailsIfRecordsAreDeletedMeanwhile(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	// The topic is larger than the read-ahead and the sockets' buffers together.
	records := slices.Repeat([]cluster.Record{{Value: bytes.Repeat([]byte("x"), 900<<10)}}, 40)
	c.createConsoleTopic("letters", 1, 1, records...)
	download, err := http.Get(c.nodes[0].URL() + "/console/topics/letters/export?format=records")
	must(t, err)
	defer download.Body.Close()
	_, err = c.kafka.Admin().DeleteRecords(t.Context(), map[model.Partition]model.Offset{{Topic: "letters"}: 39})
	must(t, err)
	if size, err := io.Copy(io.Discard, download.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("the download ends with %v after %d bytes", err, size)
	}
}
