// Package schemaids checks whether a registry reads the records of topics with the schemas that they were written with. It is for
// records that have come from another cluster with their schema IDs.
//
// It objects only if the registry is meant for a topic, as a subject shows. The records of other topics may use another registry, or
// be numbers that look like an ID.
package schemaids

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordview"
	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
	"github.com/barnabas-log/barnabas/internal/schema/serde"
)

const (
	// A sample has the oldest and the newest sampledRecords of sampledPartitions. Those show the first and the last versions in use.
	sampledPartitions, sampledRecords = 3, 100
	// maxIDs limits the lookups for the keys or the values of a topic, because numbers look like ever other IDs.
	maxIDs = 16
	// readers is how many topics are sampled at once.
	readers = 8
)

// Check compares topics with a registry.
type Check struct {
	Cluster *cluster.Map
	// Here is the registry that will decode the records. Source is the one that they were written with, or nil if that is unknown.
	Here, Source *serde.Registry
	// Timeout limits the work for one topic.
	Timeout time.Duration
}

// Result is the verdict on one topic.
type Result struct {
	Topic string
	// Misread says how an ID would be read as another schema, or is "".
	Misread string
	// Warnings name the IDs that the registry lacks, or say why the topic was not checked.
	Warnings []string
}

// Run returns a result for each topic.
func (c Check) Run(ctx context.Context, topics []string) ([]Result, error) {
	subjects, err := c.Here.AllSubjects(ctx)
	if err != nil || len(subjects) == 0 {
		return nil, err
	}
	results := make([]Result, len(topics))
	parallel.For(readers, len(topics), func(i int) {
		ctx, cancel := context.WithTimeout(ctx, c.Timeout)
		defer cancel()
		t := topicCheck{Check: c, Result: &results[i], subjects: subjects}
		t.Topic = topics[i]
		if err := t.run(ctx); err != nil {
			t.Warnings = append(t.Warnings, fmt.Sprintf("the schema IDs of topic %s were not checked: %v", t.Topic, err))
		}
	})
	return results, nil
}

type topicCheck struct {
	Check
	*Result
	// subjects are those of Here, in order.
	subjects []string
}

func (t topicCheck) hasSubject(name string) bool {
	_, isFound := slices.BinarySearch(t.subjects, name)
	return isFound
}

func (t topicCheck) run(ctx context.Context) error {
	if t.Source == nil && !t.hasSubject(t.Topic+"-key") && !t.hasSubject(t.Topic+"-value") {
		return nil
	}
	sample, err := t.sample(ctx)
	for _, p := range sample {
		if t.Misread == "" {
			err = errors.Join(err, t.judge(ctx, p))
		}
	}
	if t.Source == nil && t.Misread == "" && len(sample) > 0 && t.hasSeveralVersions(ctx) {
		t.Warnings = append(t.Warnings, fmt.Sprintf("only the source's registry can tell whether the schema IDs of topic %s name "+
			"the same versions here: add --registry URL", t.Topic))
	}
	return err
}

func (t topicCheck) hasSeveralVersions(ctx context.Context) bool {
	return slices.ContainsFunc([]string{t.Topic + "-key", t.Topic + "-value"}, func(subject string) bool {
		versions, _ := t.Here.Versions(ctx, subject) // Most topics lack one of the subjects.
		return len(versions) > 1
	})
}

// sample returns the first key and the first value with each ID. A GUID means the same in every registry.
func (t topicCheck) sample(ctx context.Context) (sample []serde.Payload, _ error) {
	topic, err := t.Cluster.Topic(ctx, t.Topic)
	if err != nil {
		return nil, err
	}
	stored, err := browse.StoredRanges(ctx, admin.New(t.Cluster), "the records", lookup.Partitions(t.Topic, lookup.Indexes(topic)))
	if err != nil {
		return nil, err
	}
	var oldest, newest []browse.Range
	for _, r := range stored[:min(len(stored), sampledPartitions)] {
		middle := max(r.Start, r.End-sampledRecords)
		newest = append(newest, browse.Range{Partition: r.Partition, Start: middle, End: r.End})
		if middle > r.Start {
			oldest = append(oldest, browse.Range{Partition: r.Partition, Start: r.Start, End: min(middle, r.Start+sampledRecords)})
		}
	}

	seen := [2]map[serde.SchemaID]bool{{}, {}}
	visit := func(r *cluster.Record) error {
		for _, side := range []recordview.Side{recordview.Key, recordview.Value} {
			if id, _, hasID := recordview.PayloadOf(r, side).Split(); hasID && id.Number != 0 && !seen[side][id] && len(seen[side]) < maxIDs {
				own := browse.Clone(*r)
				seen[side][id], sample = true, append(sample, recordview.PayloadOf(&own, side))
			}
		}
		return nil
	}
	source := browse.Source{Cluster: t.Cluster, Topic: t.Topic, Isolation: consume.ReadUncommitted}
	for _, ranges := range [][]browse.Range{newest, oldest} {
		if len(ranges) > 0 && err == nil {
			err = source.Scan(ctx, ranges, browse.SkipDeleted, visit)
		}
	}
	return sample, err
}

// meaning is what an ID stands for in one registry. codec is nil if that lacks the ID.
type meaning struct {
	codec    *serde.Codec
	subjects []string
}

func meaningOf(ctx context.Context, registry *serde.Registry, id serde.SchemaID, subject string) (m meaning, err error) {
	m.codec, err = registry.Codec(ctx, id, subject)
	if errors.Is(err, registryclient.ErrUnknown) {
		return meaning{}, nil
	}
	if err == nil {
		m.subjects, err = registry.SubjectsOf(ctx, id, "", registryclient.WithDeleted)
	}
	return m, err
}

func (t topicCheck) judge(ctx context.Context, p serde.Payload) error {
	id, data, _ := p.Split()
	if t.Source == nil && !t.hasSubject(p.Subject()) {
		return nil
	}
	here, err := meaningOf(ctx, t.Here, id, p.Subject())
	if err != nil {
		return err
	}
	var evidence string
	if t.Source != nil {
		evidence, err = t.askSource(ctx, p, here)
	} else if !slices.Contains(here.subjects, p.Subject()) || !here.codec.Fits(data) {
		evidence, err = t.findFittingVersion(ctx, p)
	}
	switch side := recordview.SideOf(p); {
	case evidence == "":
	case here.codec == nil:
		t.Warnings = append(t.Warnings, fmt.Sprintf("%ss of topic %s have the schema ID %v, which this cluster's registry lacks: run 'barnabas schema import'", side, t.Topic, id))
	default:
		t.Misread = fmt.Sprintf("its %ss with the schema ID %v %s, but here that ID is another schema, of %s: "+
			"run 'barnabas schema import', or add --registry none if its clients do not use this cluster's registry", side, id, evidence, phrase.List(here.subjects))
	}
	return err
}

// askSource returns "" unless the source has another schema for the bytes, under a subject that has moved here.
func (t topicCheck) askSource(ctx context.Context, p serde.Payload, here meaning) (string, error) {
	id, data, _ := p.Split()
	there, err := meaningOf(ctx, t.Source, id, p.Subject())
	if err != nil || there.codec == nil || here.codec != nil && here.codec.Fingerprint() == there.codec.Fingerprint() {
		return "", err
	}
	mayBeNumber := len(p.Data) == 8 || len(p.Data) == 16
	isOwn := slices.Contains(there.subjects, p.Subject())
	if !slices.ContainsFunc(there.subjects, t.hasSubject) || !isOwn && (mayBeNumber || !there.codec.Fits(data)) {
		return "", nil
	}
	return "have a schema of " + phrase.List(there.subjects) + " in the source's registry", nil
}

// findFittingVersion returns "" unless the bytes are a value of the topic's own subject.
func (t topicCheck) findFittingVersion(ctx context.Context, p serde.Payload) (string, error) {
	_, data, _ := p.Split()
	versions, err := t.Here.Versions(ctx, p.Subject())
	if registryclient.IsNotFound(err) {
		return "", nil
	}
	for _, version := range slices.Backward(versions) {
		c, err := t.Here.CodecOfVersion(ctx, p.Subject(), version)
		if err != nil {
			return "", err
		}
		if c.Fits(data) {
			return fmt.Sprintf("fit version %d of %s", version, p.Subject()), nil
		}
	}
	return "", err
}
