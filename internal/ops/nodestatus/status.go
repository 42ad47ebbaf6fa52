// Package nodestatus reports the partitions, log directories, disks and connections of each broker.
package nodestatus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/adminerr"
	"github.com/barnabas-log/barnabas/internal/ops/dynconfig"
	"github.com/barnabas-log/barnabas/internal/ops/lookup"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Cluster is the status of a cluster's brokers.
type Cluster struct {
	Cluster    string       `json:"cluster"`
	Controller model.NodeID `json:"controller"`
	Nodes      []*Node      `json:"nodes"`
	Topics     []TopicSize  `json:"largestTopics"`
}

// Node is the status of one broker.
type Node struct {
	ID              model.NodeID `json:"node"`
	Address         string       `json:"address"`
	Rack            string       `json:"rack,omitempty"`
	Partitions      int          `json:"partitions"`
	Leads           int          `json:"leads"`
	Offline         int          `json:"offline"`
	UnderReplicated int          `json:"underReplicated"`
	Bytes           int64        `json:"bytes"`
	Connections     *int         `json:"connections"` // nil if unknown
	Directories     []Directory  `json:"directories"`
	Errors          []string     `json:"errors,omitempty"`
	// IsSilent says that the first of Errors is not a response of the broker.
	IsSilent bool `json:"-"`
	// OpenFiles and MaxOpenFiles are zero if the broker's metrics cannot be read from here.
	OpenFiles, MaxOpenFiles int `json:"-"`
}

// Directory is the status of one log directory.
type Directory struct {
	Path       string `json:"path"`
	Partitions int    `json:"partitions"`
	Bytes      int64  `json:"bytes"`
	// Disk sizes refer to the file system, and are -1 if the broker does not report them.
	DiskBytes        int64    `json:"diskBytes"`
	DiskFreeBytes    int64    `json:"diskFreeBytes"`
	UsedPercent      *float64 `json:"diskUsedPercent"`      // as df computes it; nil if unknown
	RetentionPercent *int     `json:"retentionDiskPercent"` // nil if off or unknown
	Cordoned         bool     `json:"cordoned,omitempty"`
	Full             bool     `json:"full,omitempty"` // Known to reject writes for lack of space.
	Err              string   `json:"error,omitempty"`
}

// Usage returns the disk usage in percent. It is df's figure if the broker reports that. Otherwise it is the
// fraction that is not free, which includes blocks reserved for root.
func (d *Directory) Usage() (percent float64, ok bool) {
	if d.UsedPercent != nil {
		return *d.UsedPercent, true
	}
	if d.DiskBytes <= 0 || d.DiskFreeBytes < 0 {
		return 0, false
	}
	return 100 * float64(d.DiskBytes-d.DiskFreeBytes) / float64(d.DiskBytes), true
}

// TopicSize is the disk space that a topic takes on the described brokers.
type TopicSize struct {
	Topic    string `json:"topic"`
	Replicas int    `json:"replicas"`
	Bytes    int64  `json:"bytes"` // the total size of all replicas
}

// collector collects the responses of all brokers.
type collector struct {
	admin *admin.Client
	nodes map[model.NodeID]*Node
	sizes map[string]*TopicSize
}

// Collect describes all brokers, or only the given one. A broker that does not respond has entries in Node.Errors.
func Collect(ctx context.Context, a *admin.Client, only *model.NodeID) (Cluster, error) {
	meta, err := a.Metadata(ctx)
	if _, err := adminerr.Split(err); err != nil {
		return Cluster{}, err
	}
	s := &collector{admin: a, nodes: map[model.NodeID]*Node{}, sizes: map[string]*TopicSize{}}
	c := Cluster{Cluster: meta.ClusterID, Controller: meta.Controller}
	for _, b := range meta.Nodes {
		s.nodes[b.ID] = &Node{ID: b.ID, Address: b.Address, Rack: b.Rack, Directories: []Directory{}}
		if only == nil || *only == b.ID {
			c.Nodes = append(c.Nodes, s.nodes[b.ID])
		}
	}
	if only != nil && len(c.Nodes) == 0 {
		return c, fmt.Errorf("no broker %d in cluster %s", *only, c.Cluster)
	}
	lookup.OmitAdding(ctx, a, meta.Topics)
	for _, t := range meta.Topics {
		s.countPartitions(t)
	}
	for _, n := range c.Nodes {
		if err := s.describeNode(ctx, n); err != nil {
			n.Errors, n.IsSilent = append(n.Errors, err.Error()), !errors.As(err, new(wire.ErrorCode))
		}
	}
	c.Topics = s.largestTopics()
	return c, nil
}

// countPartitions attributes a topic's partitions to the nodes that host them.
func (s *collector) countPartitions(t cluster.Topic) {
	for _, p := range t.Partitions {
		for _, id := range p.Replicas {
			n := s.nodes[id]
			if n == nil {
				continue
			}
			n.Partitions++
			if slices.Contains(p.Offline, id) {
				n.Offline++
			}
			if p.Leader == id {
				n.Leads++
			}
			if p.Leader == id && len(p.InSync) < len(p.Replicas) {
				n.UnderReplicated++
			}
		}
	}
}

func (s *collector) describeNode(ctx context.Context, n *Node) error {
	dirs, err := s.admin.DescribeLogDirs(ctx, n.ID)
	if err != nil {
		return adminerr.Wrap("describe log dirs", err)
	}
	settings := dynconfig.BrokerValues(ctx, s.admin, n.ID)
	for _, dir := range dirs {
		d := s.directory(dir)
		d.RetentionPercent = RetentionPercent(settings)
		n.Directories, n.Bytes = append(n.Directories, d), n.Bytes+d.Bytes
	}
	slices.SortFunc(n.Directories, func(a, b Directory) int { return cmp.Compare(a.Path, b.Path) })
	if m, err := scrapeNode(ctx, n, settings); err == nil { // Ignore errors, because many operators do not expose the metrics.
		n.applyMetrics(m)
	}
	return nil
}

// applyMetrics fills in values from metrics that the protocol does not provide.
func (n *Node) applyMetrics(m *metrics) {
	n.OpenFiles, n.MaxOpenFiles = int(m.sums["process_open_fds"]), int(m.sums["process_max_fds"])
	if v, ok := m.sums["barnabas_listener_connections"]; ok {
		open := int(v)
		n.Connections = &open
	}
	for i := range n.Directories {
		d := &n.Directories[i]
		if ratio, ok := m.dirs[d.Path]["barnabas_datadir_used_ratio"]; ok {
			percent := 100 * ratio
			d.UsedPercent = &percent
		}
		d.Full = d.Full || m.dirs[d.Path]["barnabas_datadir_full"] == 1
	}
}

func (s *collector) directory(dir admin.LogDirDetail) Directory {
	d := Directory{Path: dir.Path, DiskBytes: dir.Total, DiskFreeBytes: dir.Free, Cordoned: dir.Cordoned, Full: dir.Total > 0 && dir.Free == 0}
	if dir.Reserved > 0 {
		percent := vfs.Usage{Used: dir.Total - dir.Free - dir.Reserved, Free: dir.Free}.Percent()
		d.UsedPercent = &percent
	}
	if dir.Err != nil {
		d.Err = dir.Err.Error()
	}
	for p, bytes := range dir.Bytes {
		size := s.sizes[p.Topic]
		if size == nil {
			size = &TopicSize{Topic: p.Topic}
			s.sizes[p.Topic] = size
		}
		d.Bytes += bytes
		size.Bytes += bytes
		if !dir.Future[p] {
			d.Partitions++
			size.Replicas++
		}
	}
	return d
}

// RetentionPercent returns the value of log.retention.disk.percent among a broker's settings, or nil if it is off.
func RetentionPercent(settings map[string]string) *int {
	n, err := strconv.Atoi(settings[dynconfig.DiskPercentKey])
	if err != nil || n <= 0 || n >= 100 {
		return nil
	}
	return &n
}

// largestTopics returns the topics by descending size.
func (s *collector) largestTopics() []TopicSize {
	list := []TopicSize{}
	for _, name := range slices.Sorted(maps.Keys(s.sizes)) {
		list = append(list, *s.sizes[name])
	}
	slices.SortStableFunc(list, func(a, b TopicSize) int { return cmp.Compare(b.Bytes, a.Bytes) })
	return list
}
