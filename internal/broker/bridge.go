package broker

import (
	"context"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/barnabas-log/barnabas/dafka"
	"github.com/barnabas-log/barnabas/internal/dafka/bridge"
)

// startBridge joins the Dafka mesh if dafka.enable is set.
func (b *Broker) startBridge() error {
	if !b.config.Dafka.Enable {
		return nil
	}
	mesh, err := b.meshConfig()
	if err != nil {
		return fmt.Errorf("dafka.config: %w", err)
	}
	id := b.dirs.Metadata.Meta().Directory
	x, err := bridge.Start(bridge.Options{
		Config: mesh, Self: b.NodeID(), Address: strings.ToUpper(hex.EncodeToString(id[:])), Partition: b.replicas.Load().PartitionOf,
		Propose: b.quorum.Propose, Rules: b.rules(), MaxPartitions: b.config.Dafka.MaxPartitions, Now: b.opts.Now, Clock: b.time.Times, Log: b.log("bridge"),
	}, b.quorum.Image())
	if err != nil {
		return fmt.Errorf("dafka: %w", err)
	}
	b.bridge = x
	b.dafkaPort.Store(dafkaPort(x.Endpoints(), mesh.Secret != ""))
	b.publishing.Lock()
	b.subscribers = append(b.subscribers, x.Publish)
	b.publishing.Unlock()
	x.Publish(nil, b.quorum.Image()) // The image may have changed since Start.
	return nil
}

// meshConfig loads the dafka.config file, or returns Dafka's defaults.
func (b *Broker) meshConfig() (*dafka.Config, error) {
	if b.config.Dafka.File == "" {
		return dafka.DefaultConfig(), nil
	}
	c, err := dafka.LoadConfig(b.config.Dafka.File)
	if err != nil {
		return nil, err
	}
	if unknown := c.Unknown(); len(unknown) > 0 {
		b.log("bridge").Warn("unknown keys in dafka.config", "file", b.config.Dafka.File, "keys", strings.Join(unknown, " "))
	}
	return c, nil
}

func (b *Broker) stopBridge(ctx context.Context) {
	if b.bridge != nil {
		b.bridge.Close(ctx)
	}
}
