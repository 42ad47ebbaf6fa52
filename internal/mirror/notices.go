package mirror

import (
	"fmt"

	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// Notices returns the warnings about a mirror that do not stop it from running.
func (s *Status) Notices() (all []string) {
	if s.Unencrypted {
		all = append(all, fmt.Sprintf("the source's credentials are stored unencrypted: run 'barnabas mirror update %s'", s.Name))
	}
	for i := range s.MirrorTopics {
		all = append(all, s.MirrorTopics[i].Notices()...)
	}
	return all
}

// Notices returns warnings about the ways in which a topic's records differ from the source's.
func (t *TopicStatus) Notices() (all []string) {
	for _, p := range t.Partitions {
		if s := p.Skipped; s.Offsets > 0 {
			all = append(all, fmt.Sprintf("%s-%d skipped the offsets %d to %d%s, which the source had deleted", t.Name, p.Index, s.From, s.End-1,
				phrase.If(s.Offsets > int64(s.End-s.From), fmt.Sprintf(" and %d before those", s.Offsets-int64(s.End-s.From)))))
		}
	}
	if s := t.Summary(); s.Reconciling > 0 && !t.State.IsReadOnly() {
		all = append(all, fmt.Sprintf("%s was made writable before it was reconciled, so it may have keys that the source had deleted", t.Name))
	}
	return all
}
