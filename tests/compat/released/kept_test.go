//go:build integration

package released

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// keptSettings keep deleted topics and the history for a century, because the archived directories age.
func keptSettings() []string {
	return []string{"deleted.topic.retention.ms=3153600000000", "history.retention.ms=3153600000000"}
}

// fillKept leaves a stopped cluster that keeps topic "letters" with a group's offset, and has undeleted topic "transactions".
func fillKept(t *testing.T, dir string) {
	c := openCluster(t, dir, keptSettings()...)
	c.records()
	c.transactions()
	var at kadm.Offsets
	at.AddOffset("letters", 1, 17, -1)
	c.ok(c.adm.CommitAllOffsets(t.Context(), "keeper", at))
	c.barnabas("topic", "alter", "letters", "-c", "max.message.bytes=50000")
	c.AwaitHealthy(time.Minute)
	c.barnabas("topic", "delete", "letters", "transactions", "--yes")
	c.barnabas("topic", "undelete", "transactions")
	c.AwaitHealthy(time.Minute)
	for _, n := range c.Nodes() {
		n.Stop()
	}
	c.requireFiles(dir, "1/letters-0.*-stray", "2/letters-0.*-stray", "3/letters-0.*-stray")
}

func describeKept(t *testing.T, dir string) string {
	c := openCluster(t, dir, keptSettings()...)
	var out strings.Builder
	c.showHistory(&out)
	c.barnabas("topic", "undelete", "letters")
	c.AwaitHealthy(time.Minute)
	c.await("the group's offset", func(ctx context.Context) error {
		offsets, err := c.adm.FetchOffsets(ctx, "keeper")
		if _, ok := offsets.Lookup("letters", 1); !ok {
			return fmt.Errorf("the offsets are %v: %v", offsets, err)
		}
		return nil
	})
	c.showGroups(&out)
	return out.String() + c.barnabas("export", "--only", "topics") + c.showTopics("letters", "transactions")
}

// showHistory shows the stored fields of each entry.
func (l *load) showHistory(out *strings.Builder) {
	var entries []struct {
		ID, User, Action, Type, Name string
		Changes                      []struct{ Key, Before, After string }
	}
	l.ok(json.Unmarshal([]byte(l.barnabas("history", "--json")), &entries))
	for _, e := range entries {
		fmt.Fprintln(out, "history", e)
	}
}
