package main

import "github.com/barnabas-log/barnabas/internal/lib/units"

// parseSettings reads key=value words like [parsePairs], and values with units: retention.ms=7d, segment.bytes=64MiB.
func parseSettings(what string, list []string) ([]keyValue, error) {
	pairs, err := parsePairs(what, list)
	for i := range pairs {
		p := &pairs[i]
		value, err := units.NormalizeSetting(p.key, p.value)
		if err != nil {
			return nil, usage("%s %s=%s: %v", what, p.key, p.value, err)
		}
		p.value = value
	}
	return pairs, err
}
