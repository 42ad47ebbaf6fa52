package transfer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/consume"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/internal/ops/records/browse"
	"github.com/barnabas-log/barnabas/internal/ops/records/recordfile"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/record"
	"github.com/barnabas-log/barnabas/wire"
)

// Copy copies a range of a topic. If the same copy has run before, it continues where that stopped.
type Copy struct {
	Options
	Source, Target Endpoint
	// Ranges are the offsets to copy. Selection is how the user has described them and the filters: it tells a repetition from
	// another copy, even though a range such as "the last hour" moves.
	Ranges    []browse.Range
	Selection string
	// Match selects records, and may be nil. Limit is the most records to copy, or 0.
	Match func(*cluster.Record) (bool, error)
	Limit int64
	// Registries is nil if schema IDs are to be kept.
	Registries *Registries
	// KeepPartitions keeps each record's partition even if the target has more. NewTimestamps gives records the current time.
	KeepPartitions, NewTimestamps bool
	// Partitioner places all keys, unless it is the zero value.
	Partitioner Partitioner
	// DryRun only counts. Again ignores earlier runs.
	DryRun, Again bool
	// LacksPartitions marks a dry run whose caller could not find all ranges. It has failed anyway, so it does not wait for a controller.
	LacksPartitions bool
}

// CopyResult says what a run has copied, or would copy. Earlier counts the records of earlier runs.
type CopyResult struct {
	Amount
	Earlier int64 `json:"earlierRecords"`
	// Advice says how to continue after an error.
	Advice string `json:"-"`
}

// copyEntry is the name of a copy's only entry in the progress topic.
const copyEntry = "state"

// copyState is stored as JSON.
type copyState struct {
	Version int `json:"version"`
	// Left has a range's partition, next offset and end.
	Left    [][3]int64 `json:"left"`
	Records int64      `json:"records"`
}

// copyRun is one run of a copy.
type copyRun struct {
	*Copy
	left         []browse.Range
	records      int64 // It includes earlier runs.
	placer       placer
	translator   *translator
	limits       Limits
	destinations *destinations // Nil in a dry run.
	// sourcePartitions is the source's count.
	sourcePartitions int32
	// The retentions are 0 if they do not apply to the timestamps of the records.
	retention, sourceRetention Retention
	hasNotedExpired            bool
	began                      time.Time
}

// Run copies the records. The result is valid after an error too.
func (c *Copy) Run(ctx context.Context) (CopyResult, error) {
	r := &copyRun{Copy: c, left: slices.Clone(c.Ranges), began: time.Now()}
	name, err := r.prepare(ctx)
	if err != nil {
		return CopyResult{}, err
	}
	if c.DryRun {
		return r.count(ctx, name)
	}
	s := newSender(c.Target.Cluster, name, &c.Options)
	defer s.close(ctx)
	earlier, err := s.takeOver(ctx)
	if errors.Is(err, errNoProgress) {
		c.note("if this copy is interrupted or repeated, it starts over: %v", err)
	} else if err != nil {
		return CopyResult{}, err
	}
	if err := r.resume(ctx, earlier); err != nil {
		return CopyResult{}, err
	}
	if err := r.checkInAdvance(ctx); err != nil {
		return CopyResult{}, err
	}
	result := CopyResult{Earlier: r.records, Advice: "the same command" + phrase.If(c.Again, " without --again") + " resumes the copy"}
	if !s.storesProgress {
		result.Advice = "the progress was not stored, so the same command would copy them again: first delete them from the target"
	}
	r.destinations = newDestinations(c.Target.Cluster, &c.Options)
	err = s.run(ctx, topicSource{c.Source, c.Preview}, r.left, r)
	result.Amount = s.stored()
	return result, err
}

// count is the dry run.
func (r *copyRun) count(ctx context.Context, name string) (result CopyResult, err error) {
	earlier, err := glanceAtProgress(ctx, r.Target.Cluster, r.progressTopic(), name)
	if isDenied(err) || !MayWrite(ctx, r.Target.Cluster, r.progressTopic()) {
		earlier = nil
		r.note("if this copy is interrupted or repeated, it starts over: %v without CREATE, READ and WRITE on the topic %s", errNoProgress, r.progressTopic())
	}
	if err == nil || isDenied(err) {
		err = r.resume(ctx, earlier)
	}
	if err == nil {
		err = r.checkInAdvance(ctx)
	}
	if err != nil {
		return result, err
	}
	result.Earlier = r.records
	total := browse.TotalLen(r.left)
	source := r.Source.committed(func() error {
		r.report(Progress{result.Amount, browse.TotalLen(r.left), total})
		return nil
	})
	err = source.Scan(ctx, r.left, browse.FailIfDeleted, func(x *cluster.Record) error {
		isWanted, err := r.convert(ctx, x)
		if isWanted {
			result.add(x)
		}
		return err
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return result, err
}

// prepare creates a missing target, decides where records go, and returns the name of the job.
func (r *copyRun) prepare(running context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(running, r.timeout())
	defer cancel()
	source, sourceCluster, err := describeTopic(ctx, admin.New(r.Source.Cluster), r.Source.Topic)
	if err != nil {
		return "", err
	}
	a := admin.New(r.Target.Cluster)
	target, targetCluster, err := describeTopic(ctx, a, r.Target.Topic)
	ofSource, settings := topicSettings(ctx, admin.New(r.Source.Cluster), source.Name), map[string]string{}
	isNew := errors.Is(err, wire.UnknownTopicOrPartition)
	if isNew {
		if settings = carriedSettings(ofSource); len(ofSource) == 0 {
			r.note("the settings of %s cannot be read, so %s gets the default retention and cleanup policy", source.Name, r.Target.Topic)
		}
		target, err = r.createTarget(ctx, source, settings)
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("the target: %w", err)
	case sourceCluster == targetCluster && source.Name == target.Name && source.ID == target.ID:
		return "", fmt.Errorf("the source and the target are the same topic, %s", source.Name)
	}
	maps.Copy(settings, settingValues(ctx, a, target.Name))
	r.limits = LimitsOf(settings)
	r.compareSettings(valuesOf(ofSource), settings)
	if !r.NewTimestamps {
		r.retention, r.sourceRetention = RetentionOf(settings), keptFor(valuesOf(ofSource))
	}
	if r.Registries != nil {
		r.translator = newTranslator(r.Copy)
	}
	name := jobName("copy", sourceCluster, source.Name, source.ID, target.Name, target.ID, r.Selection, r.Limit)
	return name, r.preparePlacer(running, source, target, isNew)
}

// compareSettings says what the target will not keep, although the source does.
func (r *copyRun) compareSettings(source, target map[string]string) {
	if target["message.timestamp.type"] == "LogAppendTime" && !r.NewTimestamps {
		r.note("%s has message.timestamp.type=LogAppendTime, so the records lose their timestamps", r.Target.Topic)
	}
	if len(source) == 0 {
		return
	}
	if from, to := keptFor(source), keptFor(target); to > 0 && (from == 0 || to < from) {
		r.note("%s keeps records for %s, which is shorter than %s does", r.Target.Topic, phrase.Duration(time.Duration(to)), r.Source.Topic)
	}
	if r.limits.isCompacted && !LimitsOf(source).isCompacted {
		r.note("%s is compacted, so it will keep only the last record of each key", r.Target.Topic)
	}
}

func (r *copyRun) createTarget(ctx context.Context, source cluster.Topic, settings map[string]string) (cluster.Topic, error) {
	want := admin.NewTopic{Name: r.Target.Topic, Partitions: int32(len(source.Partitions)), Config: settings}
	details := phrase.Count(len(source.Partitions), "partition")
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		details += ", " + name + "=" + settings[name]
	}
	if r.DryRun {
		r.note("would create topic %s: %s", want.Name, details)
		planned := cluster.Topic{Name: want.Name, Partitions: source.Partitions}
		if r.LacksPartitions {
			return planned, nil
		}
		return planned, admin.New(r.Target.Cluster).CheckTopics(ctx, want)
	}
	t, err := createTopic(ctx, admin.New(r.Target.Cluster), want)
	if err == nil {
		r.note("created topic %s: %s", want.Name, details)
	}
	return t, err
}

func (r *copyRun) preparePlacer(ctx context.Context, source, target cluster.Topic, isNew bool) error {
	tracker := newKeyTracker(r.limits)
	r.sourcePartitions = int32(len(source.Partitions))
	r.placer = placer{
		topic: target.Name, partitions: int32(len(target.Partitions)), keepsAll: r.KeepPartitions, chosen: r.Partitioner,
		note: func(text string) { r.note("%s", text) }, remedies: FlagRemedies(),
		source:  sync.OnceValue(func() keySample { return r.Source.sampleKeys(ctx) }),
		target:  sync.OnceValue(func() keySample { return r.Target.sampleKeys(ctx) }),
		tracker: func() *keyTracker { return tracker },
	}
	if isNew {
		r.placer.target = func() keySample { return nil }
	}
	for _, x := range r.left {
		if r.KeepPartitions && x.Partition >= r.placer.partitions {
			return fmt.Errorf("topic %s has no partition %d: add partitions, or do not keep them", target.Name, x.Partition)
		}
	}
	return nil
}

// checkInAdvance finds the usual reasons for a refusal before the first record is written. A filter may leave out the records to which
// they apply.
func (r *copyRun) checkInAdvance(ctx context.Context) error {
	r.placer.isResumed = r.records > 0
	if r.Match != nil || browse.TotalLen(r.left) == 0 {
		return nil
	}
	if r.retention > 0 && (r.sourceRetention == 0 || r.retention < r.sourceRetention) {
		const firstOffsets = 8 // Some of them may be transaction markers.
		oldest := slices.Clone(r.left)
		for i, x := range oldest {
			oldest[i].End = min(x.End, x.Start+firstOffsets)
		}
		for _, x := range r.Source.peek(ctx, oldest, consume.ReadCommitted) {
			if err := r.checkTimestamp(&x); err != nil {
				return err
			}
		}
	}
	return r.placer.checkInAdvance(r.sourcePartitions)
}

// checkTimestamp rejects a record that the target would delete at once, unless the source is about to delete it too.
func (r *copyRun) checkTimestamp(x *cluster.Record) error {
	switch {
	case !r.retention.HasExpired(x.Timestamp, r.began):
	case !r.sourceRetention.HasExpired(x.Timestamp, r.began):
		return fmt.Errorf("%s: %w", positionOf(x), r.retention.refusal(r.Target.Topic, x.Timestamp, FlagRemedies()))
	case !r.hasNotedExpired:
		r.hasNotedExpired = true
		r.note("some records are older than the retention of both topics, so the brokers will soon delete them")
	}
	return nil
}

// resume continues an interrupted run up to the ends that it saw. After a complete run, only later records are left.
func (r *copyRun) resume(ctx context.Context, earlier progress) error {
	if earlier[copyEntry] == nil || r.Again {
		return nil
	}
	var state copyState
	if err := json.Unmarshal(earlier[copyEntry], &state); err != nil || state.Version != 1 {
		return fmt.Errorf("the progress of this copy in %s is damaged or from a later release: use --again to start over", r.progressTopic())
	}
	stored := make([]browse.Range, len(state.Left))
	for i, x := range state.Left {
		stored[i] = browse.Range{Partition: int32(x[0]), Start: model.Offset(x[1]), End: model.Offset(x[2])}
	}
	r.records = state.Records
	if browse.TotalLen(stored) > 0 && !r.hasReachedLimit() {
		r.note("resuming after %s", phrase.Count(int(r.records), "record"))
		r.left = stored
		return r.skipDeleted(ctx, r.left)
	}
	if r.records == 0 { // Nothing can be duplicated, and the filter may match now that it has a schema.
		return nil
	}
	r.note("this copy has run before, and its %s are not copied again unless you add --again", phrase.Count(int(r.records), "record"))
	for at, old := range stored {
		if i := slices.IndexFunc(r.left, func(x browse.Range) bool { return x.Partition == old.Partition }); i >= 0 {
			stored[at].End, r.left[i].Start = r.left[i].Start, max(r.left[i].Start, old.Start)
		}
	}
	return r.skipDeleted(ctx, stored) // These are now the offsets between the two runs.
}

// skipDeleted moves past the records that the source has lost since the last run.
func (r *copyRun) skipDeleted(ctx context.Context, ranges []browse.Range) error {
	ctx, cancel := context.WithTimeout(ctx, r.timeout())
	defer cancel()
	partitions := make([]model.Partition, len(ranges))
	for i, x := range ranges {
		partitions[i] = model.Partition{Topic: r.Source.Topic, Index: x.Partition}
	}
	starts, err := lookup.OffsetsAt(ctx, admin.New(r.Source.Cluster), partitions, lookup.Earliest, consume.ReadUncommitted)
	for i, p := range partitions {
		if x := &ranges[i]; min(starts[p], x.End) > x.Start {
			r.note("%s: offsets %d to %d were deleted before they were copied", p, x.Start, min(starts[p], x.End)-1)
			x.Start = min(starts[p], x.End)
		}
	}
	return err
}

func (r *copyRun) hasReachedLimit() bool { return r.Limit > 0 && r.records >= r.Limit }

func (r *copyRun) convert(ctx context.Context, x *cluster.Record) (bool, error) {
	if r.hasReachedLimit() {
		return false, errEnough
	}
	if r.Match != nil {
		if matches, err := r.Match(x); err != nil || !matches {
			return false, err
		}
	}
	k := recordfile.Placing{Key: x.Key, SavedKey: x.Key, IsSaved: true, Partition: x.Partition, Partitions: r.sourcePartitions}
	if r.translator != nil && !r.translator.keeps(x) {
		if err := r.translator.translate(ctx, x, &k); err != nil {
			return false, fmt.Errorf("%s: %w", positionOf(x), err)
		}
	}
	switch err := r.limits.Check(x, r.Codec); {
	case errors.Is(err, errTooLarge):
		return false, fmt.Errorf("%s does not fit into %s: %w: raise that, or use --compression", positionOf(x), r.Target.Topic, err)
	case err != nil:
		return false, fmt.Errorf("%s does not fit into %s: %w", positionOf(x), r.Target.Topic, err)
	}
	if err := r.checkTimestamp(x); err != nil {
		return false, err
	}
	partition, err := r.placer.place(k)
	if err != nil {
		return false, fmt.Errorf("%s: %w", positionOf(x), err)
	}
	x.Partition = partition
	switch {
	case r.NewTimestamps:
		x.Timestamp = time.Time{}
	case x.Timestamp.IsZero():
		x.Timestamp = time.UnixMilli(record.NoTimestamp)
	}
	x.Topic = r.Target.Topic
	if r.destinations != nil {
		if err := r.destinations.await(ctx, x, r.placer.partitions); err != nil {
			return false, err
		}
	}
	r.records++
	return true, nil
}

func (r *copyRun) checkpoint() progress {
	state := copyState{Version: 1, Records: r.records}
	for _, x := range r.left {
		state.Left = append(state.Left, [3]int64{int64(x.Partition), int64(x.Start), int64(x.End)})
	}
	text, _ := json.Marshal(state) // It has only numbers.
	return progress{copyEntry: text}
}
