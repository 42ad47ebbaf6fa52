package servecmd

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/node/nodeauth"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// loaded is the configuration of serve.
type loaded struct {
	*config.Broker
	warnings       []string
	ignoresLogDirs bool // See [defaultDir.overrides].
}

// load reads the configuration, and applies --default-data-dir. It writes nothing.
func (f *Flags) load() (l loaded, err error) {
	sources := f.Sources()
	sources.Secured = isSecured
	if l.Broker, l.warnings, err = config.Load(sources); err != nil || f.defaultDir == "" || f.dataDir != "" {
		return l, err
	}
	var conflict []string
	if !slices.Equal(l.LogDirs, []string{config.DefaultDataDir}) {
		if l.ignoresLogDirs, err = f.defaultDir.overrides(l.Broker); err != nil {
			return l, err
		}
		if !l.ignoresLogDirs {
			return l, rejectPrivateTmp(append([]string{l.Disks.Metadata}, l.LogDirs...))
		}
		conflict = []string{"ignoring " + f.defaultDir.explainConflict(l.Broker)}
	}
	sources.Flags["log.dirs"] = string(f.defaultDir)
	l.Broker, l.warnings, err = config.Load(sources)
	l.warnings = append(l.warnings, conflict...)
	return l, err
}

// checkSecurity runs the checks of a start that read keystores and security settings.
func checkSecurity(cfg *config.Broker) error {
	for _, l := range cfg.AllListeners() {
		if !l.Encrypted() {
			continue
		}
		_, err := keystore.ParsePrincipalRules(cfg.TLS(l.Name).PrincipalRules)
		if err == nil {
			_, err = keystore.Open(cfg.TLS(l.Name), func(error) {})
		}
		if err != nil {
			return fmt.Errorf("listener %s: %w", l.Name, err)
		}
	}
	return nodeauth.CheckEnforceable(cfg, vfs.OS{})
}
