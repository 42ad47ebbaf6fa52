package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// zoneRoundTrip is the round trip between availability zones, in real time.
const zoneRoundTrip = time.Millisecond

func stretched(d time.Duration) time.Duration { return d * time.Duration(*stretch) }

// cloudCluster has a volume for each node, and a link between zones in front of each listener.
type cloudCluster struct {
	cluster
	volumes []*volume
	links   []net.Listener
}

// start starts three nodes of a Barnabas binary, or of Kafka if binary is empty. The caller must call remove.
func (c *cloudCluster) start(binary string) (err error) {
	// The first half is for clients and replication, the second for the controllers.
	var ports [2 * clusterSize]int
	var advertised [2 * clusterSize]string
	for i := range ports {
		port, link, err := openLink(stretched(zoneRoundTrip))
		if err != nil {
			return err
		}
		ports[i], advertised[i], c.links = port, link.Addr().String(), append(c.links, link)
	}
	var voters []string
	for i, addr := range advertised[clusterSize:] {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, addr))
	}
	for i := range clusterSize {
		home := filepath.Join(*dir, fmt.Sprint("cloud-", i))
		v := &volume{dir: filepath.Join(home, "volume")}
		c.volumes = append(c.volumes, v)
		if err := v.create(*cloud); err != nil {
			return err
		}
		cmd, err := nodeCommand(binary, home, ports[i], ports[clusterSize+i], []string{
			fmt.Sprint("node.id=", i+1), "controller.quorum.voters=" + strings.Join(voters, ","), "log.dirs=" + filepath.Join(v.dir, "data"),
			fmt.Sprintf("advertised.listeners=PLAINTEXT://%s,CONTROLLER://%s", advertised[i], advertised[clusterSize+i]),
		})
		b := newBroker("cloud", advertised[i], binary != "")
		if err == nil {
			err = b.Start(cmd)
		}
		if err != nil {
			return err
		}
		c.cluster = append(c.cluster, b)
	}
	return c.awaitHealthy()
}

func nodeCommand(binary, home string, port, controller int, settings []string) (*exec.Cmd, error) {
	if binary == "" {
		return kafkaNode(home, port, controller, settings)
	}
	file := filepath.Join(home, "server.properties")
	err := os.WriteFile(file, []byte(kafka.Properties(home, port, controller, settings...)), 0o644)
	return exec.Command(binary, node.Serve{Config: file}.Args()...), err
}

func (c *cloudCluster) awaitHealthy() error {
	for _, b := range c.cluster {
		if err := barnabas("cluster", "status", "--wait", "5m", "-b", b.addr); err != nil {
			return err
		}
	}
	return nil
}

// cutPower cuts the power of all nodes, and returns the time from their start until all partitions are in sync.
func (c *cloudCluster) cutPower() (time.Duration, error) {
	for _, v := range c.volumes {
		v.poweredOff.Store(true)
	}
	c.kill()
	for _, v := range c.volumes {
		if err := v.powerOn(); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	for _, b := range c.cluster {
		if err := b.Again(); err != nil {
			return 0, err
		}
	}
	err := c.awaitHealthy()
	return time.Since(began), err
}

func (c *cloudCluster) remove() {
	c.kill()
	for _, l := range c.links {
		l.Close()
	}
	for _, v := range c.volumes {
		v.remove()
	}
}
