package controller

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// ConfigOp is an IncrementalAlterConfigs operation (KIP-339).
type ConfigOp int8

// The operations, by Kafka's numbers.
const (
	SetConfig      ConfigOp = 0
	DeleteConfig   ConfigOp = 1
	AppendConfig   ConfigOp = 2
	SubtractConfig ConfigOp = 3
)

// KeyChange is the change to one setting in a ConfigChange. DeleteConfig ignores Value.
type KeyChange struct {
	Name  string
	Op    ConfigOp
	Value string
}

// ConfigChange is a requested change to one resource's configuration. Each setting appears at most once. Replace
// removes all settings that are not listed. Forwarded means that another broker has validated and forwarded the
// request: see CheckNode.
type ConfigChange struct {
	Resource  metadata.Resource
	Keys      []KeyChange
	Replace   bool
	Forwarded bool
}

const (
	// maxRecords is the most records that one request may produce, which is Kafka's limit for an atomic batch.
	maxRecords = 10_000
	// maxValueLength is the longest value that fits in a record, in bytes. Kafka checks the same limit in UTF-16
	// units, and fails on values that exceed it only in bytes.
	maxValueLength = 1<<15 - 1
)

// AlterConfigs alters the configuration of several distinct resources, each atomically. The error slice is parallel
// to changes; the final error fails the whole request.
func (r Rules) AlterConfigs(image *metadata.Image, changes []ConfigChange) ([]metadata.Record, []error, error) {
	var records []metadata.Record
	errs := make([]error, len(changes))
	for i := range changes {
		made, err := r.alterConfig(image, &changes[i])
		if errors.Is(err, wire.UnknownServerError) {
			return nil, nil, err
		}
		if errs[i] = err; err == nil {
			records = append(records, made...)
		}
	}
	if IsExplicitMinISROne(records) {
		records = append(records, MinISRMarker())
	}
	if elr(image) {
		records = append(records, clearELR(image, records)...)
	}
	if len(records) > maxRecords {
		return nil, nil, refuse(ErrPolicy, "Unable to perform excessively large batch operation.")
	}
	home, err := r.sendHome(image, records)
	return append(records, home...), errs, err
}

func (r Rules) alterConfig(image *metadata.Image, c *ConfigChange) ([]metadata.Record, error) {
	was := image.Config(c.Resource)
	check := r.CheckNode
	if c.Forwarded {
		check = r.checkForwarded
	}
	if err := check(image, c); err != nil {
		return nil, err
	}
	will, altered, err := c.apply(was)
	if err != nil {
		return nil, err
	}
	if err := r.checkConfig(image, c.Resource, was, will, altered); err != nil {
		return nil, err
	}
	records := make([]metadata.Record, 0, len(altered))
	for _, key := range altered {
		var value *string
		if text, ok := will[key]; ok {
			value = &text
		}
		records = append(records, metadata.Record{Message: metadata.ConfigRecord(c.Resource, key, value)})
	}
	return records, nil
}

// apply returns the resulting configuration and the altered settings, in request order. Broker settings count as
// altered even if their value is unchanged, which makes brokers reload them (KAFKA-14136).
func (c *ConfigChange) apply(was map[string]string) (will map[string]string, altered []string, err error) {
	will = maps.Clone(was)
	if will == nil || c.Replace {
		will = map[string]string{}
	}
	named := make(map[string]bool, len(c.Keys))
	for _, k := range c.Keys {
		named[k.Name] = true
		value, err := k.newValue(c.Resource.Type, was)
		if err != nil {
			return nil, nil, err
		}
		if value == nil {
			delete(will, k.Name)
		} else {
			will[k.Name] = *value
		}
		old, had := was[k.Name]
		if c.Resource.Type == metadata.ResourceBroker || had != (value != nil) || had && old != *value {
			altered = append(altered, k.Name)
		}
	}
	if !c.Replace {
		return will, altered, nil
	}
	for _, key := range slices.Sorted(maps.Keys(was)) {
		if !named[key] {
			altered = append(altered, key)
		}
	}
	return will, altered, nil
}

// newValue returns a setting's new value, or nil to delete it. As in Kafka's controller, lists are split and joined
// at commas without trimming.
func (k *KeyChange) newValue(of metadata.ResourceType, was map[string]string) (*string, error) {
	switch k.Op {
	case SetConfig:
		return &k.Value, nil
	case DeleteConfig:
		return nil, nil
	case AppendConfig, SubtractConfig:
	default: // Kafka's controller fails the whole request here.
		return nil, wire.UnknownServerError
	}
	key, ok := lookup(of, k.Name)
	if !ok || key.Type != config.List {
		return nil, &config.InvalidError{Message: "Can't " + k.Op.String() + " to key " + k.Name + " because its type is not LIST."}
	}
	old, ok := was[k.Name]
	if !ok {
		old = key.Default
	}
	value := k.Op.onList(old, k.Value)
	return &value, nil
}

// onList appends missing elements to a list, or subtracts present ones.
func (op ConfigOp) onList(old, change string) string {
	list := slices.DeleteFunc(strings.Split(old, ","), func(e string) bool { return e == "" })
	for _, e := range strings.Split(change, ",") {
		i := slices.Index(list, e)
		switch {
		case op == AppendConfig && i < 0:
			list = append(list, e)
		case op == SubtractConfig && i >= 0:
			list = slices.Delete(list, i, i+1)
		}
	}
	return strings.Join(list, ",")
}

// String returns Kafka's name for the operation.
func (op ConfigOp) String() string {
	switch op {
	case SetConfig:
		return "SET"
	case DeleteConfig:
		return "DELETE"
	case AppendConfig:
		return "APPEND"
	case SubtractConfig:
		return "SUBTRACT"
	}
	return "ConfigOp(" + strconv.Itoa(int(op)) + ")"
}

// lookup finds a topic or broker setting. Only those support APPEND and SUBTRACT.
func lookup(of metadata.ResourceType, name string) (config.Key, bool) {
	switch of {
	case metadata.ResourceTopic:
		return config.LookupTopicKey(name)
	case metadata.ResourceBroker:
		return config.LookupBrokerKey(name)
	}
	return config.Key{}, false
}

// CheckNode is the validation that the receiving broker performs on a broker config change before forwarding it to
// the controller.
func (r Rules) CheckNode(image *metadata.Image, c *ConfigChange) error {
	if c.Resource.Type != metadata.ResourceBroker {
		return nil
	}
	named := c.Resource.Name != ""
	if named {
		switch id, err := c.node(); {
		case err != nil:
			return err
		case id != model.NodeID(r.Config.NodeID):
			return refuse(ErrInvalidRequest, "Unexpected broker id, expected %d, but received %s", r.Config.NodeID, c.Resource.Name)
		}
	}
	want, err := c.onNode(image)
	if err != nil {
		return err
	}
	return r.effective(image).CheckDynamic(want, named)
}

// After returns this node's configuration after a change to its own settings. It returns nil for other changes and
// for those that CheckNode rejects.
func (r Rules) After(image *metadata.Image, c *ConfigChange) *config.Broker {
	if c.Resource.Type != metadata.ResourceBroker || c.Resource.Name == "" || r.CheckNode(image, c) != nil {
		return nil
	}
	own, _ := c.onNode(image)
	return Effective(r.Config, own, image.Config(allBrokers))
}

// checkForwarded revalidates a forwarded change, as far as possible without the forwarding node's configuration. An
// older release or another implementation may validate too little.
func (Rules) checkForwarded(image *metadata.Image, c *ConfigChange) error {
	if c.Resource.Type != metadata.ResourceBroker {
		return nil
	}
	named := c.Resource.Name != ""
	if named {
		switch id, err := c.node(); {
		case err != nil:
			return err
		case image.Node(id) == nil:
			return refuse(wire.BrokerIDNotRegistered, "No node with id %d found.", id)
		}
	}
	want, err := c.onNode(image)
	if err != nil {
		return err
	}
	return config.CheckDynamicKeys(want, named)
}

// node returns the id of the broker whose configuration changes.
func (c *ConfigChange) node() (model.NodeID, error) {
	id, err := strconv.ParseInt(c.Resource.Name, 10, 32)
	if err != nil {
		return model.NoNode, refuse(ErrInvalidRequest, "Node id must be an integer, but it is: %s", c.Resource.Name)
	}
	return model.NodeID(id), nil
}

// onNode returns a broker's resulting configuration, with the error messages of Kafka's broker-side validation.
func (c *ConfigChange) onNode(image *metadata.Image) (map[string]string, error) {
	want := map[string]string{}
	if !c.Replace {
		want = config.Readable(image.Config(c.Resource), c.Resource.Name != "")
	}
	for _, k := range c.Keys {
		if err := k.onNode(want); err != nil {
			return nil, err
		}
	}
	return want, nil
}

// onNode applies one change to want, with the error messages of Kafka's broker-side validation.
func (k *KeyChange) onNode(want map[string]string) error {
	switch k.Op {
	case SetConfig:
		want[k.Name] = k.Value
		return nil
	case DeleteConfig:
		delete(want, k.Name)
		return nil
	case AppendConfig, SubtractConfig:
	default:
		return refuse(ErrInvalidRequest, "Unknown operations type %d", k.Op)
	}
	key, known := config.LookupBrokerKey(k.Name)
	switch {
	case !known:
		return &config.InvalidError{Message: "Unknown config name: " + k.Name}
	case key.Type != config.List:
		return &config.InvalidError{
			Message: "Config value " + strings.ToLower(k.Op.String()) + " is not allowed for config key: " + k.Name,
		}
	}
	old, ok := want[k.Name]
	if !ok {
		old = key.Default
	}
	want[k.Name] = k.Op.onList(old, k.Value)
	return nil
}

// checkConfig runs the checks of Kafka's controller, in the same order.
func (r Rules) checkConfig(image *metadata.Image, of metadata.Resource, was, will map[string]string, altered []string) error {
	for _, key := range altered {
		value, set := will[key]
		switch {
		case key == minISR && of.Type == metadata.ResourceBroker && elr(image) && of.Name != "":
			return &config.InvalidError{Message: "Broker-level min.insync.replicas cannot be altered while ELR is enabled."}
		case key == minISR && of.Type == metadata.ResourceBroker && elr(image) && !set:
			return &config.InvalidError{Message: "Cluster-level min.insync.replicas cannot be removed while ELR is enabled."}
		case set && len(value) > maxValueLength:
			return &config.InvalidError{Message: "The configuration value cannot be added because it exceeds the maximum value size of 32767 bytes."}
		}
	}
	return r.checkResource(image, of, was, will)
}

func (r Rules) checkResource(image *metadata.Image, of metadata.Resource, was, will map[string]string) error {
	switch of.Type {
	case metadata.ResourceTopic:
		if of.Name == "" {
			return refuse(ErrInvalidRequest, "Default topic resources are not allowed.")
		}
		if err := CheckName(of.Name); err != nil {
			return err
		}
		if err := config.CheckTopicChange(r.effective(image), was, will); err != nil {
			return err
		}
		if image.Topic(of.Name) == nil {
			return refuse(ErrUnknownTopic, "The topic '%s' does not exist.", of.Name)
		}
	case metadata.ResourceClientMetrics:
		if of.Name == "" {
			return refuse(ErrInvalidRequest, "Subscription name can't be empty")
		}
		return config.CheckClientMetrics(will)
	case metadata.ResourceGroup:
		if of.Name == "" {
			return refuse(ErrInvalidRequest, "Default group resources are not allowed.")
		}
		return config.CheckGroup(r.effective(image), will)
	}
	return nil
}

const minISR = "min.insync.replicas"

// elr reports whether eligible leader replicas are on (KIP-966).
func elr(image *metadata.Image) bool { return image.Feature(ELRVersion) > 0 }

// clearELR clears the ELR of partitions whose min.insync.replicas changes. Offline partitions keep theirs: they
// commit nothing meanwhile, and could not elect a leader without it.
func clearELR(image *metadata.Image, changes []metadata.Record) []metadata.Record {
	var records []metadata.Record
	for _, c := range changes {
		m, ok := c.Message.(*wire.ConfigRecord)
		if !ok || m.Name != minISR {
			continue
		}
		forget := wire.NewClearElrRecord()
		if metadata.ResourceType(m.ResourceType) == metadata.ResourceTopic {
			forget.TopicName = m.ResourceName
		}
		records = append(records, metadata.Record{Message: forget})
		image.Topics(forget.TopicName, func(t *metadata.Topic) bool {
			if forget.TopicName != "" && t.Name != forget.TopicName {
				return false
			}
			records = append(records, keepELR(t)...)
			return true
		})
	}
	return records
}

// keepELR returns the records that restore the ELR of a topic's offline partitions.
func keepELR(t *metadata.Topic) []metadata.Record {
	var records []metadata.Record
	for i, p := range t.Partitions {
		if p.Leader == model.NoNode && len(p.ELR)+len(p.LastKnownELR) > 0 {
			m := change(t, int32(i))
			m.EligibleLeaderReplicas, m.LastKnownElr = ints(p.ELR), ints(p.LastKnownELR)
			records = append(records, metadata.Record{Message: m, Version: partitionChangeVersion})
		}
	}
	return records
}
