package uploader

import (
	"context"
	"time"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// uploadDefaults backs up this broker's retention defaults. Each broker does so, because their configuration files may
// differ, and that of a dedicated controller need not have these settings at all.
func (u *uploader) uploadDefaults(ctx context.Context, s *series, image *metadata.Image, now time.Time) error {
	defaults := u.ConfigFor(image).RetentionDefaults()
	return u.putIfChanged(ctx, s, defaults, backup.Position{Metadata: image.End()}, func() (*backup.Backup, error) {
		return &backup.Backup{Time: now.UnixMilli(), Defaults: defaults}, nil
	})
}
