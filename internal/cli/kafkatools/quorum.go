package kafkatools

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/internal/ops/diagnosis/health"
	"github.com/barnabas-log/barnabas/internal/ops/reading/snapshot"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

const quorumFlags = "status replication human-readable"

type replicaState = wire.DescribeQuorumResponseReplicaState

// quorum is the state of the metadata log. The admin client's description lacks the voters' endpoints.
type quorum struct {
	*wire.DescribeQuorumResponsePartitionData
	nodes  []wire.DescribeQuorumResponseNode
	leader replicaState
}

func runQuorum(ctx context.Context, c *call) error {
	if command := strings.Join(c.words, " "); command != "describe" {
		c.fail("the command %q is not supported: want describe", command)
	}
	view := c.exactlyOne("status", "replication")
	c.onlyIf(view == "replication", "human-readable")
	return c.withAdmin(ctx, func(ctx context.Context, a *admin.Client) error {
		overview, err := a.DescribeCluster(ctx) // It waits for a broker that is starting.
		if err != nil {
			return err
		}
		q, err := describeQuorum(ctx, a)
		switch {
		case cluster.Retriable(err):
			advice := health.AdviseOnVoters(snapshot.KnownVoters(context.WithoutCancel(ctx), a.Cluster())) // The wait may have used up the time.
			return fmt.Errorf("no active controller has responded (%w): %s", err, advice)
		case err != nil:
		case view == "status":
			q.printStatus(c.out, overview.ClusterID)
		default:
			q.printReplication(c.out, c.has("human-readable"))
		}
		return err
	})
}

func describeQuorum(ctx context.Context, a *admin.Client) (quorum, error) {
	described, err := snapshot.DescribeQuorum(ctx, a.Cluster(), snapshot.QuorumParts{})
	if err != nil {
		return quorum{}, err
	}
	p := described.Log()
	i := slices.IndexFunc(p.CurrentVoters, func(v replicaState) bool { return v.ReplicaID == p.LeaderID })
	if i < 0 {
		return quorum{}, wire.LeaderNotAvailable
	}
	return quorum{p, described.Nodes, p.CurrentVoters[i]}, nil
}

func (q quorum) printStatus(out io.Writer, clusterID string) {
	slowest := slices.MinFunc(q.CurrentVoters, func(a, b replicaState) int { return cmp.Compare(a.LogEndOffset, b.LogEndOffset) })
	lagMillis := q.leader.LastCaughtUpTimestamp - slowest.LastCaughtUpTimestamp
	if slowest.LastCaughtUpTimestamp < 0 {
		lagMillis = -1
	}
	for _, line := range [][2]any{
		{"ClusterId:", clusterID},
		{"LeaderId:", q.LeaderID},
		{"LeaderEpoch:", q.LeaderEpoch},
		{"HighWatermark:", q.HighWatermark},
		{"MaxFollowerLag:", q.leader.LogEndOffset - slowest.LogEndOffset},
		{"MaxFollowerLagTimeMs:", lagMillis},
		{"CurrentVoters:", q.list(q.CurrentVoters)},
		{"CurrentObservers:", q.list(q.Observers)},
	} {
		fmt.Fprintf(out, "%-24s%v\n", line[0], line[1])
	}
}

// list formats replicas as JSON, with Kafka's spacing.
func (q quorum) list(replicas []replicaState) string {
	var elements []string
	for _, r := range replicas {
		text := fmt.Sprintf(`{"id": %d`, r.ReplicaID)
		if directory := model.UUID(r.ReplicaDirectoryID); !directory.IsZero() {
			text += fmt.Sprintf(`, "directoryId": "%s"`, directory)
		}
		if endpoints := q.endpointsOf(r.ReplicaID); len(endpoints) > 0 {
			text += `, "endpoints": [` + strings.Join(endpoints, ", ") + "]"
		}
		elements = append(elements, text+"}")
	}
	return "[" + strings.Join(elements, ", ") + "]"
}

func (q quorum) endpointsOf(id int32) (quoted []string) {
	for _, n := range q.nodes {
		for _, l := range n.Listeners {
			if n.NodeID == id {
				quoted = append(quoted, fmt.Sprintf("%q", l.Name+"://"+net.JoinHostPort(l.Host, fmt.Sprint(l.Port))))
			}
		}
	}
	return quoted
}

func (q quorum) printReplication(out io.Writer, asAges bool) {
	moment := func(millis int64) any {
		if asAges && millis >= 0 {
			return fmt.Sprint(max(0, time.Now().UnixMilli()-millis), " ms ago")
		}
		return millis
	}
	rows := [][]any{{"NodeId", "DirectoryId", "LogEndOffset", "Lag", "LastFetchTimestamp", "LastCaughtUpTimestamp", "Status"}}
	add := func(status string, replicas ...replicaState) {
		for _, r := range replicas {
			rows = append(rows, []any{
				r.ReplicaID, model.UUID(r.ReplicaDirectoryID), r.LogEndOffset, q.leader.LogEndOffset - r.LogEndOffset,
				moment(r.LastFetchTimestamp), moment(r.LastCaughtUpTimestamp), status,
			})
		}
	}
	add("Leader", q.leader)
	add("Follower", slices.DeleteFunc(slices.Clone(q.CurrentVoters), func(v replicaState) bool { return v.ReplicaID == q.LeaderID })...)
	add("Observer", q.Observers...)
	for _, cells := range padCells(make([]int, len(rows[0])), rows) {
		fmt.Fprintln(out, strings.Join(cells, "\t")+"\t")
	}
}
