package consequences

import (
	"context"
	"maps"
	"testing"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// sizedCluster has one broker, whose partition t-0 has most of its bytes in remote storage, and whose t-1 has uploaded only some.
type sizedCluster struct{ admin.Cluster }

func (sizedCluster) Nodes(context.Context) ([]cluster.Node, error) {
	return []cluster.Node{{ID: 1}}, nil
}

func (c sizedCluster) Node(context.Context, model.NodeID) (cluster.Broker, error) { return c, nil }

func (sizedCluster) Do(_ context.Context, req wire.Request) (wire.Response, error) {
	r := wire.NewDescribeLogDirsResponse()
	topic := wire.Extend(&wire.Extend(&r.Results).Topics)
	topic.Name = "t"
	for index, remoteBytes := range []int64{900, 50} {
		p := wire.Extend(&topic.Partitions)
		p.PartitionIndex, p.PartitionSize = int32(index), 100
		if req.(*wire.DescribeLogDirsRequest).IncludeRemoteSizes {
			p.RemoteSize = remoteBytes
		}
	}
	return r, nil
}

func TestSizeOfATieredPartitionIsTheLargerOne(t *testing.T) {
	c := Cluster{reader: admin.New(sizedCluster{})}
	c.readSizes(t.Context())
	want := map[model.Partition]int64{{Topic: "t"}: 900, {Topic: "t", Index: 1}: 100}
	if !maps.Equal(c.sizes, want) || c.sizesErr != nil {
		t.Errorf("got %v, %v, want %v", c.sizes, c.sizesErr, want)
	}
}
