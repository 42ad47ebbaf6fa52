package kafkaapi

import (
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/wire"
)

// The page has the released bytes, so this also fails if a message changes.
func TestPrivateMessagesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/internals/formats/private-protocol.md")
	if err != nil {
		t.Fatal(err)
	}
	either := func([]byte) config.Roles { return config.NodeRoles }
	for _, m := range privateMessages(PrivateHandlers{SchemaLogRoles: either, MirrorRoles: either}, new(handlers), new(config.Cluster)) {
		rights := map[privateRights]string{asNode: "node", asClient: "client"}[m.rights]
		atStartup := map[bool]string{true: "yes", false: "no"}[m.flags&afterStartup == 0]
		if row := fmt.Sprintf("| `%q` | %s | %s | %s |", m.message, m.roles(nil), rights, atStartup); !strings.Contains(string(page), row) {
			t.Errorf("the page lacks the row %s", row)
		}
	}
}

func TestPrivateMessagesAreUnambiguous(t *testing.T) {
	all := privateMessages(PrivateHandlers{}, new(handlers), new(config.Cluster))
	for i, m := range all {
		q := m.message.Envelope(nil)
		if api, ok := wire.LookupAPI(wire.Key(binary.BigEndian.Uint16(q.RequestData))); ok {
			t.Errorf("%q starts like a %v request", m.message, api.Key)
		}
		for j, other := range all {
			if _, ok := other.message.Body(q); ok != (i == j) {
				t.Errorf("%q is taken for %q: %v", m.message, other.message, ok)
			}
		}
	}
}
