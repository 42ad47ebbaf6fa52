package sweep

import (
	"path"
	"testing"

	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/model"
)

// A healthy cluster deletes its stray logs at once, so no snapshot of the sweep has one. Here the first node gets an older
// copy of its log as a superseded stray log.
func TestDamageAroundASupersededStray(t *testing.T) {
	l := load(t, 1, func(c *cluster, l *loaded) error {
		return inOrder(
			func() error { return c.create(replicated("events", false, 1)) },
			func() error { return c.write(5) },
			func() error { l.older = append(l.older, c.snapshot()); return c.write(5) },
		)
	})
	live, stray := eventsFile(0, ""), path.Join(dataDir, datadir.DirName(model.Partition{Topic: "events"}, datadir.Stray, model.UUID{1}))
	marker := file{0, path.Join(stray, "barnabas-superseded")}
	f := func(name string, damage func(*cluster)) {
		t.Run(name, func(t *testing.T) {
			example(t, l, stop, func(c *cluster) error {
				for _, name := range walk(l.older[0].disks[0], live.path) {
					content, _ := l.older[0].read(file{0, name})
					c.overwrite(file{0, path.Join(stray, path.Base(name))}, content)
				}
				c.overwrite(marker, nil)
				damage(c)
				return c.startAndHeal()
			})
		})
	}
	f("marker removed", func(c *cluster) { c.remove(marker) })
	f("live log removed", func(c *cluster) { c.remove(live) })
	f("marker overwritten, live log removed", func(c *cluster) {
		c.overwrite(marker, []byte("garbage"))
		c.remove(live)
	})
}
