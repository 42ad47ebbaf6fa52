package registry

import (
	"slices"

	"github.com/barnabas-log/barnabas/internal/web/gateway"
	"github.com/barnabas-log/barnabas/record"
)

func (s *state) deleteVersion(subject string, number int32, permanent bool) (change, error) {
	v, err := s.find(subject, number, permanent || number != latestVersion)
	switch {
	case err != nil:
		return change{}, err
	case v.Deleted && !permanent:
		return change{}, gateway.Errorf(codeVersionDeleted, "version %d of the subject %s is soft-deleted: set permanent=true to remove it", v.Version, subject)
	case !v.Deleted && permanent:
		return change{}, gateway.Errorf(codeVersionNotDeleted, "version %d of the subject %s must be soft-deleted first", v.Version, subject)
	}
	if err := s.checkDeletable([]*version{v}, permanent); err != nil {
		return change{}, err
	}
	if permanent {
		return change{s.purge([]*version{v}), v.Version}, nil
	}
	records := []record.Record{put(newKey(schemaKey, subject, v.Version), v.asDeleted())}
	if len(s.versionsOf(subject, false)) == 1 {
		records = append(records, s.removeSettings(subject)...)
	}
	return change{records, v.Version}, nil
}

func (s *state) deleteSubject(subject string, permanent bool) (change, error) {
	all, live := s.versionsOf(subject, true), s.versionsOf(subject, false)
	switch {
	case len(all) == 0:
		return change{}, errNoSubject(subject)
	case len(live) == 0 && !permanent:
		return change{}, gateway.Errorf(codeSubjectDeleted, "the subject %s is soft-deleted: set permanent=true to remove it", subject)
	case len(live) > 0 && permanent:
		return change{}, gateway.Errorf(codeSubjectNotDeleted, "the subject %s must be soft-deleted first", subject)
	case permanent:
		return change{s.purge(all), numbersOf(all)}, s.checkDeletable(all, true)
	}
	hide := put(newKey(deleteSubjectKey, subject, 0), deleteSubjectValue{subject, all[len(all)-1].Version})
	return change{append(s.removeSettings(subject), hide), numbersOf(live)}, s.checkDeletable(live, false)
}

// checkDeletable rejects the deletion of referenced versions. A soft-deleted schema can still be fetched by ID, so
// the versions that it references may be soft-deleted but not permanently deleted.
func (s *state) checkDeletable(versions []*version, permanent bool) error {
	for _, v := range versions {
		for _, referrer := range s.referrers(v) {
			if (permanent || !referrer.Deleted) && !slices.Contains(versions, referrer) {
				return gateway.Errorf(codeReferenced, "version %d of the subject %s is referenced by the schema with the ID %d", v.Version, v.Subject, referrer.ID)
			}
		}
	}
	return s.checkWritable(versions[0].Subject)
}

// purge returns the records that permanently delete versions of one subject. Compaction later erases the IDs of
// those versions, so purge also returns records with the highest ID and with each retired ID, for the same batch.
func (s *state) purge(versions []*version) []record.Record {
	context := contextOf(versions[0].Subject)
	k := newKey(noopKey, context, 0)
	if context == "" { // Confluent's registry writes tombstones for the key without a subject.
		k.Subject = new(":.:")
	}
	records := []record.Record{put(k, highestIDValue{s.highestID(context)})}
	for _, v := range versions {
		retired := retiredID{v.ID, fingerprint(&v.content, s.digestsOf(v).normalized)}
		records = append(records, put(newKey(noopKey, retiredIDSubject(context, v.ID), 0), retired))
		records = append(records, s.remove(newKey(schemaKey, v.Subject, v.Version))...)
	}
	return records
}

func (s *state) removeSettings(subject string) (records []record.Record) {
	if _, ok := s.configs.Get(subject); ok {
		records = s.remove(newKey(configKey, subject, 0))
	}
	if _, ok := s.modes.Get(subject); ok {
		records = append(records, s.remove(newKey(modeKey, subject, 0))...)
	}
	return records
}

func numbersOf(versions []*version) []int32 {
	numbers := make([]int32, len(versions))
	for i, v := range versions {
		numbers[i] = v.Version
	}
	return numbers
}
