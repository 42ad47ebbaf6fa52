package nodeauth

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// CheckPlugins fails the first start of a node whose configuration names an authentication or policy plugin. If
// Barnabas has run on the node before, startup continues, so that an upgrade does not take the node down: see
// reportAccessPlugins.
func CheckPlugins(c *config.Broker, fsys vfs.FS, metadataDir string) error {
	plugins := c.AccessPlugins()
	if len(plugins) == 0 || slices.ContainsFunc(append([]string{metadataDir}, c.LogDirs...), func(dir string) bool { return hasRunIn(fsys, dir) }) {
		return nil
	}
	return &config.InvalidError{Message: "Barnabas cannot load Java classes and would not enforce " + strings.Join(plugins, ", ") +
		": configure access with built-in settings (docs/operating/access.md) and remove these"}
}

// hasRunIn reports whether a data directory has files that Barnabas wrote. A directory taken over from Kafka has
// none, and Kafka has been enforcing the plugins until now.
func hasRunIn(fsys vfs.FS, dir string) bool {
	infos, _ := fsys.ReadDir(dir) // A directory that cannot be read is reported when it is opened.
	return slices.ContainsFunc(infos, func(i vfs.Info) bool { return strings.HasPrefix(i.Name, "barnabas-") })
}

func (a *Auth) reportAccessPlugins(cfg *config.Broker) {
	for _, plugin := range cfg.AccessPlugins() {
		a.opts.Log.Error("an authentication or policy plugin is configured but not enforced: Barnabas cannot load Java classes", "setting", plugin)
	}
}
