package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/internal/backup"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
)

// defaultRetention is the only one of the retention defaults whose built-in value deletes records.
const defaultRetention = "log.retention.ms"

const defaultPolicy = "log.cleanup.policy"

var allBrokers = metadata.Resource{Type: metadata.ResourceBroker}

// CheckDefaults validates [Options.Defaults].
func CheckDefaults(defaults map[string]string) error {
	known := config.BuiltInRetentionDefaults()
	maps.DeleteFunc(known, func(name, _ string) bool { return !isDynamic(name) })
	for name := range defaults {
		if _, ok := known[name]; !ok {
			return fmt.Errorf("%q is not one of %s", name, strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
	}
	return config.CheckDynamicKeys(defaults, false)
}

func isDynamic(name string) bool {
	key, _ := config.LookupBrokerKey(name)
	return !key.ReadOnly()
}

// readDefaults finds the retention defaults that were in effect. If the brokers disagree, those that keep more apply.
func (p *Plan) readDefaults(ctx context.Context) error {
	brokers, clusterWide := p.metadata.Brokers, config.Readable(p.old.Config(allBrokers), false)
	p.defaults, p.knowsRetention = config.RetentionDefaults{}, len(brokers) > 0
	for _, id := range brokers {
		b, err := p.newest(ctx, backup.DefaultsOf(id))
		// Before the last restore, the id was that of another cluster's node.
		if errors.Is(err, backup.ErrNone) || errors.Is(err, backup.ErrCorrupt) || err == nil && b.ClusterID != p.metadata.ClusterID {
			p.knowsRetention = false
			continue
		}
		if err == nil {
			err = p.authenticate(b.Backup)
		}
		if err != nil {
			return err
		}
		if err := p.defaults.KeepMore(b.Defaults); err != nil {
			return fmt.Errorf("%s: %w: %w", b.Key, backup.ErrCorrupt, err)
		}
		p.use(b)
		p.knowsRetention = p.knowsRetention && b.corrupt == nil
	}
	// The metadata may have a change that the brokers have not backed up yet.
	if err := p.defaults.KeepMore(clusterWide); err != nil {
		return err
	}
	p.oldPolicy = p.defaults[defaultPolicy]
	maps.Copy(p.defaults, p.opts.Defaults)
	if p.opts.Defaults[defaultRetention] != "" || clusterWide[defaultRetention] != "" && p.metadata.NodeSettings == 0 {
		p.knowsRetention = true
	}
	return nil
}

// defaultsRecords makes the retention defaults cluster-wide settings, so that they do not depend on the new node's
// configuration file. Built-in values are left to that file.
func (p *Plan) defaultsRecords() (records []metadata.Record) {
	restored := config.BuiltInRetentionDefaults()
	maps.Copy(restored, p.old.Config(allBrokers))
	for _, name := range slices.Sorted(maps.Keys(p.defaults)) {
		switch value := p.defaults[name]; {
		case value == restored[name] && p.opts.Defaults[name] == "":
		case isDynamic(name):
			p.Report.Defaults[name] = value
			records = append(records, metadata.Record{Message: metadata.ConfigRecord(allBrokers, name, &value)})
		default:
			p.warn("the old cluster had %s=%s, which only a configuration file can set: set it on every new node", name, value)
		}
	}
	return records
}

// suspendUnknownRetention turns retention off for the restored records whose retention came from a lost configuration file.
func (p *Plan) suspendUnknownRetention() {
	if ms, err := strconv.ParseInt(p.defaults[defaultRetention], 10, 64); p.knowsRetention || err == nil && ms < 0 {
		return
	}
	var names []string
	for name, t := range p.topics {
		if _, isSet := t.settings["retention.ms"]; !isSet && t.hasRecords() && t.settings["cleanup.policy"] != "compact" &&
			!metadata.IsInternalTopic(name) {
			t.set("retention.ms", "-1")
			names = append(names, t.name)
		}
	}
	if slices.Sort(names); names != nil {
		p.warn("the backups do not say which %s the brokers had, so %s got retention.ms=-1: set the retention with 'barnabas topic alter', "+
			"or restore again with --default %[1]s=MILLISECONDS", defaultRetention, phrase.List(names))
	}
}

// set changes a setting of the topic. The old map belongs to an image.
func (t *topic) set(name, value string) {
	settings := map[string]string{}
	maps.Copy(settings, t.settings)
	settings[name], t.settings = value, settings
}
