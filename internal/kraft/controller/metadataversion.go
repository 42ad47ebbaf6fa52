package controller

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// The minimum metadata.version for each operation. Below it, some node may not understand the operation's record.
const (
	scramLevel                = 11 // 3.5-IV2
	tokenLevel                = 14 // 3.6-IV2
	elrLevel                  = 23 // 4.0-IV1
	cordonLevel               = 30 // 4.3-IV0
	cidrACLLevel              = 32 // 4.4-IV1
	unregisterControllerLevel = 33 // 4.4-IV2
)

// requireLevel returns UNSUPPORTED_VERSION with a message if the cluster's metadata.version is below a level.
func requireLevel(image *metadata.Image, level int16, message string) error {
	if image.Feature(metadata.MetadataVersion) < level {
		return reject(wire.UnsupportedVersion, "%s", message)
	}
	return nil
}

// isLosslessDowngrade reports whether no level in (to, from] changed the format of the metadata records.
func isLosslessDowngrade(from, to int16) bool {
	changes := []int16{8, 11, 13, 14, 15, 17, 23, 30, 32, 33}
	return !slices.ContainsFunc(changes, func(level int16) bool { return to < level && level <= from })
}

// checkDependencies rejects a feature level that the metadata.version after these updates does not support.
func checkDependencies(image *metadata.Image, updates []FeatureUpdate) error {
	level, enablesELR := image.Feature(metadata.MetadataVersion), false
	for _, u := range updates {
		if u.Name == metadata.MetadataVersion {
			level = u.Level
		}
		enablesELR = enablesELR || u.Name == ELRVersion && u.Level == 1
	}
	if enablesELR && level < elrLevel {
		return reject(wire.InvalidUpdateVersion, "Invalid update version 1 for feature %s. %[1]s could not be set to 1 because it depends on metadata.version level %d",
			ELRVersion, elrLevel)
	}
	return nil
}
