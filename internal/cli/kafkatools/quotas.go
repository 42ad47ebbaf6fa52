package kafkatools

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/ops/changes/dynconfig"
)

func alterQuotas(ctx context.Context, a *admin.Client, entities []entity, changes []admin.Change) (err error) {
	target, limits := admin.Entity{}, map[string]float64{}
	for _, e := range entities {
		target[quotaKinds[e.kind]] = &e.name
		if e.isDefault {
			target[quotaKinds[e.kind]] = nil
		}
	}
	var unset []string
	for _, change := range changes {
		if change.Op == admin.Unset {
			unset = append(unset, change.Name)
		} else if limits[change.Name], err = strconv.ParseFloat(change.Value, 64); err != nil {
			return misuse.Errorf("--add-config %s: want a number", change.Name)
		}
	}
	if err := a.CheckQuotas(ctx, target, limits, unset...); err != nil {
		return err
	}
	return dynconfig.AlterQuotas(ctx, a, target, limits, unset, false)
}

func (c *call) describeQuotas(ctx context.Context, a *admin.Client, entities []entity) error {
	all, err := a.Quotas(ctx)
	if err != nil {
		return err
	}
	for _, q := range all {
		differs := slices.ContainsFunc(entities, func(e entity) bool {
			name, ok := q.Entity[quotaKinds[e.kind]]
			return !ok || e.isDefault && name != nil || e.name != "" && (name == nil || *name != e.name)
		})
		if !differs && len(q.Entity) == len(entities) {
			c.printQuotas(q)
		}
	}
	if e := entities[0]; len(entities) == 1 && e.kind == "user" && !e.isDefault {
		return c.describeCredentials(ctx, a, e.name)
	}
	return nil
}

func (c *call) printQuotas(q admin.Quotas) {
	var parts, limits []string
	for _, kind := range [][2]string{{"user", "user-principal"}, {"client-id", "client-id"}, {"ip", "ip"}} {
		if name, ok := q.Entity[kind[0]]; name != nil {
			parts = append(parts, fmt.Sprintf("%s '%s'", kind[1], *name))
		} else if ok {
			parts = append(parts, "the default "+kind[1])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(q.Limits)) {
		limits = append(limits, key+"="+javaDouble(q.Limits[key]))
	}
	fmt.Fprintf(c.out, "Quota configs for %s are %s\n", strings.Join(parts, ", "), strings.Join(limits, ", "))
}

// javaDouble formats a quota as Java does: 1024.0, or 2.0E7 from ten million.
func javaDouble(value float64) string {
	digits, exponent := strconv.FormatFloat(value, 'f', -1, 64), ""
	if value >= 1e7 {
		digits, exponent, _ = strings.Cut(strconv.FormatFloat(value, 'e', -1, 64), "e+")
		exponent = "E" + strings.TrimLeft(exponent, "0")
	}
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	return digits + exponent
}
