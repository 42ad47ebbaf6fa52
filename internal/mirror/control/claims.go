package control

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/mirror/sourceclient"
)

// storeClaims records the mirror's topic names in the metadata, so that no node auto-creates them. source is nil if the
// source's metadata has not been read.
func (v *supervisor) storeClaims(ctx context.Context, source *sourceclient.Metadata) error {
	for {
		image := v.Quorum.Image()
		def := image.Mirror(v.name)
		if def == nil {
			return nil
		}
		if due, err := claimRecords(image, def, source); len(due) == 0 {
			return err
		}
		isComplete := false
		err := v.changeMirror(ctx, func(image *metadata.Image, def *metadata.Mirror) ([]metadata.Record, error) {
			records, err := claimRecords(image, def, source)
			isComplete = len(records) <= batchRecords
			return records[:min(len(records), batchRecords)], err
		})
		if err != nil || isComplete {
			return err
		}
	}
}

// claimRecords returns the records that claim each selected topic that exists in the mirror or on its source. They
// remove the claim on a topic that exists in neither.
func claimRecords(image *metadata.Image, def *metadata.Mirror, source *sourceclient.Metadata) (records []metadata.Record, _ error) {
	selected, err := newSelection(def)
	if err != nil {
		return nil, err
	}
	keys, exists := image.Config(def.Resource()), map[string]bool{}
	for key := range keys {
		if name, ok := strings.CutPrefix(key, mirror.ClaimedKey); ok {
			exists[name] = source == nil
		}
	}
	for _, t := range image.MirrorTopics(def.Name) {
		exists[t.Name] = true
	}
	if source != nil {
		for name, t := range source.Topics {
			exists[name] = !isInternal(t)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(exists)) {
		key := mirror.ClaimedKey + name
		switch claims := exists[name] && selected.whyLeftOut(name) == "" && keys[mirror.ReleasedKey+name] == ""; {
		case claims && keys[key] == "":
			records = append(records, def.ValueRecord(key, new("true")))
		case !claims && keys[key] != "":
			records = append(records, def.ValueRecord(key, nil))
		}
	}
	return records, nil
}
