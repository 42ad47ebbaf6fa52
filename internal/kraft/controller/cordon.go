package controller

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// CordonedVersion is a Barnabas feature that a broker registers if its configuration file cordons all of its log
// directories. The feature is needed because the controller can see a broker's dynamic settings, but not its
// configuration file.
const CordonedVersion = "barnabas.cordoned.version"

// isCordoned reports whether all of a broker's log directories are cordoned, so that it accepts no new replicas
// (KIP-1066).
func (r Rules) isCordoned(image *metadata.Image, b *metadata.Broker) bool {
	if b.ID == model.NodeID(r.Config.NodeID) && r.Cordoned != nil {
		return r.Cordoned()
	}
	own, _ := Dynamic(image, b.ID)
	value, set := own["cordoned.log.dirs"]
	if !set {
		return b.Supports(CordonedVersion)
	}
	// The broker has checked that each entry is one of its directories, and that none is repeated.
	dirs := slices.DeleteFunc(strings.Split(value, ","), func(dir string) bool { return strings.TrimSpace(dir) == "" })
	return strings.TrimSpace(value) == "*" || len(dirs) > 0 && len(dirs) >= len(b.Directories)
}
