package httpapi_test

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestConsoleImportsAndExportsTables(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.createConsoleTopic("orders", 1, 1)
	upload := func(file string, fields ...string) response {
		return n.submit("", "/topics/orders/import", append(fields, "file", file)...)
	}
	const file = "\ufeffid;total;note\r\n01;-1,25;\"=a\nb\"\r\n02;;\"\"\r\n"
	upload(file, "types", "total=number").expect(t, 400, "line 2, column &#34;total&#34;, value &#34;-1,25&#34;")
	upload(`{"id": "03"}`).expect(t, 400, "choose its format")
	upload(`{"value": 1}`, "types", "id=number").expect(t, 400, "do not apply")
	upload(file, "types", "total=number", "decimal-mark", "comma", "key-field", "id").expect(t, 200, "Imported 2 records")
	upload(`{"id": "03"}`, "format", "values", "key-field", "id").expect(t, 200, "Imported 1 record")
	upload(`{"key": "own", "value": {"id": "04"}}`, "file-name", "misnamed.csv", "key-field", "id").expect(t, 200, "keeps it")

	const export = "/topics/orders/export?format=csv&column=.value.total&column=.value.note"
	if got := n.page("", export+"&only-fields=yes").body; got != "\ufeff\"total\",\"note\"\r\n-1.25,\"'=a\nb\"\r\n,\"\"\r\n,\r\n," {
		t.Errorf("exported %q", got)
	}
	n.page("", export).expect(t, 200, `"partition","offset","timestamp","key","total","note"`).expect(t, 200, `Z,"03",,`).expect(t, 200, `Z,"own",,`)

	// The filter fails on the last record: first within what the console holds back, and then when the download has begun.
	upload("id\n"+strings.Repeat(strings.Repeat("x", 1000)+"\n", 100)+"last\n", "file-name", "ids.csv").expect(t, 200, "Imported 101 records")
	filter := url.QueryEscape(`.value.id != "last" or .value.id.missing`)
	n.page("", "/topics/orders/export?format=csv&filter="+filter).expect(t, 503, "the export would be incomplete")
	n.page("", export+"&column=.value.ID").expect(t, 400, "did you mean")
	for range 2 {
		upload("id\n"+strings.Repeat(strings.Repeat("x", 100_000)+"\n", 25), "file-name", "ids.csv").expect(t, 200, "Imported 25 records")
	}
	upload("id\nlater\n", "file-name", "ids.csv").expect(t, 200, "Imported 1 record")
	filter = url.QueryEscape(`.value.id != "later" or .value.id.missing`)
	download, err := http.Get(n.URL() + "/console/topics/orders/export?format=csv&filter=" + filter)
	must(t, err)
	defer download.Body.Close()
	if body, err := io.ReadAll(download.Body); download.StatusCode != 200 || err == nil || !strings.Contains(string(body), "has failed here") {
		t.Errorf("an incomplete download ends with status %d and %v", download.StatusCode, err)
	}

	const escaped = "note\n'+49 30\n"
	upload(escaped, "file-name", "a.csv").expect(t, 400, "choose to keep or remove it")
	upload(escaped, "file-name", "a.csv", "apostrophes", "remove").expect(t, 200, "Imported 1 record")
	upload(escaped, "file-name", "a.csv", "apostrophes", "keep").expect(t, 200, "Imported 1 record")
	n.page("", export+"&only-fields=yes").expect(t, 200, ",\"'+49 30\"\r\n,\"''+49 30\"")
	upload(`{"value": "not JSON"}`).expect(t, 200, "Imported 1 record")
	n.page("", export).expect(t, 503, "it is not JSON")
}
