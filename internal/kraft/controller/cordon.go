package controller

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// CordonedVersion is a Barnabas feature that a broker registers if its configuration file cordons all of its log
// directories. The feature is needed because the controller can see a broker's dynamic settings, but not its
// configuration file.
const CordonedVersion = "barnabas.cordoned.version"

const cordonedLogDirs = "cordoned.log.dirs"

// isCordoned reports whether all of a broker's log directories are cordoned, so that it accepts no new replicas
// (KIP-1066).
func (r Rules) isCordoned(image *metadata.Image, b *metadata.Broker) bool {
	if b.ID == model.NodeID(r.Config.NodeID) && r.Cordoned != nil {
		return r.Cordoned()
	}
	own, _ := Dynamic(image, b.ID)
	value, set := own[cordonedLogDirs]
	if !set {
		return b.Supports(CordonedVersion)
	}
	// The broker has checked that each entry is one of its directories, and that none is repeated.
	dirs := cordonedEntries(value)
	return strings.TrimSpace(value) == "*" || len(dirs) > 0 && len(dirs) >= len(b.Directories)
}

// CheckCordonsNothingNew validates a change to a broker's settings that the broker itself has not seen, because the
// client sent it to a controller (KIP-919). Only the broker knows its log directories, so such a change may remove
// entries from cordoned.log.dirs but not add any. An unknown entry would make the broker ignore all its dynamic
// settings.
func CheckCordonsNothingNew(image *metadata.Image, c *ConfigChange) error {
	after, err := c.resultingBrokerConfig(image)
	if err != nil {
		return err
	}
	before := cordonedEntries(image.Config(c.Resource)[cordonedLogDirs])
	for _, dir := range cordonedEntries(after[cordonedLogDirs]) {
		if !slices.Contains(before, dir) {
			return &config.InvalidError{
				Message: "A controller can only remove entries from " + cordonedLogDirs + ". To add " + dir + ", send the request to the broker.",
			}
		}
	}
	return nil
}

// cordonedEntries splits a value of cordoned.log.dirs.
func cordonedEntries(value string) (dirs []string) {
	for dir := range strings.SplitSeq(value, ",") {
		if dir = strings.TrimSpace(dir); dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
