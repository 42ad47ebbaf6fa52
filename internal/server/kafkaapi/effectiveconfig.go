package kafkaapi

import (
	"maps"
	"sync/atomic"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
)

// Configs computes a broker's effective configuration and caches it, because computing it takes longer than most
// requests.
type Configs struct {
	static *config.Broker
	self   model.NodeID
	last   atomic.Pointer[cachedConfig]
}

// cachedConfig is an effective configuration and the inputs that it was computed from.
type cachedConfig struct {
	broker   *config.Broker
	own, all map[string]string
}

// NewConfigs returns the Configs for a broker's static configuration.
func NewConfigs(static *config.Broker, self model.NodeID) *Configs {
	return &Configs{static: static, self: self}
}

// In returns the effective configuration for an image.
func (c *Configs) In(image *metadata.Image) *config.Broker {
	own, all := controller.Dynamic(image, c.self)
	if e := c.last.Load(); e != nil && maps.Equal(e.own, own) && maps.Equal(e.all, all) {
		return e.broker
	}
	b := controller.Effective(c.static, own, all)
	c.last.Store(&cachedConfig{b, own, all})
	return b
}
