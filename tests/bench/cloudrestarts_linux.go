package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// storedBytes is what the restartedNode holds, in segments of the default size.
	storedBytes = 20e9
	// recentBytes are written just before the kill.
	recentBytes = 2e8
	storedTopic = "stored"
	// restartedNode is not the node from which clients bootstrap.
	restartedNode = clusterSize
)

// storedReplicas gives each other node half of what the restartedNode holds, so that all volumes fit on a small disk.
var storedReplicas = [][]int32{{restartedNode, 1}, {restartedNode, 2}, {1, restartedNode}, {2, restartedNode}}

// outage takes the restartedNode down.
type outage struct {
	name  string
	begin func(*cloudBench) error
}

var outages = []outage{{"kill", (*cloudBench).killAfterWrites}, {"restart", (*cloudBench).stopAndRemount}, {"replace", (*cloudBench).stopAndWipe}}

// compareRestarts measures the time from a node's start until all its replicas are in sync.
func compareRestarts() error {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	for _, s := range []struct {
		name, binary string
		isWanted     bool
	}{{"default", *program, true}, {"against", *against, *against != ""}, {"kafka", "", *withKafka}} {
		if !s.isWanted || !selected.MatchString(s.name) {
			continue
		}
		if err := measureRestarts(s.name, s.binary); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

func measureRestarts(system, binary string) error {
	c := &cloudBench{cluster: newCluster(binary)}
	defer c.remove()
	if err := c.start(); err != nil {
		return err
	}
	c.throttle(false)
	if err := c.fillStoredTopic(); err != nil {
		return err
	}
	c.throttle(true)
	for _, o := range outages {
		took, read, err := c.measureOutage(o)
		if err != nil {
			return fmt.Errorf("%s: %w", o.name, err)
		}
		fmt.Printf("%-24s in sync %v after the start; %.1f MB read from its volume\n", system+"."+o.name, took.Round(100*time.Millisecond), float64(read)/1e6)
	}
	return nil
}

func (c *cloudBench) createStoredTopic() error {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addr()))
	if err != nil {
		return err
	}
	defer client.Close()
	topic := kmsg.CreateTopicsRequestTopic{Topic: storedTopic, NumPartitions: -1, ReplicationFactor: -1}
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: kmsg.StringPtr("1")}}
	for p, replicas := range storedReplicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: replicas})
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(context.Background(), client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(response.Topics[0].ErrorCode)
}

func (c *cloudBench) fillStoredTopic() error {
	if err := errors.Join(c.createStoredTopic(), c.awaitHealthy()); err != nil {
		return err
	}
	return errors.Join(c.store(storedBytes), c.evict(storedTopic))
}

func (c *cloudBench) store(bytes float64) error {
	load := backlogLoad(bytes)
	load.partitions, load.connections = len(storedReplicas), len(storedReplicas)
	_, err := load.run(c.addr(), storedTopic)
	return err
}

func (c *cloudBench) measureOutage(o outage) (took time.Duration, readBytes int64, _ error) {
	if err := errors.Join(c.awaitHealthy(), o.begin(c)); err != nil {
		return 0, 0, err
	}
	time.Sleep(noticeOutage)
	v := c.volumes[restartedNode-1]
	began, before := time.Now(), v.readBytes.Load()
	c.Node(restartedNode).Launch()
	err := c.awaitHealthy()
	return time.Since(began), v.readBytes.Load() - before, err
}

// noticeOutage covers the election of a controller and a broker's session timeout. Until then, the ISRs would look complete.
const noticeOutage = 20 * time.Second

func (c *cloudBench) killAfterWrites() error {
	err := c.store(recentBytes)
	c.Kill(restartedNode)
	return err
}

// stopAndRemount empties the page cache, as a reboot does.
func (c *cloudBench) stopAndRemount() error {
	c.Stop(restartedNode)
	return c.volumes[restartedNode-1].powerOn()
}

func (c *cloudBench) stopAndWipe() error {
	c.Stop(restartedNode)
	if _, err := tool("rm", "-r", filepath.Join(c.volumes[restartedNode-1].dir, "data")); err != nil || c.isBarnabas() {
		return err
	}
	n := c.Node(restartedNode)
	properties, err := os.ReadFile(filepath.Join(filepath.Dir(n.Data), "server.properties"))
	if err == nil {
		n.SetKafka(append(productionJVM, keepCompilerThreads), string(properties)) // This formats the directory.
	}
	return err
}
