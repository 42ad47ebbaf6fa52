package controller

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// CompleteFormat returns the first records of a cluster, given the records that its directories were formatted with.
// Like [Bootstrap], it adds the cluster-wide min.insync.replicas that eligible leader replicas need.
func CompleteFormat(formatted []metadata.Record, minInSync int) ([]metadata.Record, error) {
	image, err := metadata.FromSnapshot(0, formatted)
	if err != nil {
		return nil, err
	}
	if image.Feature(metadata.MetadataVersion) == 0 {
		return nil, errors.New("the formatted records have no metadata.version: empty the data directory and format it again")
	}
	for _, r := range formatted {
		if m, ok := r.Message.(*wire.FeatureLevelRecord); ok {
			if err := checkFeatureLevel(m.Name, m.FeatureLevel); err != nil {
				return nil, fmt.Errorf("formatted with %w: empty the data directory and format it again", err)
			}
		}
	}
	if !isELREnabled(image) || ClusterMinISR(image) != 0 {
		return formatted, nil
	}
	return append(slices.Clone(formatted), metadata.Record{Message: metadata.ConfigRecord(allBrokers, minISR, new(strconv.Itoa(minInSync)))}), nil
}

func checkFeatureLevel(name string, level int16) error {
	switch f, ok := lookupFeature(name); {
	case !ok && level != 0:
		return fmt.Errorf("the feature %s, which this release does not know", name)
	case ok && (level < f.Min || level > f.Max):
		return fmt.Errorf("%s=%d, but this release supports levels %d to %d", name, level, f.Min, f.Max)
	}
	return nil
}

// FormatRecords returns the records with which to format a directory: the default feature levels with the given
// changes, and SCRAM credentials.
func FormatRecords(levels map[string]int16, users *wire.AlterUserScramCredentialsRequest) ([]metadata.Record, error) {
	all := Features()
	for _, name := range slices.Sorted(maps.Keys(levels)) {
		if !slices.ContainsFunc(all, func(f Feature) bool { return f.Name == name }) {
			return nil, fmt.Errorf("cannot format with the feature %s: Barnabas does not implement it", name)
		}
		if err := checkFeatureLevel(name, levels[name]); err != nil {
			return nil, fmt.Errorf("cannot format with %w", err)
		}
	}
	var records []metadata.Record
	var updates []FeatureUpdate
	for _, f := range all {
		level, given := levels[f.Name]
		if !given {
			level = f.New
		}
		if level > 0 {
			records = append(records, metadata.Record{Message: metadata.FeatureRecord(f.Name, level)})
			updates = append(updates, FeatureUpdate{Name: f.Name, Level: level})
		}
	}
	image, err := metadata.FromSnapshot(0, records)
	if err != nil {
		return nil, err
	}
	if err := checkDependencies(image, updates); err != nil {
		return nil, err
	}
	credentials, err := formatCredentials(image, users)
	return append(records, credentials...), err
}

// formatCredentials validates each credential separately. A user may have a credential for both mechanisms, but a
// single AlterUserScramCredentials request may not alter a user twice.
func formatCredentials(image *metadata.Image, users *wire.AlterUserScramCredentialsRequest) (records []metadata.Record, err error) {
	for i, u := range users.Upsertions {
		some, results := AlterScram(image, &wire.AlterUserScramCredentialsRequest{Upsertions: users.Upsertions[i : i+1]})
		if err := results[0].Err; err != nil {
			return nil, fmt.Errorf("user %s: %w", u.Name, err)
		}
		records = append(records, some...)
	}
	return records, nil
}
