package group

import (
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// news applies new cluster metadata and settings.
func (m *Machine) news(in News) {
	if in.Settings != nil {
		m.settings = usable(*in.Settings)
	}
	if in.Image == nil || in.Image == m.image {
		return
	}
	old := m.image
	m.image = in.Image
	var made bool
	var changed []string
	var gone []*metadata.Topic
	look := func(was, is *metadata.Topic) {
		switch {
		case was == is:
			return
		case was == nil:
			made = true
		case is == nil || is.ID != was.ID:
			gone = append(gone, was)
		}
		if is != nil {
			made = made || was != nil && is.ID != was.ID
			changed = append(changed, is.Name)
			return
		}
		changed = append(changed, was.Name)
	}
	if d := in.Delta; d != nil && d.From == old {
		m.compareSome(old, d.Topics, look)
	} else {
		compareAll(old, in.Image, look)
	}
	m.consumer.refresh(changed, made)
	if len(gone) > 0 {
		m.offsets.topicsGone(gone)
	}
}

// compareSome looks at the topics that a delta names.
func (m *Machine) compareSome(old *metadata.Image, ids []model.TopicID, look func(was, is *metadata.Topic)) {
	seen := map[model.TopicID]bool{}
	for _, id := range ids {
		if !seen[id] {
			seen[id] = true
			look(old.TopicByID(id), m.image.TopicByID(id))
		}
	}
}

// compareAll looks at all topics of two images.
func compareAll(old, image *metadata.Image, look func(was, is *metadata.Topic)) {
	old.Topics("", func(was *metadata.Topic) bool {
		look(was, image.Topic(was.Name))
		return true
	})
	image.Topics("", func(is *metadata.Topic) bool {
		if old.Topic(is.Name) == nil {
			look(nil, is)
		}
		return true
	})
}
