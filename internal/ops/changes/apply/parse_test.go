package apply

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/jsonschema-go/jsonschema"
	"go.yaml.in/yaml/v3"

	"github.com/barnabas-log/barnabas/admin"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// manualExample returns the file that the manual shows.
func manualExample(t *testing.T) string {
	page, err := os.ReadFile("../../../../docs/operating/changes.md")
	must(t, err)
	_, rest, _ := strings.Cut(string(page), "```yaml\n")
	example, _, _ := strings.Cut(rest, "```")
	return example
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	clean := manualExample(t)
	want, err := Parse([]byte(clean), ".")
	must(t, err)
	if orders := want.Topics["orders"]; orders.Partitions != 12 || *orders.Config["retention.ms"] != "604800000" || want.Quotas[0].Limits["producer_byte_rate"] != 10<<20 ||
		want.ACLs[0] != (admin.ACL{Resource: admin.ACLResourceTopic, Name: "orders", Prefixed: true, Principal: "User:billing", Host: "*", Operation: admin.ACLOperationRead}) {
		t.Fatalf("%+v", want)
	}
	inUTF16, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+clean)))
	must(t, err)
	for name, text := range map[string]string{
		"CRLF": strings.ReplaceAll(clean, "\n", "\r\n"), "BOM": "\ufeff" + clean, "UTF-16": string(inUTF16), "document markers": "---\n" + clean + "---\n",
		"quoted numbers": strings.Replace(clean, "12", `"012"`, 1),
		"anchors":        "x-big: &big {partitions: 12, replication-factor: 1}\n" + strings.Replace(clean, "partitions: 12", "<<: *big", 1),
	} {
		got, err := Parse([]byte(text), ".")
		if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(File{}, User{})); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
}

func TestErrorsNameTheLine(t *testing.T) {
	f := func(text, want string) {
		t.Helper()
		if _, err := Parse([]byte(text), "."); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
	f("topic: {}", `line 1: unknown key "topic": want acls, groups`)
	f("topics:\n  a:\n    partition: 3", `line 3: unknown key "partition"`)
	f("topics:\n  a: {}\n  a: {}", `line 3: "a" is already defined in line 2`)
	f("topics:\n  - a", "line 2: want entries")
	f("topics:\n\ta: {}", "line 2 is indented with a tab")
	f("topics:\n  a:\u00a0x\n    partitions: 1", "line 2 has a non-breaking space")
	f("# nothing", "the file is empty")
	f("topics: {a: {partitions: 1.5}}", `"1.5": want a whole number`)
	f("topics: {a: {replication-factor: 70000}}", "from 1 to 32767")
	f("topics:\n  a:\n    config:\n      retention.ms:", "line 4: retention.ms has no value")
	f("topics: {a: {config: {retention.ms: 7 weeks}}}", "line 1")
	f("topics: {a: {config: {leader.replication.throttled.replicas: '*'}}}", "belongs to the reassignments")
	f("topics: {}\n---\nusers: {}", "a second document")
	f("topics: &a {<<: *a}", "line 1")
	merges := "x-0: &0 {partitions: 1}\n"
	for level := range 7 {
		merges += fmt.Sprintf("x-%d: &%[1]d {<<: [%s]}\n", level+1, strings.Repeat(fmt.Sprintf("*%d,", level), 30))
	}
	f(merges+"topics: {a: *7}", "aliases and merges expand the file beyond the limit")
	f("users: {a: {password: '${hunter2}'}}", "${env:NAME}")
	f("users: {a: {mechanisms: [plain]}}", "want SCRAM-SHA-256 or")
	f("users:\n  a: {password:hunter2}", "line 2: unknown key (not shown")
	f("users: {a: {password: x,hunter2,hunter2}}", "already defined")
	f("users:\n  a:\n    mechanisms: SCRAM-SHA-256\n      password:hunter2", "line 3: unknown mechanism")
	f("users:\n  a:\n    password: *hunter2", `line 3: a value begins with "*"`)
	f("users: {a: {}}\ntopics: {a: {partition: 3}}", `unknown key "partition"`)
	f("topics: {a: {config: {dafka.producers: A}}}", "maintained by the broker")
	f("acls:\n- {principal: billing, topic: a, allow: read}", `line 2: want a principal such as`)
	f("acls:\n- {principal: 'User:a', topic: a, group: a, allow: read}", "want exactly one of")
	f("acls:\n- {principal: 'User:a', topic: a, allow: [reed]}", `unknown operation "reed"`)
	f("acls:\n- {principal: 'User:a', topic: a}", "want allow or deny")
	f("acls:\n- {principal: 'User:a', cluster: false, allow: all}", "write cluster: true")
	f("quotas:\n- {user: a, limits: {producer_byte_rate: 0}}", "want a positive number")
	f("quotas:\n- {user: a, limits: {}}\n- {user: a, limits: {}}", "line 3: these quotas are already defined in line 2")
	f("schemas: {a: {versions: [{file: missing.avsc}]}}", "missing.avsc")
	f("schemas: {a: {versions: [{schema: x, references: [{name: a, subject: a, version: 1}]}]}}", "references itself")
}

func TestValuesAreComparedParsed(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"0.5", "0.50"}: true, {"true", "TRUE"}: true, {"compact,delete", "delete, compact"}: true, {"", ""}: true,
		{"9223372036854775807", "9223372036854775806"}: false, {"a,b", "b,a"}: false, {"compact", "compact,delete"}: false,
	} {
		if isSameValue(pair[0], pair[1]) != want {
			t.Errorf("%q: want %t", pair, want)
		}
	}
}

func TestSchemaForEditors(t *testing.T) {
	text, err := os.ReadFile("../../../../deploy/cluster.schema.json")
	must(t, err)
	var schema jsonschema.Schema
	must(t, json.Unmarshal(text, &schema))
	resolved, err := schema.Resolve(nil)
	must(t, err)
	for file, isValid := range map[string]bool{
		"{roles: {a: {users: [b]}}, topic-rules: {a: {partitions: {max: 1}}}}": true, "topic-rules: {a: {partitions: {most: 1}}}": false,
		manualExample(t): true, "topics: {a: {partition: 1}}": false,
		"acls: [{principal: 'User:a', allow: read}]": false, "topics: {a: {config: {dafka.producers: A}}}": false,
	} {
		var document map[string]any
		must(t, yaml.Unmarshal([]byte(file), &document))
		if err := resolved.Validate(document); (err == nil) != isValid {
			t.Errorf("%s: %v", file, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("topics: {a: &a {partitions: 1}, b: {<<: *a}}\nacls: [{principal: 'User:a', topic: a, allow: read}]\nquotas: [{default: user, limits: {x: 1}}]")
	f.Fuzz(func(t *testing.T, text string) {
		if !strings.Contains(text, "file") { // It could name a device.
			_, _ = Parse([]byte(text), t.TempDir())
		}
	})
}
