package servecmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/internal/broker"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/lib/backoff"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/membership/zkclaim"
	"github.com/barnabas-log/barnabas/internal/node/format"
	"github.com/barnabas-log/barnabas/internal/node/logdirs"
	"github.com/barnabas-log/barnabas/internal/node/nodeauth"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// prepareAsKafkaImage formats the data directories as the start script of a Kafka image does. It writes a marker
// file to the first directory, so that the image's environment variables also apply at the next start.
func prepareAsKafkaImage(cfg *config.Broker) error {
	fsys, dir := vfs.OS{}, cfg.LogDirs[0]
	if err := nodeauth.CheckEnforceable(cfg, fsys); err != nil { // The corrected settings may need another id, or other users.
		return &misuse.Error{Err: err}
	}
	if o := (format.Options{ClusterID: cfg.Image.ClusterID, IgnoreFormatted: true}); o.ClusterID != "" || len(cfg.Image.Users) > 0 {
		o.Users = ImageUsers(cfg)
		if _, err := format.Directories(fsys, cfg, o, time.Now()); err != nil {
			return fmt.Errorf("cannot apply the cluster id and users of the environment: %w", err)
		}
	}
	if hasImageMarker(dir) { // A full disk must not keep the node from starting.
		return nil
	}
	err := datadir.MakeDir(fsys, dir)
	if err == nil {
		err = writeImageMarker(cfg, dir)
	}
	if err != nil {
		return logdirs.ExplainError(dir, err)
	}
	return nil
}

// copyImageMarker marks the other directories of a node that has started, so that any one disk can be replaced.
func copyImageMarker(cfg *config.Broker, log *slog.Logger) {
	if cfg.Image == nil {
		return
	}
	for _, dir := range append([]string{cfg.Disks.Metadata}, cfg.LogDirs...) {
		if !isFormatted(dir) || hasImageMarker(dir) {
			continue
		}
		if err := writeImageMarker(cfg, dir); err != nil {
			log.Warn("cannot write "+config.KafkaVariablesMarker, "dir", dir, "err", err)
		}
	}
}

func writeImageMarker(cfg *config.Broker, dir string) error {
	return vfs.WriteFile(vfs.OS{}, filepath.Join(dir, config.KafkaVariablesMarker), []byte(cfg.Image.Marker))
}

func hasImageMarker(dir string) bool { return exists(filepath.Join(dir, config.KafkaVariablesMarker)) }

// ImageUsers returns the SCRAM users that the variables of a Kafka image define.
func ImageUsers(cfg *config.Broker) (users []format.User) {
	if cfg.Image == nil {
		return nil
	}
	for _, u := range cfg.Image.Users {
		users = append(users, format.User{Mechanism: u.Mechanism, Name: u.Name, Password: u.Password})
	}
	return users
}

// ServeAsKafka runs the broker of the compatible image until ctx ends. Overrides have the form key=value.
func ServeAsKafka(ctx context.Context, file string, overrides []string) error {
	cmd := new(cobra.Command)
	cmd.SetContext(ctx)
	f := &Flags{file: file, options: overrides, compatibleImage: true}
	if err := f.runInitScripts(ctx); err != nil {
		return err
	}
	return serve(cmd, f)
}

// hasRunAsImage reports whether an earlier start has got as far as prepareAsKafkaImage.
func hasRunAsImage(cfg *config.Broker) bool { return hasImageMarker(cfg.LogDirs[0]) }

// announceAsKafka prints the lines of Kafka's log that Testcontainers and scripts wait for.
func announceAsKafka(w io.Writer, b *broker.Broker) {
	fmt.Fprintf(w, `[BrokerLifecycleManager id=%[1]d] Transitioning from RECOVERY to RUNNING.
[KafkaRaftServer nodeId=%[1]d] Kafka Server started (kafka.server.KafkaRaftServer)
[KafkaServer id=%[1]d] started (kafka.server.KafkaServer)
`, b.NodeID())
}

// claimZooKeeper makes sure that a broker that was configured for ZooKeeper is the only one there. See [zkclaim.Hold].
func claimZooKeeper(ctx context.Context, cfg *config.Broker, log *slog.Logger) (conflict <-chan error, release func(), err error) {
	if cfg.Image == nil || cfg.Image.ZooKeeper == "" || cfg.Cluster.Joins() {
		return nil, func() {}, nil
	}
	log.Warn("starting as a single-node cluster: Barnabas keeps no metadata in ZooKeeper, and only checks there for other brokers",
		"zookeeper.connect", cfg.Image.ZooKeeper)
	return zkclaim.Hold(ctx, zkclaim.Options{
		Connect: cfg.Image.ZooKeeper, Node: int32(cfg.NodeID), Address: cfg.Image.AddressWithoutID, HasRun: hasRunAsImage(cfg),
		Prefix: cfg.Image.Prefix, Log: log,
	})
}

// imageTopicsTimeout is how long the other brokers may take to start. It is the default of wurstmeister/kafka.
const imageTopicsTimeout = 10 * time.Minute

// createImageTopics creates the topics of KAFKA_CREATE_TOPICS. In a cluster, a topic may need brokers that have not joined yet,
// so failures are retried in the background until stop is called.
func createImageTopics(ctx context.Context, b *broker.Broker, cfg *config.Broker, log *slog.Logger) (stop func()) {
	if cfg.Image == nil {
		return func() {}
	}
	for _, entry := range cfg.Image.InvalidTopics {
		log.Error("invalid entry in KAFKA_CREATE_TOPICS: want NAME:PARTITIONS:REPLICAS[:CLEANUP-POLICY]", "entry", entry)
	}
	ctx, cancel := context.WithTimeout(ctx, imageTopicsTimeout)
	var retries sync.WaitGroup
	for _, topic := range cfg.Image.Topics {
		err := b.EnsureTopic(ctx, topic)
		retries.Go(func() {
			for n := 0; err != nil && ctx.Err() == nil && cfg.Cluster.Joins(); n++ {
				if n == 0 {
					log.Warn("retrying a topic of KAFKA_CREATE_TOPICS", "topic", topic.Name, "err", err)
				}
				backoff.Sleep(ctx, backoff.Delay(n))
				err = b.EnsureTopic(ctx, topic)
			}
			if err != nil {
				log.Error("cannot create a topic of KAFKA_CREATE_TOPICS", "topic", topic.Name, "err", err)
			}
		})
	}
	return func() {
		cancel()
		retries.Wait()
	}
}
