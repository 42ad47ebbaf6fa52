package topiccmd

import (
	"context"
	"io"
	"maps"
	"slices"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/cli/output"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/reading/incomplete"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
)

// describedAtOnce keeps a request within the time that its figures have. A silent node delays each batch of this many topics.
const describedAtOnce = 1000

// readingOfSeveral returns the read for a list of topics. words are the command's arguments, from which the names were expanded.
func readingOfSeveral(names, words []string) connect.Reading[[]*topicDescription] {
	return connect.Reading[[]*topicDescription]{
		Read: func(ctx context.Context, a *admin.Client) ([]*topicDescription, error) {
			return describeAll(ctx, a, names, words)
		},
		Show: printDescriptions, Remarks: remarksOnAll, Retries: connect.RetryFailover, AcceptsGaps: true,
	}
}

// describeAll returns descriptions that may have gaps. A topic that only a pattern has selected is left out with a warning, if the user
// may not read its settings or it has been deleted since.
func describeAll(ctx context.Context, a *admin.Client, names, words []string) ([]*topicDescription, error) {
	lookup.Prefetch(ctx, a, names)
	described := []*topicDescription{}
	var missing incomplete.List
	for batch := range slices.Chunk(names, describedAtOnce) {
		topics, settings, errs := readDefinitions(ctx, a, batch)
		for _, name := range batch {
			switch err := errs[name]; {
			case err == nil:
			case slices.Contains(words, name) || incomplete.IsOutage(err):
				return nil, err
			default:
				missing.Warn("topic "+name, err)
			}
		}
		if len(topics) == 0 {
			continue
		}
		all, err := describeBatch(ctx, a, topics, settings)
		missing.Add("", err)
		described = append(described, all...)
	}
	return described, missing.Err()
}

// readDefinitions returns the topics that have both metadata and settings, and the errors of the others.
func readDefinitions(ctx context.Context, a *admin.Client, names []string) (topics []cluster.Topic, _ map[string][]dynconfig.Setting, _ map[string]error) {
	errs := map[string]error{}
	var found []string
	for _, name := range names {
		t, err := a.Cluster().Topic(ctx, name)
		errs[name] = err
		if incomplete.IsOutage(err) {
			return nil, nil, errs
		}
		if err == nil {
			topics, found = append(topics, t), append(found, name)
		}
	}
	settings, settingsErrs := dynconfig.DescribeTopics(ctx, a, found, dynconfig.DescribeOptions{})
	maps.Copy(errs, settingsErrs)
	return slices.DeleteFunc(topics, func(t cluster.Topic) bool { return errs[t.Name] != nil }), settings, errs
}

func printDescriptions(out io.Writer, all []*topicDescription) error {
	return output.PrintSeparated(out, all, printDescription)
}

// remarksOnAll names the topic of each note, because the notes follow the last description.
func remarksOnAll(all []*topicDescription) (remarks []string) {
	for _, d := range all {
		for _, line := range d.Notes.Lines() {
			remarks = append(remarks, "topic "+d.Name+": "+line)
		}
	}
	return remarks
}
