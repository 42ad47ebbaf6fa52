//go:build integration

package manual

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// exampleBackup is the name that the manual gives to a backup.
const exampleBackup = "2026-11-21T030000"

var (
	// changeOfUser matches what needs the system user barnabas, which the test's machine lacks.
	changeOfUser = regexp.MustCompile(`sudo (-u barnabas )?|-o \w+ -g barnabas `)
	ownKeystore  = regexp.MustCompile(`node\d\.pem`)
)

// onNode adapts a command or a file to a node, which has a directory in place of a machine of its own.
func (o *operator) onNode(id int, text string) string {
	n := o.nodes[id]
	root := filepath.Dir(n.Data)
	text = changeOfUser.ReplaceAllString(text, "")
	text = ownKeystore.ReplaceAllString(text, fmt.Sprintf("node%d.pem", id))
	return strings.NewReplacer("/var/lib/barnabas", n.Data, "/etc/barnabas", root, "/backup", root+"/backup",
		"barnabas format", cmp.Or(n.Program, "barnabas")+" format").Replace(text)
}

// on returns a step that runs a command on each of some nodes, and does the work of systemctl.
func (o *operator) on(ids ...int) func(command) {
	return func(c command) {
		o.t.Helper()
		var starting []*node.Node
		for _, id := range ids {
			action, isSystemctl := strings.CutPrefix(c.line, "sudo systemctl ")
			if !isSystemctl {
				o.run(command{o.onNode(id, c.line), c.output})
				continue
			}
			switch action, _, _ = strings.Cut(action, " barnabas"); action {
			case "start", "enable --now":
				starting = append(starting, o.nodes[id])
			case "stop", "disable --now":
				o.nodes[id].Stop()
			case "restart":
				o.nodes[id].Restart()
			default:
				o.t.Fatalf("%s: the test cannot imitate this", c.line)
			}
		}
		node.StartAll(starting...)
	}
}

// install prepares a node with the server.properties of the secured cluster. It does not start the node.
func (o *operator) install(id int, program string) {
	key, err := os.ReadFile(filepath.Join(o.dir, "cluster.key"))
	must(o.t, err)
	file := forNode(id, strings.Join(o.section("deploy.md", "Bootstrap three nodes").settings, "\n"))
	o.nodes[id] = node.New(o.t, regexp.MustCompile(`http.listen=.*`).FindString(file)) // Otherwise the harness turns HTTP off.
	o.nodes[id].Program = program
	file = strings.Replace(o.onNode(id, file), "=KEY", "="+strings.TrimSpace(string(key)), 1)
	o.nodes[id].SetProperties(file + "\ngroup.initial.rebalance.delay.ms=0\noffsets.topic.num.partitions=3\n")
}

// installAnother creates the certificate of a further node, and prepares that node.
func (o *operator) installAnother(id int) {
	ignore := func(command) {}
	o.follow("deploy.md", "Create the certificates and secrets", steps{
		"-out ca.pem":  ignore,
		"openssl rand": ignore,
		"for n in":     func(c command) { o.sh(strings.Replace(c.line, "1 2 3", fmt.Sprint(id), 1)) },
	})
	o.install(id, "")
}
