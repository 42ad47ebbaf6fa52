package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/barnabas-log/barnabas/tests/harness/cgroup"
	"github.com/barnabas-log/barnabas/tests/harness/kafka"
	"github.com/barnabas-log/barnabas/tests/harness/node"
)

// member describes a node that gets the same server.properties on Barnabas and on Kafka.
type member struct {
	binary           string // It is empty for Kafka.
	home, addr       string
	port, controller int // The ports on 127.0.0.1, unless the settings have listeners.
	settings         []string

	logsToFile bool            // The log goes to node.log in home.
	memory     *cgroup.Group   // It may be nil.
	namespace  *node.Namespace // It may be nil.
}

// add starts a node. It does not wait, because the node needs a majority of voters to become ready.
func (c *cluster) add(m member) (*broker, error) {
	cmd, err := m.command()
	if err != nil {
		return nil, err
	}
	if m.memory != nil {
		cmd = m.memory.Command(cmd)
	}
	if m.logsToFile {
		if cmd.Stderr, err = os.Create(filepath.Join(m.home, "node.log")); err != nil { // It stays open for restarts.
			return nil, err
		}
	}
	b := newBroker(filepath.Base(m.home), m.addr, m.binary != "")
	if m.namespace != nil {
		err = m.namespace.Do(func() error { return b.Start(cmd) })
	} else {
		err = b.Start(cmd)
	}
	if err != nil {
		return nil, err
	}
	*c = append(*c, b)
	return b, nil
}

func (m member) command() (*exec.Cmd, error) {
	if err := os.MkdirAll(m.home, 0o755); err != nil {
		return nil, err
	}
	if m.binary == "" {
		return kafkaNode(m.home, m.port, m.controller, m.settings)
	}
	file := filepath.Join(m.home, "server.properties")
	err := os.WriteFile(file, []byte(kafka.Properties(m.home, m.port, m.controller, m.settings...)), 0o644)
	return exec.Command(m.binary, node.Serve{Config: file}.Args()...), err
}

// describeQuorum returns the active controller and its epoch.
func describeQuorum(ctx context.Context, client *kgo.Client) (leader, epoch int32, err error) {
	q := kmsg.NewPtrDescribeQuorumRequest()
	q.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
	r, err := q.RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil || len(r.Topics) == 0 || r.Topics[0].Partitions[0].LeaderID < 1 {
		return 0, 0, errors.Join(err, errors.New("there is no active controller"))
	}
	p := r.Topics[0].Partitions[0]
	return p.LeaderID, p.LeaderEpoch, kerr.ErrorForCode(p.ErrorCode)
}
