package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ResourceKind is what has settings, as Kafka numbers it.
type ResourceKind int8

// The kinds of resources. A broker's logger has log levels.
const (
	TopicResource         ResourceKind = 2
	BrokerResource        ResourceKind = 4
	LoggerResource        ResourceKind = 8
	ClientMetricsResource ResourceKind = 16
	GroupResource         ResourceKind = 32
)

// String is Kafka's name.
func (k ResourceKind) String() string {
	switch k {
	case TopicResource:
		return "topic"
	case BrokerResource:
		return "broker"
	case LoggerResource:
		return "broker-logger"
	case ClientMetricsResource:
		return "client-metrics"
	case GroupResource:
		return "group"
	}
	return "resource " + strconv.Itoa(int(k))
}

// Resource is one that has settings. A broker's name is its id, and "" stands for all brokers.
type Resource struct {
	Kind ResourceKind
	Name string
}

// String is the kind and the name.
func (r Resource) String() string {
	if r.Name == "" {
		return "every " + r.Kind.String()
	}
	return r.Kind.String() + " " + r.Name
}

// Setting is one of a resource.
type Setting struct {
	Name string
	// Value is nil where a broker keeps it for itself, as it does with secrets.
	Value *string
	// Source says where the value is from.
	Source    Source
	ReadOnly  bool
	Sensitive bool
	// Documentation is Kafka's sentence, if the broker has one.
	Documentation string
}

// Source is where a setting's value is from, as Kafka numbers it.
type Source int8

// The sources of settings.
const (
	OfTopic         Source = 1
	OfBroker        Source = 2
	OfAllBrokers    Source = 3
	OfFile          Source = 4
	OfDefault       Source = 5
	OfLogger        Source = 6
	OfClientMetrics Source = 7
	OfGroup         Source = 8
)

// Settings describes resources, with all their settings or those that are named.
func (c *Client) Settings(ctx context.Context, resources []Resource, names ...string) (map[Resource][]Setting, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	found := map[Resource][]Setting{}
	err := c.perNode(resources, func(id model.NodeID, of []Resource) error {
		req := wire.NewDescribeConfigsRequest()
		req.IncludeDocumentation = true
		for _, r := range of {
			x := wire.Extend(&req.Resources)
			x.ResourceType, x.ResourceName, x.ConfigurationKeys = int8(r.Kind), r.Name, nil
			if len(names) > 0 {
				x.ConfigurationKeys = names
			}
		}
		var failed Errors
		read := func(resp *wire.DescribeConfigsResponse) {
			for i := range resp.Results {
				x := &resp.Results[i]
				r := Resource{ResourceKind(x.ResourceType), strings.Clone(x.ResourceName)}
				failed.add(id, r.String(), x.ErrorCode, x.ErrorMessage)
				for j := range x.Configs {
					s := &x.Configs[j]
					setting := Setting{Name: s.Name, Value: s.Value, Source: Source(s.ConfigSource), ReadOnly: s.ReadOnly, Sensitive: s.IsSensitive}
					if s.Documentation != nil {
						setting.Documentation = *s.Documentation
					}
					found[r] = append(found[r], setting)
				}
			}
		}
		err := atNode(ctx, c, id, "settings", req, read)
		if tooOld(err) { // Before Kafka 2.6.
			req.IncludeDocumentation = false
			err = atNode(ctx, c, id, "settings", req, read)
		}
		if err != nil {
			return err
		}
		return failed.orNil()
	})
	return found, err
}

// Change is one of a resource's settings. List settings, such as cleanup.policy, can be added to
// and taken from.
type Change struct {
	Name string
	Op   ChangeOp
	// Value is not looked at by Unset.
	Value string
}

// ChangeOp says what to do, as Kafka numbers it.
type ChangeOp int8

// What can be done with a setting.
const (
	Set ChangeOp = iota
	Unset
	Add
	Take
)

// ChangeSettings changes settings of resources, and leaves all others as they are.
func (c *Client) ChangeSettings(ctx context.Context, changes map[Resource][]Change) error {
	return c.changeSettings(ctx, changes, false)
}

// CheckSettings says whether settings could be changed so, and changes none.
func (c *Client) CheckSettings(ctx context.Context, changes map[Resource][]Change) error {
	return c.changeSettings(ctx, changes, true)
}

func (c *Client) changeSettings(ctx context.Context, changes map[Resource][]Change, check bool) error {
	ctx, cancel := bounded(ctx)
	defer cancel()
	resources := slices.SortedFunc(maps.Keys(changes), func(a, b Resource) int { return strings.Compare(a.String(), b.String()) })
	return c.perNode(resources, func(id model.NodeID, of []Resource) error {
		req := wire.NewIncrementalAlterConfigsRequest()
		req.ValidateOnly = check
		for _, r := range of {
			x := wire.Extend(&req.Resources)
			x.ResourceType, x.ResourceName = int8(r.Kind), r.Name
			for _, change := range changes[r] {
				s := wire.Extend(&x.Configs)
				s.Name, s.ConfigOperation, s.Value = change.Name, int8(change.Op), &change.Value
				if change.Op == Unset {
					s.Value = nil
				}
			}
		}
		var failed Errors
		err := atNode(ctx, c, id, "settings", req, func(resp *wire.IncrementalAlterConfigsResponse) {
			for i := range resp.Responses {
				x := &resp.Responses[i]
				failed.add(id, Resource{ResourceKind(x.ResourceType), x.ResourceName}.String(), x.ErrorCode, x.ErrorMessage)
			}
		})
		if err != nil {
			return err
		}
		return failed.orNil()
	})
}

// Resources lists what has settings of its own, of some kinds or of all.
func (c *Client) Resources(ctx context.Context, kinds ...ResourceKind) ([]Resource, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	req := wire.NewListConfigResourcesRequest()
	for _, k := range kinds {
		req.ResourceTypes = append(req.ResourceTypes, int8(k))
	}
	resp, err := anyOne[*wire.ListConfigResourcesResponse](ctx, c, "resources", req)
	if err != nil {
		return nil, err
	}
	var failed Errors
	failed.add(model.NoNode, "resources", resp.ErrorCode, nil)
	var out []Resource
	for _, r := range resp.ConfigResources {
		out = append(out, Resource{ResourceKind(r.ResourceType), r.ResourceName})
	}
	return out, failed.orNil()
}

// perNode asks a broker about itself, and any about the rest. Errors are put together.
func (c *Client) perNode(resources []Resource, ask func(model.NodeID, []Resource) error) error {
	byNode := map[model.NodeID][]Resource{}
	var failed Errors
	for _, r := range resources {
		id := model.NoNode
		if (r.Kind == BrokerResource || r.Kind == LoggerResource) && r.Name != "" {
			n, err := strconv.ParseInt(r.Name, 10, 32)
			if err != nil {
				failed = append(failed, &Error{model.NoNode, r.String(), fmt.Errorf("a broker's name is its id: %w", err)})
				continue
			}
			id = model.NodeID(n)
		}
		byNode[id] = append(byNode[id], r)
	}
	for _, id := range slices.Sorted(maps.Keys(byNode)) {
		failed.join(id, ask(id, byNode[id]))
	}
	return failed.orNil()
}

// join adds the errors of another call.
func (e *Errors) join(id model.NodeID, err error) {
	switch x := err.(type) { //nolint:errorlint // Our own, as they are returned here.
	case nil:
	case Errors:
		*e = append(*e, x...)
	case *Error:
		*e = append(*e, x)
	default:
		*e = append(*e, &Error{id, "request", err})
	}
}

// atNode asks that broker, or any where it is model.NoNode.
func atNode[R wire.Response](ctx context.Context, c *Client, id model.NodeID, of string, req wire.Request, read func(R)) error {
	if id != model.NoNode {
		return theseNodes(ctx, c, []model.NodeID{id}, of, req, func(_ model.NodeID, resp R) { read(resp) })
	}
	resp, err := anyOne[R](ctx, c, of, req)
	if err == nil {
		read(resp)
	}
	return err
}
