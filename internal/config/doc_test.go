package config

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the configuration pages in docs/")

// The configuration pages are generated from the tables that the broker uses.
func TestConfigurationPages(t *testing.T) {
	for name, want := range map[string]string{"configuration.md": configurationPage(), "ignored-settings.md": ignoredPage()} {
		file := "../../docs/" + name
		if *rewrite {
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		got, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if string(got) != want {
			t.Errorf("docs/%s is not what the tables say: run go test ./internal/config -rewrite", name)
		}
	}
}

// common returns the most frequently changed settings, topic settings first.
func common() []string {
	return strings.Fields("retention.ms retention.bytes cleanup.policy segment.bytes max.message.bytes compression.type durability message.timestamp.type " +
		"log.dirs listeners advertised.listeners node.id num.partitions auto.create.topics.enable log.retention.hours log.retention.disk.percent " +
		"message.max.bytes offsets.retention.minutes group.initial.rebalance.delay.ms connections.max.idle.ms log.level http.listen")
}

const pageHead = `# Configuration

*Generated from the tables of internal/config by its test (` + "`go test ./internal/config -rewrite`" + `): change them, not this page.*

Barnabas uses Kafka's setting names, and the defaults of Apache Kafka 4.4.0 unless a description says otherwise. These settings are changed most often:

`

const sources = `
    barnabas serve -o num.partitions=3                            # a broker's key, when it starts
    barnabas config set broker --default log.retention.ms=24h     # while it runs, where that is possible
    barnabas topic create trips -c retention.ms=86400000          # a topic's key
    barnabas config describe broker                               # what is in force, and where it comes from

## Where a value comes from

Dynamic settings, changed at runtime, take precedence. Otherwise the first of these sources applies:

1. a flag of ` + "`barnabas serve`" + ` (` + "`--data-dir`" + ` is log.dirs, ` + "`--node-id`" + ` is node.id, ` + "`--http`" + ` is http.listen);
2. ` + "`-o key=value`" + `;
3. the environment: BARNABAS_ and the key in capitals with underscores, as in BARNABAS_LOG_DIRS or
   BARNABAS_LISTENER_NAME_OUT_PLAIN_SASL_JAAS_CONFIG; also BARNABAS_DATA_DIR,
   BARNABAS_LISTEN, BARNABAS_ADVERTISE and BARNABAS_HTTP. An empty variable counts as absent;
4. the file of ` + "`--config`" + `: YAML if it ends in .yaml or .yml (flat, the same keys, lists as lists or with commas), else Kafka's
   server.properties. Without a file, [the variables of Kafka's images](operating/kafka-images.md);
5. with CHAIN_NAME, [the variables of Vonnegut](operating/chains.md);
6. the default.

Unknown keys are errors in YAML, in flags and in ` + "`-o`" + `. In a server.properties file, unknown keys and those that do not apply to
Barnabas are named in one warning, so that a file made for Kafka starts. ` + "`--listen`" + ` and ` + "`--advertise`" + ` make PLAINTEXT
listeners; listeners and advertised.listeners, wherever they are set, take precedence. Where Kafka has several keys for one value (log.dirs
and log.dir, the units of log.retention and log.roll), the highest-precedence source that sets one of them overrides all of them in lower sources.

Times and sizes may have units, as in 7d and 64MiB, except in a server.properties file, which must stay readable by Kafka.

Values may come from files, directories and the environment, as ` + "`${file:/run/secrets/broker:key}`" + `, through Kafka's config.providers.

In the tables below, keys marked † are specific to Barnabas, and those marked * are partly supported: some values or effects are missing.
Kafka settings without effect are on [a separate page](ignored-settings.md).
`

const brokerIntro = `*Changeable* is Kafka's update mode. For *cluster-wide* settings, ` + "`IncrementalAlterConfigs`" + ` can change the value for all brokers (the broker
resource with an empty name) or for one broker. *Per-broker* settings can be changed only for one broker, and *read-only* ones only in the static configuration. A dynamic
change takes effect at once, unless the description says otherwise, and survives a restart.

Settings that only give the default of a [topic](#topics) or [group](#groups) setting are in those tables, with their update mode.

`

func configurationPage() string {
	var b strings.Builder
	b.WriteString(pageHead + "`" + strings.Join(common(), "`, `") + "`.\n")
	b.WriteString(sources + "\n## Topics\n\nA topic inherits an unset setting from the first broker setting in the last column that has a value.\n\n")
	resourceTable(&b, TopicKeys())
	b.WriteString("\n## Broker\n\n" + brokerIntro + "| Key | Type | Default | Changeable | What it does |\n|---|---|---|---|---|\n")
	for _, k := range byName(BrokerKeys()) {
		if hasEffect(k) && !isGroupBound(k) && !isOnlyDefault(k) {
			fmt.Fprintf(&b, "| %s | %s | %s | %s | %s |\n", mark(k), strings.ToLower(k.Type.String()), defaultText(k), k.Update, k.Doc)
		}
	}
	b.WriteString("\n## Groups\n\nA group inherits an unset setting from the broker setting in the last column.\n\n")
	resourceTable(&b, GroupKeys())
	b.WriteString("\nThese read-only broker settings bound a group's own values. They are shown with their defaults.\n\n")
	for _, k := range byName(BrokerKeys()) {
		if hasEffect(k) && isGroupBound(k) {
			fmt.Fprintf(&b, "    %s=%s\n", k.Name, k.Default)
		}
	}
	b.WriteString("\n## Client metrics\n\nThese settings define a subscription to client metrics (KIP-714).\n\n")
	resourceTable(&b, ClientMetricsKeys())
	return b.String()
}

func isGroupBound(k Key) bool {
	return strings.Contains(k.Doc, "bound of a") && strings.Contains(k.Doc, "group's own")
}

// isOnlyDefault reports whether the row of a topic or group setting says everything about the broker setting k.
func isOnlyDefault(k Key) bool {
	return slices.ContainsFunc(slices.Concat(TopicKeys(), GroupKeys()), func(heir Key) bool {
		return hasEffect(heir) && len(heir.Synonyms) == 1 && heir.Synonyms[0].Name == k.Name &&
			heir.Type == k.Type && defaultText(heir) == defaultText(k)
	})
}

func hasEffect(k Key) bool { return k.Status == Works || k.Status == Partial }

// resourceTable writes the table of settings for a resource type, such as topics.
func resourceTable(b *strings.Builder, keys []Key) {
	b.WriteString("| Key | Type | Default | What it does | From the broker |\n|---|---|---|---|---|\n")
	for _, k := range byName(keys) {
		if hasEffect(k) {
			fmt.Fprintf(b, "| %s | %s | %s | %s | %s |\n", mark(k), strings.ToLower(k.Type.String()), defaultText(k), k.Doc, synonyms(k))
		}
	}
}

func synonyms(k Key) string {
	var from []string
	for _, s := range k.Synonyms {
		if parent, ok := LookupBrokerKey(s.Name); ok && isOnlyDefault(parent) {
			from = append(from, fmt.Sprintf("%s (%s)", s.Name, parent.Update))
		} else {
			from = append(from, s.Name)
		}
	}
	return strings.Join(from, ", ")
}

const ignoredHead = `# Kafka settings without effect

*Generated in the same way as the [configuration page](configuration.md).*

Barnabas accepts and reports these settings, so that a file made for Kafka starts, unless it names a
[security plugin](operating/access.md#java-plugins). ` + "`barnabas config describe broker 1 KEY --docs`" + ` describes a setting.
`

func ignoredPage() string {
	list := func(status Status) (text string) {
		for _, k := range byName(slices.Concat(BrokerKeys(), TopicKeys(), GroupKeys(), ClientMetricsKeys())) {
			if k.Status == status {
				text += "    " + k.Name + "\n"
			}
		}
		return text
	}
	return ignoredHead + "\n## Not implemented\n\n" +
		"Most belong to Kerberos, OAUTHBEARER client assertions, Kafka's plugins for tiered storage and two-phase commit.\n" +
		"The rest tune features that work without them.\n\n" + list(Later) +
		"\n## Not applicable\n\nThese configure the JVM, Java plugins, or internals that Barnabas implements differently.\n\n" + list(NotApplicable)
}

func byName(keys []Key) []Key {
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Compare(a.Name, b.Name) })
	return keys
}

func mark(k Key) string {
	switch {
	case k.Ours:
		return k.Name + " †"
	case k.Status == Partial:
		return k.Name + " *"
	}
	return k.Name
}

func defaultText(k Key) string {
	switch {
	case !k.HasDefault:
		return "–"
	case k.Default == "":
		return "(empty)"
	}
	return "`" + k.Default + "`"
}
