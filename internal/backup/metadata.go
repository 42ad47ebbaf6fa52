package backup

import (
	"fmt"
	"slices"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Image decodes a metadata backup and its decrypted secrets, if any, as a snapshot that ends at the given offset.
func (b *Backup) Image(end model.Offset, secrets []Record) (*metadata.Image, error) {
	var records []metadata.Record
	for _, r := range slices.Concat(b.Records, secrets) {
		m, version, err := wire.ReadMetadataRecord(r.Value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w: use a newer release: %w", b.Key, ErrVersion, err)
		}
		records = append(records, metadata.Record{Message: m, Version: version})
	}
	image, err := metadata.FromSnapshot(end, records)
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", b.Key, ErrCorrupt, err)
	}
	return image, nil
}

// RemoteTopics returns the storage ids in a metadata backup, or nil if this release cannot read its records.
func (b *Backup) RemoteTopics() []metadata.RemoteTopic {
	image, err := b.Image(b.MetadataEnd(), nil)
	if err != nil {
		return nil
	}
	return image.RemoteTopics()
}
