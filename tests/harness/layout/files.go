package layout

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// ClusterID is the id with which [File.FormatArgs] formats a node.
const ClusterID = "bGlzdGVuZXItbGF5b3V0cw"

// Listener is a port of one node.
type Listener struct {
	Name     string
	Addr     string
	Security Security

	keys *keystores
}

// File is the server.properties of one node.
type File struct {
	ID         int
	Path, Data string // The file, and the data directory that it names.
	// A listener is nil if the node lacks its role. Client and InterBroker are equal if the layout shares them.
	Client, InterBroker, Controller *Listener

	lines []string
}

// Render writes certificates and the files of a cluster, in the order of the node ids, which start at 1. The size counts
// neither a dedicated controller nor an extra broker. Further settings, as key=value, go into every file.
func (l Layout) Render(t *testing.T, size int, further ...string) (files []*File) {
	t.Helper()
	dir, count := t.TempDir(), size
	keys := newKeystores(t, dir)
	listen := func(name string, s Security) *Listener { return &Listener{name, node.FreeAddr(t), s, keys} }
	if l.Topology != Combined {
		count++
	}
	var voters []string
	for id := 1; id <= count; id++ {
		f := &File{ID: id, Path: filepath.Join(dir, fmt.Sprint("server-", id, ".properties")), Data: filepath.Join(dir, fmt.Sprint("data-", id))}
		if id > 1 || l.Topology != Dedicated {
			f.Client = listen("CLIENT", l.Client)
			if f.InterBroker = f.Client; l.InterBroker != Shared {
				f.InterBroker = listen("INTERNAL", l.InterBroker)
			}
		}
		if id == 1 || l.Topology != Dedicated && id <= size {
			f.Controller = listen("CONTROLLER", l.Controller)
			voters = append(voters, fmt.Sprint(id, "@", f.Controller.Addr))
		}
		files = append(files, f)
	}
	for _, f := range files {
		f.Set(t, slices.Concat(f.nodeSettings(voters), l.securitySettings(f), keys.settings(), l.Authorization.settings(), internalTopicSettings(size), further)...)
	}
	return files
}

// Listeners returns each of the node's listeners once.
func (f *File) Listeners() []*Listener {
	return slices.DeleteFunc(slices.Compact([]*Listener{f.Client, f.InterBroker, f.Controller}), func(l *Listener) bool { return l == nil })
}

// Get returns the value of a setting, or "".
func (f *File) Get(key string) string {
	for _, line := range f.lines {
		if value, ok := strings.CutPrefix(line, key+"="); ok {
			return value
		}
	}
	return ""
}

// Set adds or replaces settings, given as key=value, and writes the file.
func (f *File) Set(t *testing.T, settings ...string) {
	t.Helper()
	for _, s := range settings {
		key, _, _ := strings.Cut(s, "=")
		f.lines = append(slices.DeleteFunc(f.lines, func(line string) bool { return strings.HasPrefix(line, key+"=") }), s)
	}
	if err := os.WriteFile(f.Path, []byte(f.Text()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Text returns the content of the file.
func (f *File) Text() string { return strings.Join(f.lines, "\n") + "\n" }

// FormatArgs returns the arguments of kafka-storage or barnabas that format the node, with the SCRAM users.
func (f *File) FormatArgs() []string {
	args := []string{"format", "--cluster-id", ClusterID, "--config", f.Path}
	if f.Controller != nil {
		for _, who := range []Identity{User, Node} {
			args = append(args, "--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", SCRAMTLS.Mechanism(), who, who.Password()))
		}
	}
	return args
}

func (f *File) nodeSettings(voters []string) []string {
	var roles, listeners, ofBroker []string
	for _, l := range f.Listeners() {
		listeners = append(listeners, l.Name+"://"+l.Addr)
	}
	advertised := listeners
	if f.Controller != nil {
		roles, advertised = append(roles, "controller"), listeners[:len(listeners)-1]
	}
	if f.Client != nil {
		roles = slices.Insert(roles, 0, "broker")
		ofBroker = []string{"advertised.listeners=" + strings.Join(advertised, ","), "inter.broker.listener.name=" + f.InterBroker.Name}
	}
	return append([]string{
		fmt.Sprint("node.id=", f.ID),
		"process.roles=" + strings.Join(roles, ","),
		"log.dirs=" + f.Data,
		"controller.quorum.voters=" + strings.Join(voters, ","),
		"controller.listener.names=CONTROLLER",
		"listeners=" + strings.Join(listeners, ","),
	}, ofBroker...)
}

func (l Layout) securitySettings(f *File) (settings []string) {
	listeners := f.Listeners()
	if f.Controller == nil { // A broker needs the settings of the controller listener to connect to it.
		listeners = append(listeners, &Listener{Name: "CONTROLLER", Security: l.Controller})
	}
	var protocols, mechanisms []string
	for _, each := range listeners {
		protocols = append(protocols, each.Name+":"+each.Security.protocol())
		if each.Security.NeedsCertificate() {
			settings = append(settings, each.prefix()+"ssl.client.auth=required")
		}
		mechanism := each.Security.Mechanism()
		if mechanism == "" {
			continue
		}
		mechanisms = append(mechanisms, mechanism)
		login := Node
		switch {
		case each == f.InterBroker:
			settings = append(settings, "sasl.mechanism.inter.broker.protocol="+mechanism)
		case each == f.Client:
			login = Unauthenticated
		default:
			settings = append(settings, "sasl.mechanism.controller.protocol="+mechanism)
		}
		settings = append(settings, each.prefix()+"sasl.enabled.mechanisms="+mechanism, each.JAAS(login))
	}
	if slices.Sort(mechanisms); len(mechanisms) > 0 {
		settings = append(settings, "sasl.enabled.mechanisms="+strings.Join(slices.Compact(mechanisms), ","))
	}
	return append(settings, "listener.security.protocol.map="+strings.Join(protocols, ","))
}

func (l *Listener) prefix() string { return "listener.name." + strings.ToLower(l.Name) + "." }

// JAAS returns the JAAS setting of a SASL listener on which the node itself authenticates as login.
func (l *Listener) JAAS(login Identity) string {
	line := "scram.ScramLoginModule required"
	if l.Security != SCRAMTLS {
		line = fmt.Sprintf("plain.PlainLoginModule required user_%s=%q user_%s=%q", User, User.Password(), Node, Node.Password())
	}
	if login != Unauthenticated {
		line += fmt.Sprintf(" username=%q password=%q", login, login.Password())
	}
	return l.prefix() + strings.ToLower(l.Security.Mechanism()) + ".sasl.jaas.config=org.apache.kafka.common.security." + line + ";"
}

func (a Authorization) settings() []string {
	if a == NoAuthorizer {
		return nil
	}
	superUsers := Node.Principals()
	if a == AnonymousSuperUser {
		superUsers = append(superUsers, Unauthenticated.Principals()...)
	}
	return []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=" + strings.Join(superUsers, ";"),
		fmt.Sprint("allow.everyone.if.no.acl.found=", a == AllowEveryone),
	}
}

// internalTopicSettings gives each broker one partition of each internal topic to lead.
func internalTopicSettings(brokers int) (settings []string) {
	for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
		settings = append(settings, fmt.Sprint(topic, ".num.partitions=", brokers), fmt.Sprint(topic, ".replication.factor=", brokers))
	}
	majority := brokers/2 + 1
	return append(settings, fmt.Sprint("transaction.state.log.min.isr=", majority), fmt.Sprint("share.coordinator.state.topic.min.isr=", majority),
		"group.initial.rebalance.delay.ms=0")
}
