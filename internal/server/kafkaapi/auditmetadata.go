package kafkaapi

import (
	"fmt"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/loglimit"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// auditMetadata logs the records that a request has committed on top of an image. ACLs and credentials are logged by their
// handlers, and elections by the controller.
func (a *auditor) auditMetadata(c *call, before *metadata.Image, records []metadata.Record) {
	newPartitions := map[model.TopicID]int{}
	for _, r := range records {
		if p, ok := r.Message.(*wire.PartitionRecord); ok {
			newPartitions[p.TopicID]++
		}
	}
	for _, r := range records {
		switch m := r.Message.(type) {
		case *wire.TopicRecord:
			a.auditFrequent(c, "topic created", "topic", m.Name, "partitions", newPartitions[m.TopicID])
		case *wire.RemoveTopicRecord:
			if t := before.TopicByID(m.TopicID); t != nil { // Never omitted: there are no more lines than topics.
				a.auditChange(c, "topic deleted", "topic", t.Name, "partitions", len(t.Partitions))
			}
		case *wire.PartitionRecord:
			if t := before.TopicByID(m.TopicID); t != nil && int(m.PartitionID) == len(t.Partitions) {
				a.auditFrequent(c, "partitions added", "topic", t.Name, "from", len(t.Partitions), "to", len(t.Partitions)+newPartitions[t.ID])
			}
		case *wire.PartitionChangeRecord:
			if t := before.TopicByID(m.TopicID); t != nil && c.Key == wire.AlterPartitionReassignmentsKey {
				a.auditFrequent(c, "partition reassignment changed", "topic", t.Name, "partition", m.PartitionID,
					"replicas", t.Partitions[m.PartitionID].Replicas, "adding", m.AddingReplicas, "removing", m.RemovingReplicas)
			}
		case *wire.ConfigRecord:
			if c.Key == wire.AlterConfigsKey || c.Key == wire.IncrementalAlterConfigsKey {
				a.auditConfig(c, before, m)
			}
		case *wire.ClientQuotaRecord:
			a.auditQuota(c, m)
		case *wire.FeatureLevelRecord:
			a.auditFrequent(c, "feature level changed", "feature", m.Name, "from", before.Feature(m.Name), "to", m.FeatureLevel)
		case *wire.UnregisterBrokerRecord:
			a.auditChange(c, "broker unregistered", "node", m.BrokerID)
		}
	}
}

func (a *auditor) auditConfig(c *call, before *metadata.Image, m *wire.ConfigRecord) {
	resource := metadata.Resource{Type: metadata.ResourceType(m.ResourceType), Name: m.ResourceName}
	kind, named := map[metadata.ResourceType]string{
		metadata.ResourceTopic: "topic", metadata.ResourceBroker: "broker", metadata.ResourceGroup: "group",
		metadata.ResourceClientMetrics: "subscription",
	}[resource.Type]
	if !named {
		return
	}
	shown := func(value string) string {
		// As in Kafka, a broker setting that is not known by its plain name may be a secret too.
		if key, known := config.LookupBrokerKey(m.Name); resource.Type == metadata.ResourceBroker && (!known || key.Sensitive) {
			return "(hidden)"
		}
		return loglimit.Shorten(value)
	}
	from, to := "(default)", "(default)"
	if value, set := before.Config(resource)[m.Name]; set {
		from = shown(value)
	}
	if m.Value != nil {
		to = shown(*m.Value)
	}
	a.auditFrequent(c, "setting changed", kind, loglimit.Shorten(m.ResourceName), "setting", loglimit.Shorten(m.Name), "from", from, "to", to)
}

func (a *auditor) auditQuota(c *call, m *wire.ClientQuotaRecord) {
	var entity []string
	for _, e := range m.Entity {
		name := "(default)"
		if e.EntityName != nil {
			name = loglimit.Shorten(*e.EntityName)
		}
		entity = append(entity, e.EntityType+":"+name)
	}
	to := fmt.Sprint(m.Value)
	if m.Remove {
		to = "(none)"
	}
	a.auditFrequent(c, "quota changed", "entity", entity, "quota", m.Key, "to", to)
}
