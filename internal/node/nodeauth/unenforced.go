package nodeauth

import (
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/security/keystore"
	"github.com/barnabas-log/barnabas/internal/vfs"
)

// CheckEnforceable fails the start of a node that has a security setting which Barnabas would not enforce.
func CheckEnforceable(c *config.Broker, fsys vfs.FS) error {
	hasRun := slices.ContainsFunc(append([]string{c.Disks.Metadata}, c.LogDirs...), func(dir string) bool { return hasRunIn(fsys, dir) })
	var problems []string
	for _, u := range unenforced(c, hasRun) {
		problems = append(problems, u.String())
	}
	if len(problems) == 0 {
		return nil
	}
	return &config.InvalidError{Message: strings.Join(problems, "; ") + " (docs/operating/authorization.md)"}
}

// unenforced adds the choice of the inter-broker listener, and what only the keystores show, to [config.Broker.Unenforced].
// hasRun says that Barnabas has run on the node before.
func unenforced(c *config.Broker, hasRun bool) []config.Unenforced {
	all := append(c.Unenforced(), otherInterBrokerListener(c, hasRun)...)
	for _, l := range c.AllListeners() {
		if !l.Encrypted() {
			continue
		}
		if err := keystore.CheckOwnUsage(c.TLS(l.Name)); err != nil {
			all = append(all, config.Unenforced{Setting: "the keyUsage of client certificates on listener " + l.Name, Advice: err.Error() + ", so reissue the nodes' own certificates"})
		}
	}
	return all
}

// otherInterBrokerListener reports that Kafka would replicate over another listener. It takes the one that is named after
// security.inter.broker.protocol. Barnabas takes the first with that protocol, and existing clusters depend on that.
// A node that has run before therefore keeps its listener, unless that is the less secure one.
func otherInterBrokerListener(c *config.Broker, hasRun bool) []config.Unenforced {
	used, _ := c.InterBrokerListener() // Missing credentials do not change the choice.
	i := slices.IndexFunc(c.Listeners, func(l config.Listener) bool { return l.Name == used.Protocol && l.Name != used.Name })
	if i < 0 || c.Cluster.OwnListener || !c.Cluster.SeparatesControllers || !c.Cluster.Joins() {
		return nil
	}
	onKafka := c.Listeners[i]
	if !c.IsWeaker(used, onKafka) && (hasRun || !c.NamesInterBrokerListener()) {
		return nil
	}
	return []config.Unenforced{{
		Setting: "security.inter.broker.protocol=" + used.Protocol,
		Advice:  "it selects listener " + used.Name + " here and listener " + onKafka.Name + " on Kafka, so name one in inter.broker.listener.name instead",
	}}
}

// hasRunIn reports whether a data directory has files that a running Barnabas wrote. A directory taken over from Kafka has
// none, and Kafka has been enforcing the settings until now. The marker of an image's variables precedes the first start.
func hasRunIn(fsys vfs.FS, dir string) bool {
	infos, _ := fsys.ReadDir(dir) // A directory that cannot be read is reported when it is opened.
	return slices.ContainsFunc(infos, func(i vfs.Info) bool {
		return !i.Dir && strings.HasPrefix(i.Name, "barnabas-") && i.Name != config.KafkaVariablesMarker
	})
}

// reportUnenforced logs what the cluster's metadata adds to the settings that [CheckEnforceable] has seen. Those cannot stop
// the start, because only a running cluster can remove them.
func (a *Auth) reportUnenforced(c *config.Broker) {
	for _, u := range unenforced(c, true) {
		a.opts.Log.Error("a security setting is configured but not enforced", "setting", u.Setting, "action", u.Advice)
	}
	for _, l := range c.AllListeners() {
		if suites := c.TLS(l.Name).UnlistedTLS13Suites(); l.Encrypted() && len(suites) > 0 {
			a.opts.Log.Warn("ssl.cipher.suites does not restrict TLS 1.3", "listener", l.Name, "unlisted", strings.Join(suites, ","),
				"action", "list these suites too, or list suites of TLS 1.2 and set ssl.enabled.protocols=TLSv1.2")
		}
	}
}
