package config

import (
	"errors"
	"slices"
	"strings"
)

// ListenerLimits bound the connections of one listener (KIP-612). An unset limit has the maximum value.
type ListenerLimits struct {
	MaxConnections    int
	MaxConnectionRate int // new connections per second
}

// listenerPrefix starts the name of a per-listener setting, such as listener.name.internal.max.connections.
const listenerPrefix = "listener.name."

// listenerKeys returns the broker settings that Barnabas supports per listener.
func listenerKeys() []string {
	return append(slices.Concat(tlsKeys(), saslKeys(), grantKeys()), "max.connections", "max.connection.creation.rate")
}

// splitListenerKey splits a per-listener setting into the listener name and the base setting.
func splitListenerKey(name string) (listener string, key Key, ok bool) {
	rest, ok := strings.CutPrefix(name, listenerPrefix)
	if !ok {
		return "", Key{}, false
	}
	for _, k := range listenerKeys() {
		if listener, ok := strings.CutSuffix(rest, "."+k); ok && listener != "" {
			key, _ := LookupBrokerKey(k)
			return listener, key, true
		}
	}
	return "", Key{}, false
}

// isListenerKey reports whether name is a supported per-listener setting.
func isListenerKey(name string) bool {
	_, _, ok := splitListenerKey(name)
	return ok
}

// validateListenerKeys validates the values of per-listener settings.
func validateListenerKeys(texts map[string]string) error {
	var errs []error
	for _, name := range sortedKeys(texts) {
		if _, key, ok := splitListenerKey(name); ok {
			key.Name = name
			errs = append(errs, key.Validate(texts[name]))
		}
	}
	return errors.Join(errs...)
}

// fillListenerLimits collects the connection limits of each listener. Listener names are lower case in setting
// names.
func (b *Broker) fillListenerLimits() {
	b.ListenerLimits = map[string]ListenerLimits{}
	for _, l := range b.AllListeners() {
		most, _ := LookupBrokerKey("max.connections")
		rate, _ := LookupBrokerKey("max.connection.creation.rate")
		b.ListenerLimits[l.Name] = ListenerLimits{b.listenerInt(l.Name, &most), b.listenerInt(l.Name, &rate)}
	}
}

// closed reports whether no listener accepts connections. Kafka allows this, because its controllers have their own
// listeners.
func (b *Broker) closed() bool {
	for _, l := range b.Listeners {
		if b.MaxConnections > 0 && b.ListenerLimits[l.Name].MaxConnections > 0 {
			return false
		}
	}
	return true
}

// unlimited is the default of the connection limits.
const unlimited = 1<<31 - 1

func (b *Broker) listenerInt(listener string, key *Key) int {
	if v, ok := b.ofListener(listener, key); ok {
		return int(v.int)
	}
	return unlimited
}

// spelled looks up a name case-insensitively. It prefers an exact match, and then the first in sort order.
func spelled(m map[string]string, name string) (text string, ok bool) {
	if text, ok = m[name]; ok {
		return text, true
	}
	first := ""
	for k := range m {
		if len(k) == len(name) && strings.EqualFold(k, name) && (first == "" || k < first) {
			first, text, ok = k, m[k], true
		}
	}
	return text, ok
}

// ofListener returns a listener's override of a setting. Kafka silently ignores a listener name that is not lower
// case; Barnabas accepts any case, and [Broker.Unenforced] reports where that changes access.
func (b *Broker) ofListener(listener string, key *Key) (value, bool) {
	name := listenerPrefix + strings.ToLower(listener) + "." + key.Name
	for _, m := range []map[string]string{b.dynamic, b.clusterDefaults, b.static} {
		if text, ok := spelled(m, name); ok {
			if v, err := key.parse(text); err == nil {
				return v, true
			}
		}
	}
	return value{}, false
}
