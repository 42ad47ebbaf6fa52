package dafka

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/dafka/rfc46"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// positionsGroup stores positions as the offsets of a Kafka group, on a broker that is a store of the mesh. The
// broker maps producers to partitions. Positions of producers that it does not know yet are stored later.
type positionsGroup struct {
	group   string
	cluster *cluster.Map
	admin   *admin.Client
	saved   positions
	// producers lists each topic's producers, indexed by partition.
	producers map[string][]string
}

// producersKey is the topic's setting that lists its producers.
const producersKey = "dafka.producers"

func newPositionsGroup(group string, brokers []string) *positionsGroup {
	o := conn.Options{ClientID: "barnabas-dafka"}
	m := cluster.New(brokers, func(address string) cluster.Conn { return conn.New(address, o) })
	return &positionsGroup{group: group, cluster: m, admin: admin.New(m)}
}

func (g *positionsGroup) close() error { return g.cluster.Close() }

// refreshProducers fetches the topics and their producers.
func (g *positionsGroup) refreshProducers(ctx context.Context) error {
	topics, err := g.admin.Topics(ctx)
	if err != nil {
		return err
	}
	g.producers = map[string][]string{}
	var resources []admin.Resource
	for _, t := range topics {
		if !t.Internal {
			resources = append(resources, admin.Resource{Kind: admin.TopicResource, Name: t.Name})
		}
	}
	if len(resources) == 0 {
		return nil
	}
	found, err := g.admin.Settings(ctx, resources, producersKey)
	if err != nil && !errors.Is(err, wire.UnknownTopicOrPartition) { // A topic may have been deleted in the meantime.
		return err
	}
	for r, settings := range found {
		if len(settings) == 1 && settings[0].Value != nil && *settings[0].Value != "" {
			g.producers[r.Name] = strings.Split(*settings[0].Value, ",")
		}
	}
	return nil
}

func (g *positionsGroup) load(ctx context.Context) (positions, error) {
	next, err := g.admin.Committed(ctx, g.group, false)
	if err == nil {
		err = g.refreshProducers(ctx)
	}
	if err != nil {
		return nil, err
	}
	g.saved = positions{}
	for p, at := range next {
		if producers := g.producers[p.Topic]; p.Index >= 0 && int(p.Index) < len(producers) {
			g.saved[rfc46.Partition{Subject: p.Topic, Address: producers[p.Index]}] = uint64(at)
		}
	}
	return maps.Clone(g.saved), nil
}

// partition returns the Kafka partition of a producer, if the broker has one.
func (g *positionsGroup) partition(of rfc46.Partition) (p model.Partition, ok bool) {
	i := slices.Index(g.producers[of.Subject], of.Address)
	return model.Partition{Topic: of.Subject, Index: int32(i)}, i >= 0
}

func (g *positionsGroup) save(ctx context.Context, done positions) error {
	changed := maps.Clone(done)
	maps.DeleteFunc(changed, func(of rfc46.Partition, next uint64) bool {
		saved, ok := g.saved[of]
		return ok && saved == next
	})
	for of := range changed {
		if _, ok := g.partition(of); !ok {
			if err := g.refreshProducers(ctx); err != nil {
				return err
			}
			break
		}
	}
	next := map[model.Partition]model.Offset{}
	for of, at := range changed {
		if p, ok := g.partition(of); ok {
			next[p] = model.Offset(at)
		} else {
			delete(changed, of)
		}
	}
	if len(next) == 0 {
		return nil
	}
	if err := g.admin.Commit(ctx, g.group, next); err != nil {
		return err
	}
	maps.Copy(g.saved, changed)
	return nil
}
