//go:build integration

package manual

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// One cluster goes through all procedures, so each also starts from what the earlier ones have left.
func TestOperateTheSecuredCluster(t *testing.T) {
	previous := node.Released(t, node.Previous)
	o := newOperator(t)
	if o == nil {
		return
	}
	defer o.killAll()
	o.deploySecured(previous)
	o.sh("barnabas group reset-offsets billing --topic orders --to-earliest") // Only partitions with an offset count as lag.
	o.sh(asShop("consume orders --group billing -n 400"))
	o.checkSecured()

	o.upgrade()
	o.checkSecured()
	o.setQuota()
	o.restartNodes()
	o.replaceNode()
	o.checkSecured()
	o.backUpAndRestore()
	o.checkSecured()
	o.await("barnabas quota list", "shop")

	o.installAnother(4)
	o.follow("nodes.md", "Add a node", steps{"sudo": o.on(4)})
	o.follow("nodes.md", "Move a partition or change the replication factor", nil)
	o.follow("nodes.md", "Balance the cluster", nil)
	o.follow("nodes.md", "Cancel moves", nil)
	o.follow("nodes.md", "Pin leaders to racks", nil)
	o.follow("nodes.md", "Decommission a node", steps{
		"sudo":    o.on(3),
		"drain 3": func(c command) { o.run(command{c.line, "40 of 40 partitions moved off node 3"}) },
	})
	for _, id := range []int{1, 2, 4} {
		o.follow("upgrade.md", "Roll back an upgrade", steps{"dpkg": o.installPackage(id, previous)})
	}
	o.checkSecured()
}

// deploySecured builds the cluster that the other pages start from. Its nodes run a program, or today's binary if that is "".
func (o *operator) deploySecured(program string) {
	o.follow("deploy.md", "Create the certificates and secrets", nil)
	for id := 1; id <= 3; id++ {
		o.install(id, program)
	}
	o.follow("deploy.md", "Bootstrap three nodes", steps{"sudo": o.on(1, 2, 3)})
	o.follow("deploy.md", "Connect as the administrator", nil)
	o.follow("deploy.md", "Add an application's user", nil)
	o.follow("deploy.md", "Serve the console and the schema registry", steps{
		"curl": func(c command) { o.sh(strings.Replace(c.line, "admin", "admin:$(cat admin.password)", 1)) },
	})
}

// asShop returns a command line that runs a barnabas command as the application's user.
func asShop(arguments string) string {
	return "BARNABAS_PASSWORD=$(cat shop.password) barnabas " + arguments + " -b kafka-2.example.com:9092 --ca ca.pem --user shop"
}

// checkSecured checks that the records and the group's offsets are there, and that every port rejects what it must.
func (o *operator) checkSecured() {
	o.t.Helper()
	o.sh("diff <(seq 1000) <(" + asShop("consume orders --from-beginning") + " | sort -n)")
	o.sh("barnabas group lag billing 2>&1 | grep 'The lag is 600 records'")
	const list = "barnabas topic list --timeout 2s -b "
	for line, reason := range map[string]string{
		list + "kafka-2.example.com:9092":             "TLS",
		list + "kafka-2.example.com:9092 --ca ca.pem": "SASL",
		list + "10.0.0.2:9093":                        "10.0.0.2:9093",
		"BARNABAS_PASSWORD=wrong " + list + "kafka-2.example.com:9092 --ca ca.pem --user shop": "SASL_AUTHENTICATION_FAILED",
		"echo 1 | " + asShop("produce payroll"):                                                "TOPIC_AUTHORIZATION_FAILED",
		"curl -fsS --cacert ca.pem https://kafka-2.example.com:9644/subjects":                  "401",
		"curl -fsS --cacert ca.pem https://kafka-2.example.com:9644/metrics":                   "401",
		"curl -fsS http://kafka-2.example.com:9644/ready":                                      "400",
	} {
		if out, err := o.output(line); err == nil || !strings.Contains(out, reason) {
			o.t.Errorf("%s: want a failure with %q, got %v:\n%s", line, reason, err, out)
		}
	}
}

// installPackage returns a step that does what dpkg does on a node: it replaces the binary and restarts the broker.
func (o *operator) installPackage(id int, program string) func(command) {
	return func(command) {
		o.nodes[id].Program = program
		o.nodes[id].Restart()
	}
}

func (o *operator) upgrade() {
	for id := 1; id <= 3; id++ {
		o.follow("upgrade.md", "Perform a rolling upgrade", steps{
			"dpkg": o.installPackage(id, ""),
			"doctor": func(c command) {
				if id == 3 {
					o.run(c)
				}
			},
		})
	}
}

// setQuota checks that the quota holds back its user, and not the administrator.
func (o *operator) setQuota() {
	const (
		load      = "printf '%0100000d\\n' $(seq 150) | " // The quota of 1 MiB/s allows a burst of ten seconds.
		produce   = "produce load -X compression.type=none"
		throttled = `curl -fsS --cacert ca.pem -u prometheus:PASSWORD 'https://kafka-[1-3].example.com:9644/metrics' |
			awk '/^barnabas_quota_throttled_answers_total.*producer_byte_rate/ { n += $2 } END { print (n ? "throttled" : "free") }'`
	)
	o.sh("barnabas topic create load -p 1 && barnabas acl allow shop write topic load")
	o.follow("sizing.md", "Set a quota", nil)
	o.sh(load + "barnabas " + produce)
	o.run(command{throttled, "free"})
	o.sh(load + asShop(produce))
	o.run(command{throttled, "throttled"})
	o.sh("barnabas topic delete load --yes")
}

func (o *operator) restartNodes() {
	o.follow("nodes.md", "Perform a rolling restart", steps{"sudo": o.on(3)})
	o.sh("barnabas cluster demote 2")
	for _, id := range []int{1, 2} {
		o.nodes[id].Restart()
		o.sh("barnabas cluster status --wait 2m --allow-demoted")
	}
	o.sh("barnabas cluster demote 2 --end")
	o.sh("barnabas cluster status --wait 2m")
	o.follow("nodes.md", "Take a node down for longer", nil)
}

func (o *operator) replaceNode() {
	o.follow("nodes.md", "Replace a node or its disk", steps{"sudo": func(c command) {
		o.on(2)(c)
		if strings.Contains(c.line, "systemctl stop") {
			must(o.t, os.RemoveAll(o.nodes[2].Data))
		}
	}})
	o.sh(o.onNode(2, "barnabas log verify /var/lib/barnabas/orders-{0,1,2}"))
}

// backUpAndRestore lets each node's first copy fail without the records. A restore that used that copy would lose them.
func (o *operator) backUpAndRestore() {
	const failingCopy = `cp() { command cp "$@"; rm -r "${@: -1}"/orders-*; return 1; }; `
	o.follow("backup.md", "Take a backup", steps{"cp -a": func(c command) {
		for id := 1; id <= 3; id++ {
			if out, err := o.output(failingCopy + o.onNode(id, c.line)); err == nil {
				o.t.Fatalf("%s hides the failure of the copy:\n%s", c.line, out)
			}
			o.sh(o.onNode(id, `test -e /backup/.new/meta.properties && test -z "$(ls /backup)"`))
			o.await(fmt.Sprintf("(%s\n) && echo copied", o.onNode(id, c.line)), "copied")
			o.sh(o.onNode(id, "mv -T /backup/* /backup/"+exampleBackup))
		}
	}})
	o.sh("barnabas topic delete orders --yes && barnabas user remove shop")
	o.killAll()
	o.follow("backup.md", "Restore a whole cluster", steps{"sudo": o.on(1, 2, 3)})
}

func TestRecoverFromQuorumLoss(t *testing.T) {
	o := newOperator(t)
	if o == nil {
		return
	}
	defer o.killAll()
	o.deploySecured("")
	installFiles := func(id int) {
		o.installAnother(id)
		o.sh(o.onNode(id, "cp node1.pem /etc/barnabas/broker.pem && cp ca.pem /etc/barnabas"))
	}
	startWith := func(id int, join string) {
		o.sh(o.onNode(id, "sed -i '/^cluster.join=/d; /^cluster.bootstrap.expect=/d' /etc/barnabas/server.properties"))
		o.sh(o.onNode(id, "echo "+join+" >> /etc/barnabas/server.properties"))
		o.nodes[id].Again()
	}
	installFiles(4)
	o.nodes[4].Again()
	o.sh("barnabas cluster status --wait 1m")
	o.nodes[1].Kill()
	o.nodes[2].Kill()
	o.sh(`sed -i 's/\[.*\]/[kafka-3.example.com:9092, kafka-4.example.com:9092]/' ~/.config/barnabas/config.yaml`)
	o.follow("backup.md", "Recover from quorum loss", steps{
		"cluster status": func(c command) {
			if c.output == "" {
				o.run(c)
				return
			}
			o.await(c.line, "no controller") // Without a controller, the command exits with an error.
			o.killAll()
		},
		"--lost": func(c command) {
			o.on(4)(c)
			startWith(4, "")
		},
		"--join": func(c command) {
			o.on(3)(command{line: "BARNABAS_PASSWORD=$(cat admin.password) " + c.line})
			startWith(3, "cluster.join=10.0.0.4:9093")
			installFiles(5)
			startWith(5, "cluster.join=10.0.0.4:9093")
		},
	})
	o.checkOrders()
}
