package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/lib/parallel"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ResourceKind is the type of a configuration resource, with Kafka's numbering.
type ResourceKind int8

// The resource types. A LoggerResource holds a broker's log levels.
const (
	TopicResource         ResourceKind = 2
	BrokerResource        ResourceKind = 4
	LoggerResource        ResourceKind = 8
	ClientMetricsResource ResourceKind = 16
	GroupResource         ResourceKind = 32
)

// String returns Kafka's name for the type.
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

// Resource is a configuration resource. A broker's name is its id; "" means the default for all brokers.
type Resource struct {
	Kind ResourceKind
	Name string
}

// String returns the type and the name.
func (r Resource) String() string {
	if r.Name == "" {
		return "every " + r.Kind.String()
	}
	return r.Kind.String() + " " + r.Name
}

// Setting is one configuration entry of a resource.
type Setting struct {
	Name string
	// Value is nil if the broker withholds it, as it does for secrets.
	Value *string
	// Source says where the value is from.
	Source    Source
	ReadOnly  bool
	Sensitive bool
	// Documentation is the broker's description of the setting, if it has one.
	Documentation string
}

// Source is where a setting's value comes from, with Kafka's numbering.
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

// DescribeConfigs describes the named settings of resources, or all if none is named. For their types and synonyms, use
// [Client.DescribeConfigsInDetail].
func (c *Client) DescribeConfigs(ctx context.Context, resources []Resource, names ...string) (map[Resource][]Setting, error) {
	detailed, err := c.describeConfigs(ctx, resources, DescribeOptions{Names: names, Documentation: true})
	found := make(map[Resource][]Setting, len(detailed))
	for r, details := range detailed {
		found[r] = make([]Setting, len(details))
		for i := range details {
			found[r][i] = details[i].Setting
		}
	}
	return found, err
}

// SettingDetail is a setting with its type and all sources of its value.
type SettingDetail struct {
	Setting
	// Type is Kafka's name for the type in lower case, such as "long". It is "" before Kafka 2.6.
	Type string
	// Synonyms are in order of precedence, so the first one applies.
	Synonyms []Synonym
}

// Synonym is one source of a setting's value. Its name can differ, such as log.retention.hours for retention.ms.
type Synonym struct {
	Name   string
	Value  *string
	Source Source
}

// DescribeOptions select what [Client.DescribeConfigsInDetail] returns.
type DescribeOptions struct {
	// Names are the settings to describe; none means all.
	Names    []string
	Synonyms bool
	// Documentation has no effect before Kafka 2.6, whose brokers have none to send.
	Documentation bool
}

// DescribeConfigsInDetail is like [Client.DescribeConfigs], but adds types and synonyms, and sorts the settings by name. All resources that
// are not of a single broker share one request.
func (c *Client) DescribeConfigsInDetail(ctx context.Context, resources []Resource, o DescribeOptions) (map[Resource][]SettingDetail, error) {
	found, err := c.describeConfigs(ctx, resources, o)
	for _, details := range found {
		slices.SortFunc(details, func(a, b SettingDetail) int { return strings.Compare(a.Name, b.Name) })
	}
	return found, err
}

// describeConfigs keeps the broker's order of the settings, on which the output of kafka-topics depends.
func (c *Client) describeConfigs(ctx context.Context, resources []Resource, o DescribeOptions) (map[Resource][]SettingDetail, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	found := map[Resource][]SettingDetail{}
	var mu sync.Mutex
	err := forEachNode(resources, concurrently, func(id model.NodeID, of []Resource) error {
		req := wire.NewDescribeConfigsRequest()
		req.IncludeSynonyms, req.IncludeDocumentation = o.Synonyms, o.Documentation
		for _, r := range of {
			x := wire.Extend(&req.Resources)
			x.ResourceType, x.ResourceName, x.ConfigurationKeys = int8(r.Kind), r.Name, nil
			if len(o.Names) > 0 {
				x.ConfigurationKeys = o.Names
			}
		}
		subject := "settings"
		if len(of) == 1 {
			subject = of[0].String()
		}
		var failed Errors
		read := func(resp *wire.DescribeConfigsResponse) {
			mu.Lock()
			defer mu.Unlock()
			for _, result := range resp.Results {
				r := Resource{ResourceKind(result.ResourceType), strings.Clone(result.ResourceName)}
				if len(of) == 1 { // A broker may spell a node id otherwise.
					r = of[0]
				}
				failed.add(id, r.String(), result.ErrorCode, result.ErrorMessage)
				if len(result.Configs) > 0 {
					found[r] = settingDetailsOf(result.Configs)
				}
			}
		}
		err := sendToNode(ctx, c, id, subject, req, read)
		if o.Documentation && isUnsupported(err) {
			req.IncludeDocumentation = false
			err = sendToNode(ctx, c, id, subject, req, read)
		}
		failed.join(id, err)
		return failed.orNil()
	})
	return found, err
}

func settingDetailsOf(settings []wire.DescribeConfigsResponseDescribeConfigsResourceResult) []SettingDetail {
	details := make([]SettingDetail, len(settings))
	for i := range settings {
		details[i] = settingDetailOf(&settings[i])
	}
	return details
}

func settingDetailOf(s *wire.DescribeConfigsResponseDescribeConfigsResourceResult) SettingDetail {
	d := SettingDetail{Setting: Setting{s.Name, s.Value, Source(s.ConfigSource), s.ReadOnly, s.IsSensitive, stringOrEmpty(s.Documentation)}}
	types := []string{"", "boolean", "string", "int", "short", "long", "double", "list", "class", "password"}
	if s.ConfigType >= 0 && int(s.ConfigType) < len(types) {
		d.Type = types[s.ConfigType]
	}
	for _, y := range s.Synonyms {
		d.Synonyms = append(d.Synonyms, Synonym{y.Name, y.Value, Source(y.Source)})
	}
	return d
}

// Change is an incremental change of one setting. Add and Take apply to list settings such as cleanup.policy.
type Change struct {
	Name string
	Op   ChangeOp
	// Value is ignored by Unset.
	Value string
}

// ChangeOp is the operation of a Change, with Kafka's numbering.
type ChangeOp int8

// The operations; Kafka calls them SET, DELETE, APPEND and SUBTRACT.
const (
	Set ChangeOp = iota
	Unset
	Add
	Take
)

// IncrementalAlterConfigs applies incremental configuration changes. Other settings stay as they are.
func (c *Client) IncrementalAlterConfigs(ctx context.Context, changes map[Resource][]Change) error {
	return c.changeSettings(ctx, changes, false)
}

// CheckSettings validates configuration changes without applying them.
func (c *Client) CheckSettings(ctx context.Context, changes map[Resource][]Change) error {
	return c.changeSettings(ctx, changes, true)
}

func (c *Client) changeSettings(ctx context.Context, changes map[Resource][]Change, check bool) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	resources := slices.SortedFunc(maps.Keys(changes), func(a, b Resource) int { return strings.Compare(a.String(), b.String()) })
	return forEachNode(resources, inTurn, func(id model.NodeID, of []Resource) error {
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
		resp, _, err := sendAcrossFailover[*wire.IncrementalAlterConfigsResponse](ctx, c, "settings", func(ctx context.Context) (cluster.Broker, error) {
			if id == model.NoNode {
				return c.c, nil
			}
			return c.c.Node(ctx, id)
		}, req)
		if err != nil && id != model.NoNode {
			return Errors{{id, "settings", errors.Unwrap(err)}}
		} else if err != nil {
			return err
		}
		var failed Errors
		for _, x := range resp.Responses {
			failed.add(id, Resource{ResourceKind(x.ResourceType), x.ResourceName}.String(), x.ErrorCode, x.ErrorMessage)
		}
		return failed.orNil()
	})
}

// Resources lists the configuration resources of the given types, or of all types.
func (c *Client) Resources(ctx context.Context, kinds ...ResourceKind) ([]Resource, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewListConfigResourcesRequest()
	for _, k := range kinds {
		req.ResourceTypes = append(req.ResourceTypes, int8(k))
	}
	resp, err := sendToAny[*wire.ListConfigResourcesResponse](ctx, c, "resources", req)
	if err != nil {
		return nil, err
	}
	var out []Resource
	for _, r := range resp.ConfigResources {
		out = append(out, Resource{ResourceKind(r.ResourceType), r.ResourceName})
	}
	return out, responseError("resources", resp.ErrorCode, nil)
}

// forEachNode sends a broker's resources to that broker and the rest to any broker, and merges the errors.
func forEachNode(resources []Resource, workers int, ask func(model.NodeID, []Resource) error) error {
	byNode := map[model.NodeID][]Resource{}
	var failed Errors
	for _, r := range resources {
		id := model.NoNode
		if (r.Kind == BrokerResource || r.Kind == LoggerResource) && r.Name != "" {
			n, err := strconv.ParseInt(r.Name, 10, 32)
			if err != nil {
				failed = append(failed, &Error{model.NoNode, r.String(), fmt.Errorf("a broker resource must be named by its node id: %w", err)})
				continue
			}
			id = model.NodeID(n)
		}
		byNode[id] = append(byNode[id], r)
	}

	ids := slices.Sorted(maps.Keys(byNode))
	errs := make([]error, len(ids))
	parallel.For(workers, len(ids), func(i int) { errs[i] = ask(ids[i], byNode[ids[i]]) })
	for i, id := range ids {
		failed.join(id, errs[i])
	}
	return failed.orNil()
}

// The numbers of workers for [forEachNode].
const (
	inTurn       = 1
	concurrently = math.MaxInt
)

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

// sendToNode sends a request to one broker, or to any if id is model.NoNode.
func sendToNode[R wire.Response](ctx context.Context, c *Client, id model.NodeID, of string, req wire.Request, read func(R)) error {
	if id != model.NoNode {
		return sendToNodes(ctx, c, []model.NodeID{id}, of, req, func(_ model.NodeID, resp R) { read(resp) })
	}
	resp, err := sendToAny[R](ctx, c, of, req)
	if err == nil {
		read(resp)
	}
	return err
}
