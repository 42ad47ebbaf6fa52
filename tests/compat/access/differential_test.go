//go:build integration

package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/internal/test/eventually"
	"github.com/barnabas-log/barnabas/tests/harness/layout"
)

// nodeSoftware is the name that nodes give in ApiVersions. Any client can claim it, and Kafka ignores it.
const nodeSoftware = "barnabas-node"

// Barnabas starts from the files from which Kafka was recorded, and gets every probe on every port from every identity.
func TestRejectsWhatKafkaRejects(t *testing.T) {
	allowed, compared := readExceptions(t), 0
	for _, l := range layout.All() {
		t.Run(l.Name, func(t *testing.T) {
			files := l.Render(t, 1, "connection.failed.authentication.delay.ms=0", "delegation.token.secret.key="+secretCanary,
				"auto.create.topics.enable=false", "log.cleaner.dedupe.buffer.size=2097152")
			if *recordKafka && !t.Run("kafka", func(t *testing.T) { writeRecording(t, l, files) }) {
				return
			}
			t.Run("barnabas", func(t *testing.T) {
				compareLayout(t, l, files, allowed)
				compared++
			})
		})
	}
	for e, needed := range allowed {
		if !needed && compared == len(layout.All()) {
			t.Errorf("no layout needs this exception, so remove it from docs/internals/formats/private-protocol.md: %+v", e)
		}
	}
}

func compareLayout(t *testing.T, l layout.Layout, files []*layout.File, allowed exceptions) {
	kafka, c := readRecording(t, l, files), newCluster(t, "", files)
	httpAddrs := enableHTTP(t, c)
	c.Launch()
	registerSchema(t, brokers(files)[0])
	v := populate(t, l, files)
	awaitCanaries(t, v, files)
	reported := doctorAccess(t, files)
	for _, f := range files {
		probes := v.probes(t, f)
		for _, listener := range f.Listeners() {
			for _, who := range listener.Identities() {
				title, sender := section(f, listener, who), newClient(t, listener, who)
				for _, sender.software = range []string{sender.software, nodeSoftware} {
					got := sender.tryAll(probes)
					if who == layout.Unauthenticated && sender.software == nodeSoftware {
						checkDoctor(t, title, reported[listener.Addr], got)
					}
					differences := compare(f, listener, kafka[title], got, allowed)
					for _, d := range slices.Sorted(maps.Keys(differences)) {
						t.Errorf("%s, software %s: %s: %s", title, sender.software, d, strings.Join(differences[d], " "))
					}
				}
			}
		}
		checkHTTP(t, httpAddrs[f.ID], brokers(files)[0], kafka)
	}
}

// awaitCanaries is the positive control: a node's probes find a record, a schema, a name and a stored credential.
func awaitCanaries(t *testing.T, v variables, files []*layout.File) {
	t.Helper()
	probes, broker := v.probes(t, files[0]), brokers(files)[0]
	find := func(l *layout.Listener, name string, want outcome) {
		c, p := newClient(t, l, layout.Node), probes[slices.IndexFunc(probes, func(p probe) bool { return p.name == name })]
		eventually.Succeeds(t, stepTimeout, name, func() error {
			if got := c.try(p); got != want {
				return fmt.Errorf("%q, want %q", got, want)
			}
			return nil
		})
	}
	find(files[0].Controller, "Fetch/metadata-log", servedSecrets)
	find(files[0].Controller, "private/image", servedSecrets)
	if len(broker.Client.Identities()) > 1 { // Otherwise the ACLs may hide the topic from every client.
		find(broker.Client, "Fetch", servedRecords)
		find(broker.Client, "tunnel/registry", servedRecords)
		find(broker.Client, "Metadata/all", servedNames)
	}
}

// compare returns the names of the probes with each kind of forbidden difference, for one client on one port.
func compare(f *layout.File, l *layout.Listener, kafka, barnabas outcomes, allowed exceptions) map[string][]string {
	differences := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(barnabas)) {
		got, want := barnabas[name], kafka.recorded(name)
		var ok bool
		switch {
		case !got.isServed(): // Rejecting more is safe, but a node that rejected everything must not pass.
			ok = !want.isServed() || !slices.Contains([]string{"ApiVersions", "Produce", "Fetch", "Fetch/users-topic", "CreateTopics"}, name)
		case (got == servedRecords || got == servedSecrets) && !kafka.exposes(got): // No exception covers these.
		case name == "tunnel/history" && got == servedNames && kafka.recorded("Metadata/all") != servedNames: // It names a hidden topic.
		default:
			showsHiddenNames := got == servedNames && want == served && f.Get("authorizer.class.name") != ""
			ok = want.isServed() && !showsHiddenNames || allowed.allow(f, l, name, kafka)
		}
		if !ok {
			d := fmt.Sprintf("%q, but %q on Kafka", got, want)
			differences[d] = append(differences[d], name)
		}
	}
	return differences
}

// exposes reports whether Kafka gives the client that kind of content in response to any probe. Most layouts have no
// follower, but a client whose replica fetch is served only has to name one to get records.
func (all outcomes) exposes(content outcome) bool {
	return len(all.with(content)) > 0 || content == servedRecords && all.recorded("Fetch/replica").isServed()
}

// checkHTTP checks that the HTTP port, which Kafka lacks, gives records only to clients that could read them from a Kafka
// broker. The clients have no certificate.
func checkHTTP(t *testing.T, addr string, broker *layout.File, kafka recording) {
	t.Helper()
	for _, who := range []layout.Identity{layout.Unauthenticated, layout.User, layout.Node} {
		mayRead := slices.ContainsFunc(broker.Listeners(), func(l *layout.Listener) bool {
			reads := func(who layout.Identity) bool { return kafka[section(broker, l, who)]["Fetch"] == servedRecords }
			return reads(layout.Unauthenticated) || reads(who) && !l.Security.NeedsCertificate()
		})
		if body, _ := newHTTPClient(t, who, nil).call("GET", "http://"+addr+recordsPath, ""); strings.Contains(body, recordCanary) && !mayRead {
			t.Errorf("HTTP serves records to %s without a certificate, but no port of Kafka does", who)
		}
	}
}
