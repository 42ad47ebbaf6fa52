package control

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/coordinator/group"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// groupReaders is how many groups are read at once, which hides the round trips to a distant source.
const groupReaders = 16

type commits = map[model.Partition]admin.GroupOffset

// readGroups fills in the offsets that the source's groups have for the snapshot's topics. With stable it waits for
// offsets that a transaction has not committed yet. After an error the snapshot has the groups that could be read.
func (v *supervisor) readGroups(ctx context.Context, def *metadata.Mirror, s *offsetSnapshot, stable bool) error {
	wanted, err := wholeName(def.Groups)
	if err != nil {
		return err
	}
	s.readAt = v.Now()
	listed, listErr := v.source.Admin.Groups(ctx)
	listed = slices.DeleteFunc(listed, func(g admin.ListedGroup) bool { return !wanted.MatchString(g.Group) })
	// If the time does not suffice for all groups, it must not be the same ones that are left out in each round.
	rand.Shuffle(len(listed), func(i, j int) { listed[i], listed[j] = listed[j], listed[i] })
	topics := map[string]*metadata.MirrorTopic{}
	for _, t := range s.topics {
		topics[t.Name] = t
	}
	found, err := readEach(listed, func(g admin.ListedGroup) (commits, error) {
		all, err := v.readGroup(ctx, g, false)
		if stable && len(offsetsIn(topics, all)) > 0 { // The transactions of other topics' applications must not be waited for.
			return v.readGroup(ctx, g, true)
		}
		return all, err
	})
	for i, g := range listed {
		m := group.MirroredOffsets{Group: g.Group, IsShare: isShareGroup(g), Since: max(0, def.FailbackAt.UnixMilli())}
		if m.Offsets = offsetsIn(topics, found[i]); len(m.Offsets) == 0 {
			continue
		}
		if s.groups = append(s.groups, m); g.State != "" && g.State != "Empty" {
			s.activeGroups = append(s.activeGroups, g.Group)
		}
	}
	return cmp.Or(listErr, err)
}

func isShareGroup(g admin.ListedGroup) bool { return strings.EqualFold(g.Type, "share") }

func offsetsIn(topics map[string]*metadata.MirrorTopic, all commits) (offsets []group.MirroredOffset) {
	for p, o := range all {
		if t := topics[p.Topic]; t != nil && int(p.Index) < len(t.Partitions) && o.Next >= 0 {
			p.Topic = t.Name // The source's string would keep its whole response in memory.
			offsets = append(offsets, group.MirroredOffset{Partition: p, TopicID: t.ID, Offset: o.Next, Metadata: o.Metadata})
		}
	}
	slices.SortFunc(offsets, func(a, b group.MirroredOffset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
	return offsets
}

// readEach returns the offsets of each group, or nil where that fails.
func readEach(groups []admin.ListedGroup, read func(admin.ListedGroup) (commits, error)) ([]commits, error) {
	found, errs := make([]commits, len(groups)), make([]error, len(groups))
	var reading sync.WaitGroup
	for first := range min(groupReaders, len(groups)) {
		reading.Go(func() {
			for i := first; i < len(groups); i += groupReaders {
				if found[i], errs[i] = read(groups[i]); errs[i] != nil {
					found[i] = nil
				}
			}
		})
	}
	reading.Wait()
	return found, cmp.Or(errs...)
}

func (v *supervisor) readGroup(ctx context.Context, g admin.ListedGroup, stable bool) (commits, error) {
	if !isShareGroup(g) {
		found, err := v.source.Admin.Commits(ctx, g.Group, stable)
		if stable && errors.As(err, new(*wire.EncodeError)) { // Before Kafka 2.5.
			return v.readGroup(ctx, g, false)
		}
		return found, err
	}
	starts, err := v.source.Admin.ShareOffsets(ctx, g.Group)
	found := commits{}
	for p, o := range starts {
		found[p] = admin.GroupOffset{Next: o.Start}
	}
	return found, err
}
