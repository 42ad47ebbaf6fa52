package main

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// cloudLoad measures latency at a rate or, if it has a batch size, throughput.
type cloudLoad struct {
	produceLoad
	rate    int     // Records per second of real time.
	seconds float64 // Of stretched time.
}

// The loads with 100 or more partitions last until the journal has been recycled twice.
var cloudLoads = []cloudLoad{
	{produceLoad{name: "idle", partitions: 1}, 50, 12},
	{produceLoad{name: "one", partitions: 1}, 2500, 20},
	{produceLoad{name: "few", partitions: 6}, 2500, 20},
	{produceLoad{name: "hundred", partitions: 100}, 10_000, 120},
	{produceLoad: produceLoad{name: "small", partitions: 100, batch: 16 << 10, connections: 16, bytes: 4e8}},
	{produceLoad: produceLoad{name: "large", partitions: 3, batch: 256 << 10, connections: 3, bytes: 3e8}},
	{produceLoad{name: "thousand", partitions: 1000}, 5000, 170},
}

// compareCloud measures the systems on emulated cloud volumes and links, each on a new cluster.
func compareCloud() error {
	selected, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	type variant struct{ name, binary, config string }
	variants := []variant{{"default", *program, ""}, {"os", *program, "durability=os"}}
	if *against != "" {
		variants = append(variants, variant{"against", *against, ""}, variant{"against-os", *against, "durability=os"})
	}
	if *withKafka {
		variants = append(variants, variant{name: "kafka"})
	}
	for _, v := range variants {
		var loads []cloudLoad
		for _, l := range cloudLoads {
			if l.name = v.name + "." + l.name; selected.MatchString(l.name) {
				loads = append(loads, l)
			}
		}
		if err := measureCloud(v.binary, v.config, loads); err != nil {
			return fmt.Errorf("%s: %w", v.name, err)
		}
	}
	return nil
}

func measureCloud(binary, config string, loads []cloudLoad) error {
	if len(loads) == 0 {
		return nil
	}
	c := &cloudCluster{}
	defer c.remove()
	if err := c.start(binary); err != nil {
		return err
	}
	if binary == "" { // The JIT compiler needs minutes.
		loads = append([]cloudLoad{{produceLoad{name: "kafka.warm-up", partitions: 100}, 5000, 150 / *scale}}, loads...)
	}
	for _, l := range loads {
		result, err := c.measure(l, config)
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		fmt.Printf("%-20s %s\n", l.name, result)
	}
	if binary == "" || config != "" {
		return nil // Only with fsync does a cluster survive a power failure.
	}
	took, err := c.cutPower()
	if err == nil {
		fmt.Printf("%-20s all partitions are in sync after %v\n", "power failure", took.Round(100*time.Millisecond))
	}
	return err
}

func (c *cloudCluster) measure(l cloudLoad, config string) (string, error) {
	addr := c.cluster[0].addr
	create := []string{"topic", "create", l.name, "-b", addr, "--replicas", strconv.Itoa(clusterSize), "-p", strconv.Itoa(l.partitions)}
	if config != "" {
		create = append(create, "-c", config)
	}
	if err := barnabas(append(create, "-c", "min.insync.replicas=2", "--timeout", "2m")...); err != nil {
		return "", err
	}
	for _, v := range c.volumes { // A load does not pay for the writes of the previous one.
		if _, err := tool("sync", "--file-system", v.dir); err != nil {
			return "", err
		}
	}
	if l.batch > 0 {
		r, err := l.run(addr, l.name)
		return fmt.Sprintf("%.1f MB/s, %.2f of the volume's bandwidth", r.MBps, r.MBps*1e6*float64(*stretch)/volumeBytesPerSecond), err
	}
	client, err := endToEndClient(addr, l.name)
	if err != nil {
		return "", err
	}
	defer client.Close()
	load := endToEndLoad{rate: l.rate / *stretch, seconds: 1, keyed: true}
	if _, err := c.runEndToEnd(client, load); err != nil { // The client connects and gets its producer id.
		return "", err
	}
	load.seconds = l.seconds * *scale
	r, err := c.runEndToEnd(client, load)
	return r.String(), err
}
