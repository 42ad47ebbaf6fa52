package routes

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
)

// A declaration is stored as features of the node's registration, because Kafka's controllers keep those too.
const (
	featurePrefix     = "barnabas.route."
	stageFeature      = featurePrefix + "version"
	separatesFeature  = featurePrefix + "controllers"
	listenerPrefix    = featurePrefix + "listener."
	userPrefix        = featurePrefix + "user."
	certificatePrefix = featurePrefix + "certificate."
)

// Declaration is what a node tells the others about its connections. It is zero for Kafka and for releases before 0.8.0.
type Declaration struct {
	Stage Stage
	// SeparatesControllers means that the node sends quorum requests only to controller listeners.
	SeparatesControllers bool
	// Listener is the inter-broker listener on which the node connects to brokers, or "" if it does not.
	Listener string
	// User is the node's SASL user on Listener, or "".
	User string
	// Certificate is the principal of the node's certificate if Listener knows its clients by those, or "".
	Certificate string
}

// DeclarationOf returns the declaration in a registration, which may be nil.
func DeclarationOf(n *metadata.Broker) (d Declaration) {
	if n == nil {
		return d
	}
	for _, f := range n.Features {
		switch {
		case f.Name == stageFeature:
			d.Stage = Stage(f.Max)
		case f.Name == separatesFeature:
			d.SeparatesControllers = true
		case strings.HasPrefix(f.Name, listenerPrefix):
			d.Listener = f.Name[len(listenerPrefix):]
		case strings.HasPrefix(f.Name, userPrefix):
			d.User = f.Name[len(userPrefix):]
		case strings.HasPrefix(f.Name, certificatePrefix):
			d.Certificate = f.Name[len(certificatePrefix):]
		}
	}
	return d
}

// AddTo returns a copy of a registration's features in which d replaces any earlier declaration.
func (d Declaration) AddTo(features []metadata.Feature) []metadata.Feature {
	features = slices.DeleteFunc(slices.Clone(features), func(f metadata.Feature) bool { return strings.HasPrefix(f.Name, featurePrefix) })
	features = append(features, metadata.Feature{Name: stageFeature, Max: int16(d.Stage)})
	if d.SeparatesControllers {
		features = append(features, metadata.Feature{Name: separatesFeature, Max: 1})
	}
	if d.Listener != "" {
		features = append(features, metadata.Feature{Name: listenerPrefix + d.Listener, Max: 1})
	}
	if d.User != "" {
		features = append(features, metadata.Feature{Name: userPrefix + d.User, Max: 1})
	}
	if d.Certificate != "" {
		features = append(features, metadata.Feature{Name: certificatePrefix + d.Certificate, Max: 1})
	}
	return features
}
