package registry

import (
	"cmp"
	"crypto/md5"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/schema/registryclient"
)

// guid returns the schema's GUID, which is the same in every context. Records may carry the GUID that Confluent's registry
// computed, so this hashes the same bytes, with MD5. Empty metadata or rules count differently from absent ones.
func (c *Content) guid() string {
	const present = "\x01"
	parts := []string{c.Text}
	for _, r := range c.References {
		parts = append(parts, r.Name, r.Subject, string(binary.BigEndian.AppendUint32(nil, uint32(r.Version))))
	}
	if m := c.Metadata; m != nil {
		properties := joinMap(m.Properties, func(value string) string { return value })
		parts = append(parts, present, joinMap(m.Tags, joinSet), properties, joinSet(m.Sensitive))
	}
	if c.RuleSet != nil {
		parts = append(parts, present)
		for _, r := range c.RuleSet.Rules() {
			parts = append(parts, flatten(r["name"]), flatten(r["doc"]))
			parts = append(parts, cmp.Or(flatten(r["kind"]), "TRANSFORM"), cmp.Or(flatten(r["mode"]), "WRITEREAD"))
			for _, field := range []string{"type", "tags", "params", "expr", "onSuccess", "onFailure"} {
				parts = append(parts, flatten(r[field]))
			}
			if disabled, _ := r["disabled"].(bool); disabled {
				parts = append(parts, present)
			}
		}
		parts = append(parts, flatten(c.RuleSet["enableAt"]))
	}
	sum := md5.Sum([]byte(strings.Join(parts, "")))
	return registryclient.FormatGUID(sum[:])
}

// flatten concatenates the names and scalars in a JSON value.
func flatten(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return v
	case map[string]any:
		return joinMap(v, flatten)
	case []any:
		items := make([]string, len(v))
		for i := range v {
			items[i] = flatten(v[i])
		}
		return joinSet(items)
	}
	return string(marshal(value))
}

func joinSet(items []string) string {
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(items))), "")
}

func joinMap[V any](m map[string]V, text func(V) string) string {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m)) {
		b.WriteString(key + text(m[key]))
	}
	return b.String()
}
