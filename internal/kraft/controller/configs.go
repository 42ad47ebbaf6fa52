package controller

import (
	"strconv"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// allBrokers is the resource for cluster-wide broker defaults.
var allBrokers = metadata.Resource{Type: metadata.ResourceBroker}

// Dynamic returns a broker's per-broker and cluster-wide dynamic settings. The maps must not be modified.
func Dynamic(image *metadata.Image, self model.NodeID) (own, all map[string]string) {
	name := strconv.Itoa(int(self))
	return image.Config(metadata.Resource{Type: metadata.ResourceBroker, Name: name}), image.Config(allBrokers)
}

// Effective returns a broker's static configuration overlaid with its dynamic settings. Unparsable dynamic values
// are ignored. If the result is inconsistent, it returns the static configuration.
func Effective(static *config.Broker, own, all map[string]string) *config.Broker {
	b, err := static.WithDynamic(own, all)
	if err != nil {
		return static
	}
	return b
}

// effective returns Config overlaid with the image's dynamic settings.
func (r Rules) effective(image *metadata.Image) *config.Broker {
	if r.Effective != nil {
		return r.Effective(image)
	}
	own, all := Dynamic(image, model.NodeID(r.Config.NodeID))
	return Effective(r.Config, own, all)
}
