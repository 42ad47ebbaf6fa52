//go:build integration

package released

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// definitions uses each part of the format of "barnabas apply".
const definitions = `x-week: &week {retention.ms: 7d, segment.bytes: null}
topics:
  orders: {partitions: 3, replication-factor: 1, config: *week}
  customers:
    config: {cleanup.policy: [compact, delete], max.message.bytes: 2MiB, preallocate: false}
  plain:
groups:
  packers:
    config: {share.auto.offset.reset: earliest}
users:
  billing: {password: "${file:password}"}
  olga: {password: example, mechanisms: SCRAM-SHA-256}
acls:
  - {principal: "User:billing", topic: "orders*", allow: [read, describe]}
  - {principal: "User:billing", group: pack, prefixed: true, allow: read}
  - {principal: "User:olga", transactional-id: writer, allow: all}
  - {principal: "User:olga", cluster: true, deny: [alter], host: 192.0.2.7}
quotas:
  - {user: billing, default: client-id, limits: {producer_byte_rate: 10MiB}}
  - {ip: 192.0.2.7, limits: {connection_creation_rate: 5}}
schemas:
  item:
    versions: [{file: item.avsc}]
  orders-value:
    compatibility: FULL
    versions:
      - schema: '{"type": "record", "name": "Order", "fields": [{"name": "item", "type": "Item"}]}'
        references: [{name: Item, subject: item, version: 1}]
  customers-value:
    versions: [{version: 1, type: protobuf, schema: 'syntax = "proto3"; message Customer { string name = 1; }'}]
`

func openForDefinitions(t *testing.T, dir string) *load {
	return openBroker(t, dir, "http.api.enable=true", "http.listen="+node.FreeAddr(t),
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
}

// fillDefinitions leaves a handwritten file, a broker to which it was applied, and that broker's export.
func fillDefinitions(t *testing.T, dir string) {
	l := openForDefinitions(t, dir)
	save := func(name, content string) { l.ok(os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600)) }
	save("written.yaml", definitions)
	save("password", "example\n")
	save("item.avsc", `{"type": "record", "name": "Item", "fields": []}`)
	l.barnabas("apply", "-f", filepath.Join(dir, "written.yaml"), "--yes")
	save("exported.yaml", l.barnabas("export"))
	save("exported.json", l.barnabas("export", "--json"))
	l.node.Stop()
}

// describeDefinitions checks that the files still mean the same: all match both the stored broker and a new one to
// which the handwritten file is applied.
func describeDefinitions(t *testing.T, dir string) string {
	stored, fresh := openForDefinitions(t, dir), openForDefinitions(t, t.TempDir())
	fresh.barnabas("apply", "-f", filepath.Join(dir, "written.yaml"), "--yes")
	for _, file := range []string{"written.yaml", "exported.yaml", "exported.json"} {
		stored.barnabas("apply", "-f", filepath.Join(dir, file), "--check")
		fresh.barnabas("apply", "-f", filepath.Join(dir, file), "--check")
	}
	return fresh.barnabas("export", "--only", "groups,users,acls,quotas")
}
