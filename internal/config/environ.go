package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// parseEnviron reads the BARNABAS_ variables. Empty ones are ignored, because compose and unit files often define
// variables without a value.
func parseEnviron(environ []string, s *Sources, warnings *[]string) layer {
	l := layer{"environment", make(map[string]string)}
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		suffix, ours := strings.CutPrefix(name, "BARNABAS_")
		if !ours || value == "" {
			continue
		}
		switch key := settingOfVariable(suffix); {
		case isServiceLink(name, value):
		case known(key) || pluginIn(key, value) != "":
			l.values[key] = value
		case suffix == "DATA_DIR":
			l.values["log.dirs"] = value
		case suffix == "HTTP":
			l.values["http.listen"] = value
		case suffix == "LISTEN":
			s.Listen = cmp.Or(s.Listen, value)
		case suffix == "ADVERTISE":
			s.Advertise = cmp.Or(s.Advertise, value)
		case name == kafkaVariablesSwitch:
		case slices.Contains([]string{"BROKERS", "CONFIG", "CLUSTER", "CLUSTERS", "PASSWORD"}, suffix): // The command line reads these.
		default:
			*warnings = append(*warnings, fmt.Sprintf("environment variable %s matches no setting and is ignored", name))
		}
	}
	return l
}

// isServiceLink reports whether Kubernetes injected a variable to describe a Service, as it does for a Service named
// kafka or barnabas: KAFKA_PORT=tcp://10.0.0.7:9092, KAFKA_SERVICE_HOST, KAFKA_PORT_9092_TCP_ADDR and so on.
func isServiceLink(name, value string) bool {
	return serviceLink.MatchString(name) || strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://")
}

var serviceLink = regexp.MustCompile(`_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)(_PROTO|_PORT|_ADDR)?)$`)

// settingOfVariable converts a variable's name, without its prefix, to a setting's name. As in Kafka's images, one
// underscore is a dot, two are an underscore and three are a dash. In the name of a listener or mechanism, a single
// underscore can also mean an underscore, because those names contain no dots.
func settingOfVariable(name string) string {
	key := strings.NewReplacer("___", "-", "__", "_", "_", ".").Replace(strings.ToLower(name))
	rest, ok := strings.CutPrefix(key, listenerPrefix)
	if !ok {
		return key
	}
	for i, c := range rest { // The first match is the longest setting name.
		if c != '.' {
			continue
		}
		listener, setting, mechanism := rest[:i], rest[i+1:], ""
		if _, ok := LookupBrokerKey(setting); !ok {
			continue
		}
		if m := mechanismSuffix.FindStringSubmatch(listener); m != nil && isPerMechanism(setting) {
			listener, mechanism = m[1], "."+strings.NewReplacer(".", "-", "_", "-").Replace(m[2])
		}
		return listenerPrefix + strings.ReplaceAll(listener, ".", "_") + mechanism + "." + setting
	}
	return key
}

var mechanismSuffix = regexp.MustCompile(`^(.+)\.(plain|scram[._-]sha[._-](?:256|512)|oauthbearer|gssapi)$`)

// isPerMechanism reports whether a listener can override a setting for one SASL mechanism.
func isPerMechanism(setting string) bool {
	return setting == "connections.max.reauth.ms" ||
		strings.HasPrefix(setting, "sasl.") && setting != "sasl.enabled.mechanisms" && setting != "sasl.server.max.receive.size"
}

// variables indexes an environment by name.
func variables(environ []string) map[string]string {
	env := make(map[string]string, len(environ))
	for _, pair := range environ {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	return env
}
