package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/ops/reading/lookup"
	"github.com/barnabas-log/barnabas/wire"
)

const configFlags = "describe alter all entity-type= entity-name= entity-default add-config= delete-config= " +
	"topic= broker= broker-defaults group= user= user-defaults client= client-defaults ip= ip-defaults"

// entity is what kafka-configs describes or alters.
type entity struct {
	kind      string // In the singular, such as "topic".
	name      string // "" for the default entity, or for all entities.
	isDefault bool
}

var (
	resourceKinds = map[string]admin.ResourceKind{"topic": admin.TopicResource, "broker": admin.BrokerResource, "group": admin.GroupResource}
	quotaKinds    = map[string]string{"user": "user", "client": "client-id", "ip": "ip"}
	sourceNames   = map[admin.Source]string{
		admin.OfTopic: "DYNAMIC_TOPIC_CONFIG", admin.OfBroker: "DYNAMIC_BROKER_CONFIG", admin.OfAllBrokers: "DYNAMIC_DEFAULT_BROKER_CONFIG",
		admin.OfFile: "STATIC_BROKER_CONFIG", admin.OfDefault: "DEFAULT_CONFIG", admin.OfGroup: "DYNAMIC_GROUP_CONFIG",
	}
)

func runConfigs(ctx context.Context, c *call) error {
	alter := c.exactlyOne("describe", "alter") == "alter"
	c.onlyIf(alter, "add-config", "delete-config")
	entities, changes := c.entities(), c.configChanges()
	if alter && len(changes) == 0 {
		c.fail("--alter needs --add-config or --delete-config")
	}
	return c.withAdmin(ctx, func(ctx context.Context, a *admin.Client) (err error) {
		e := entities[0]
		switch kind, isResource := resourceKinds[e.kind]; {
		case !alter && isResource:
			return c.describeResources(ctx, a, e)
		case !alter:
			return c.describeQuotas(ctx, a, entities)
		case isResource:
			err = a.IncrementalAlterConfigs(ctx, map[admin.Resource][]admin.Change{{Kind: kind, Name: e.name}: changes})
		case slices.ContainsFunc(changes, func(change admin.Change) bool { return scramMechanisms[change.Name] != 0 }):
			err = alterCredentials(ctx, a, entities, changes)
		default:
			err = alterQuotas(ctx, a, entities, changes)
		}
		if err == nil && e.isDefault {
			fmt.Fprintf(c.out, "Completed updating default config for %ss in the cluster.\n", e.kind)
		} else if err == nil {
			fmt.Fprintf(c.out, "Completed updating config for %s %s.\n", e.kind, e.name)
		}
		return err
	})
}

// entities pairs each --entity-type with the --entity-name or --entity-default of the same rank, and adds the short forms.
func (c *call) entities() (entities []entity) {
	for _, kind := range c.flags["entity-type"] {
		entities = append(entities, entity{kind: strings.TrimSuffix(kind, "s")})
	}
	names, next := c.flags["entity-name"], 0
	for _, flag := range c.order {
		switch kind, isDefault := strings.CutSuffix(flag, "-defaults"); {
		case resourceKinds[kind] != 0 || quotaKinds[kind] != "":
			entities = append(entities, entity{kind, c.value(flag), isDefault})
		case flag != "entity-name" && flag != "entity-default":
		case next == len(c.flags["entity-type"]):
			c.fail("--%s needs an --entity-type", flag)
		case flag == "entity-name":
			entities[next].name, names = names[0], names[1:]
			next++
		default:
			entities[next].isDefault = true
			next++
		}
	}
	var kinds []string
	for _, e := range entities {
		kinds = append(kinds, e.kind)
		c.onlyIf(e.kind != "topic" && e.kind != "group", "entity-default")
		if c.has("alter") && e.name == "" && !e.isDefault {
			c.fail("--alter needs --entity-name or --entity-default")
		}
	}
	slices.Sort(kinds)
	if kind := strings.Join(kinds, ","); resourceKinds[kind] == 0 && quotaKinds[kind] == "" && (kind != "client,user" || len(kinds) != 2) {
		c.fail("--entity-type %q is not supported: want topics, brokers, groups, ips, users, clients, or users and clients", kind)
	}
	return entities
}

// configEntry matches an entry of --add-config. Commas in square brackets belong to the value.
var configEntry = regexp.MustCompile(`(\[[^\]]*\]|[^,])+`)

func (c *call) configChanges() (changes []admin.Change) {
	for _, entry := range configEntry.FindAllString(c.value("add-config"), -1) {
		name, value, ok := strings.Cut(entry, "=")
		if !ok {
			c.fail("--add-config: want key=value or key=[value,value], comma-separated")
		}
		value = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(value), "["), "]")
		changes = append(changes, admin.Change{Name: strings.TrimSpace(name), Op: admin.Set, Value: value})
	}
	for _, name := range configEntry.FindAllString(strings.Join(c.flags["delete-config"], ","), -1) {
		changes = append(changes, admin.Change{Name: strings.TrimSpace(name), Op: admin.Unset})
	}
	return changes
}

func (c *call) describeResources(ctx context.Context, a *admin.Client, e entity) error {
	if e.isDefault {
		return c.describeResource(ctx, a, e.kind, "")
	}
	names, err := resourceNames(ctx, a, e.kind)
	switch {
	case err != nil:
		return err
	case e.name != "" && !slices.Contains(names, e.name):
		fmt.Fprintf(c.out, "The %s '%s' doesn't exist and doesn't have dynamic config.\n", e.kind, e.name)
		return nil
	case e.name != "":
		names = []string{e.name}
	case e.kind == "broker":
		names = append(names, "")
	}
	for _, name := range names {
		if err := c.describeResource(ctx, a, e.kind, name); err != nil {
			return err
		}
	}
	return nil
}

func resourceNames(ctx context.Context, a *admin.Client, kind string) (names []string, err error) {
	switch kind {
	case "topic":
		topics, err := a.Topics(ctx)
		return lookup.NamesOf(topics), err
	case "broker":
		overview, err := a.DescribeCluster(ctx)
		for _, n := range overview.Nodes {
			names = append(names, fmt.Sprint(n.ID))
		}
		return names, err
	}
	configured, err := a.Resources(ctx, admin.GroupResource)
	if err != nil && !errors.Is(err, wire.ClusterAuthorizationFailed) {
		return nil, err
	}
	for _, r := range configured {
		names = append(names, r.Name)
	}
	listed, err := a.Groups(ctx)
	for _, g := range listed {
		names = append(names, g.Group)
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (c *call) describeResource(ctx context.Context, a *admin.Client, kind, name string) error {
	r := admin.Resource{Kind: resourceKinds[kind], Name: name}
	found, err := a.DescribeConfigsInDetail(ctx, []admin.Resource{r}, admin.DescribeOptions{Synonyms: true})
	switch {
	case err != nil:
		return err
	case name == "":
		fmt.Fprintln(c.out, "Default configs for brokers in the cluster are:")
	case c.has("all"):
		fmt.Fprintf(c.out, "All configs for %s %s are:\n", kind, name)
	default:
		fmt.Fprintf(c.out, "Dynamic configs for %s %s are:\n", kind, name)
	}
	for _, s := range found[r] {
		if name != "" && !c.has("all") && sourceNames[s.Source] != "DYNAMIC_"+strings.ToUpper(kind)+"_CONFIG" {
			continue
		}
		var synonyms []string
		for _, other := range s.Synonyms {
			synonyms = append(synonyms, sourceNames[other.Source]+":"+other.Name+"="+orNull(other.Value))
		}
		fmt.Fprintf(c.out, "  %s=%s sensitive=%t synonyms={%s}\n", s.Name, orNull(s.Value), s.Sensitive, strings.Join(synonyms, ", "))
	}
	return nil
}
