package metadata

import (
	"maps"
)

// Difference computes the delta to an image that was loaded from a snapshot rather than built from records.
func Difference(from, to *Image) *Delta {
	d := &Delta{From: from, Removed: true, Quotas: true, IPQuotas: true, Brokers: true, ACLs: from.acls != to.acls}
	from.byID.Scan(func(t *Topic) bool {
		if to.TopicByID(t.ID) != t {
			d.addTopic(t.ID)
		}
		return true
	})
	to.byID.Scan(func(t *Topic) bool {
		if from.TopicByID(t.ID) == nil {
			d.addTopic(t.ID)
		}
		return true
	})
	changed := func(a, b *Image, both bool) {
		a.configs.Scan(func(c *configs) bool {
			if other := b.Config(c.resource); other == nil || both && !maps.Equal(other, c.values) {
				d.Configs = append(d.Configs, c.resource)
			}
			return true
		})
	}
	changed(from, to, true)
	changed(to, from, false)
	return d
}
