package servecmd

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/node/format"
	"github.com/barnabas-log/barnabas/internal/node/logdirs"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// prepareAsKafkaImage formats the data directories as the start script of a Kafka image does. It writes a marker
// file to the first directory, so that the image's environment variables also apply at the next start.
func prepareAsKafkaImage(cfg *config.Broker) error {
	fsys, dir := vfs.OS{}, cfg.LogDirs[0]
	if o := (format.Options{ClusterID: cfg.Image.ClusterID, IgnoreFormatted: true}); o.ClusterID != "" || len(cfg.Image.Users) > 0 {
		for _, u := range cfg.Image.Users {
			o.Users = append(o.Users, format.User{Mechanism: u.Mechanism, Name: u.Name, Password: u.Password})
		}
		if _, err := format.Directories(fsys, cfg, o, time.Now()); err != nil {
			return fmt.Errorf("cannot apply the cluster id and users of the environment: %w", err)
		}
	}
	marker := filepath.Join(dir, config.KafkaVariablesMarker)
	if _, err := fsys.Stat(marker); err == nil { // A full disk must not keep the node from starting.
		return nil
	}
	err := datadir.MakeDir(fsys, dir)
	if err == nil {
		err = vfs.WriteFile(fsys, marker, nil)
	}
	if err != nil {
		return logdirs.ExplainError(dir, err)
	}
	return nil
}
