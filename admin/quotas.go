package admin

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Entity is a quota entity. It maps an entity type ("user", "client-id" or "ip") to a name; nil is the default for
// that type.
type Entity map[string]*string

// String lists the entity's parts, sorted by type.
func (e Entity) String() string {
	var words []string
	for _, kind := range slices.Sorted(maps.Keys(e)) {
		name := "(default)"
		if e[kind] != nil {
			name = *e[kind]
		}
		words = append(words, kind+" "+name)
	}
	return strings.Join(words, ", ")
}

// Quotas are the quotas of one entity, keyed by Kafka's names such as producer_byte_rate.
type Quotas struct {
	Entity Entity
	Limits map[string]float64
}

// Quotas lists all quotas that are set.
func (c *Client) Quotas(ctx context.Context) ([]Quotas, error) {
	return c.describeQuotas(ctx, nil, false)
}

// QuotasWith lists the quotas of all entities that include the given parts. For a user, that is the user and each
// of its client ids.
func (c *Client) QuotasWith(ctx context.Context, parts Entity) ([]Quotas, error) {
	return c.describeQuotas(ctx, parts, false)
}

// QuotasOf returns the quotas that are set for exactly this entity.
func (c *Client) QuotasOf(ctx context.Context, e Entity) (map[string]float64, error) {
	list, err := c.describeQuotas(ctx, e, true)
	if len(list) != 1 {
		return nil, err
	}
	return list[0].Limits, err
}

func (c *Client) describeQuotas(ctx context.Context, parts Entity, alone bool) ([]Quotas, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeClientQuotasRequest()
	req.Strict = alone
	for _, kind := range slices.Sorted(maps.Keys(parts)) {
		x := wire.Extend(&req.Components)
		if x.EntityType, x.Match = kind, parts[kind]; x.Match == nil {
			const isDefault = 1
			x.MatchType = isDefault
		}
	}
	resp, err := sendToAny[*wire.DescribeClientQuotasResponse](ctx, c, "quotas", req)
	if err != nil {
		return nil, err
	}
	var out []Quotas
	for _, x := range resp.Entries {
		q := Quotas{Entity{}, map[string]float64{}}
		for _, e := range x.Entity {
			q.Entity[e.EntityType] = e.EntityName
		}
		for _, v := range x.Values {
			q.Limits[v.Key] = v.Value
		}
		out = append(out, q)
	}
	slices.SortFunc(out, func(a, b Quotas) int { return strings.Compare(a.Entity.String(), b.Entity.String()) })
	return out, responseError("quotas", resp.ErrorCode, resp.ErrorMessage)
}

// SetQuotas sets quotas of an entity. Other quotas stay as they are.
func (c *Client) SetQuotas(ctx context.Context, e Entity, limits map[string]float64) error {
	return c.alterQuotas(ctx, e, limits, nil, false)
}

// UnsetQuotas removes quotas from an entity.
func (c *Client) UnsetQuotas(ctx context.Context, e Entity, keys ...string) error {
	return c.alterQuotas(ctx, e, nil, keys, false)
}

// CheckQuotas validates quota changes without applying them.
func (c *Client) CheckQuotas(ctx context.Context, e Entity, limits map[string]float64, unset ...string) error {
	return c.alterQuotas(ctx, e, limits, unset, true)
}

func (c *Client) alterQuotas(ctx context.Context, e Entity, limits map[string]float64, unset []string, check bool) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewAlterClientQuotasRequest()
	req.ValidateOnly = check
	x := wire.Extend(&req.Entries)
	for _, key := range slices.Sorted(maps.Keys(limits)) {
		op := wire.Extend(&x.Ops)
		op.Key, op.Value = key, limits[key]
	}
	for _, key := range unset {
		op := wire.Extend(&x.Ops)
		op.Key, op.Remove = key, true
	}
	for _, kind := range slices.Sorted(maps.Keys(e)) {
		part := wire.Extend(&x.Entity)
		part.EntityType, part.EntityName = kind, e[kind]
	}
	resp, err := sendToController[*wire.AlterClientQuotasResponse](ctx, c, "quotas of "+e.String(), req)
	if err != nil {
		return err
	}
	var failed Errors
	for _, r := range resp.Entries {
		failed.add(model.NoNode, "quotas of "+e.String(), r.ErrorCode, r.ErrorMessage)
	}
	return failed.orNil()
}
