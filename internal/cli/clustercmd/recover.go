package clustercmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/internal/cli/cmdline"
	"github.com/barnabas-log/barnabas/internal/cli/connect"
	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/lib/misuse"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/replication/checkpoints"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
)

// recovery is what cluster recover does to a stopped node.
type recovery struct {
	dirs string
	lost []int32
	join bool
	yes  bool

	Node    model.NodeID `json:"node"`
	Cluster string       `json:"cluster"`
	Topics  int          `json:"topics,omitempty"`
}

func newClusterRecoverCmd(f *connect.Flags) *cobra.Command {
	r := new(recovery)
	cmd := &cobra.Command{
		Use:         "recover",
		Annotations: cmdline.Declare(cmdline.Changes, cmdline.NoCluster),
		Short:       "Recover from permanent loss of the controller quorum",
		Long: `Recover from the permanent loss of a majority of voters. Run this on a stopped surviving node, preferably the one that ran last.
It bootstraps a new cluster from that node's topics, groups and records, without the lost nodes. Metadata changes and acknowledged
records that the node had not replicated are lost, so restore the lost nodes instead if you can, and back up the data directory
first.

Then start the node. On every other surviving node, run this command with --join and the first node's address in -b, and start it
with "serve --join". It keeps its replicas and becomes a voter again. New nodes join as usual.

A lost node that returns still belongs to the old cluster. Empty its data directory before you start it.`,
		Example: `  barnabas cluster recover --data-dir /var/lib/barnabas --lost 1,2
  barnabas cluster recover --data-dir /var/lib/barnabas --join -b 10.0.0.1:9092`,
		Args: cmdline.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return runRecover(cmd, f, r) },
	}
	cmd.Flags().StringVar(&r.dirs, "data-dir", config.DefaultDataDir, "the node's data directories, comma-separated, the one with the metadata log first")
	cmd.Flags().Int32SliceVar(&r.lost, "lost", nil, "comma-separated `numbers` of the permanently lost nodes")
	cmd.Flags().BoolVar(&r.join, "join", false, "join the cluster that was recovered on another node")
	cmdline.AddYesFlag(cmd, &r.yes)
	return cmd
}

func runRecover(cmd *cobra.Command, f *connect.Flags, r *recovery) (err error) {
	if r.join == (len(r.lost) > 0) {
		return misuse.Errorf("name the lost nodes, as in --lost 1,2, or use --join on another surviving node")
	}
	dirs, err := openStopped(strings.Split(r.dirs, ","))
	defer func() {
		for _, d := range dirs {
			err = errors.Join(err, d.Close())
		}
	}()
	if err != nil {
		return err
	}
	r.Node = dirs[0].Meta().Node
	if r.join {
		err = rejoin(cmd, f, r, dirs)
	} else {
		warnOffline(cmd, "--data-dir")
		err = r.bootstrap(cmd, dirs)
	}
	if err != nil {
		return err
	}
	if r.join {
		return f.Printf(cmd, r, "node %d belongs to cluster %s: start it with --join\n", r.Node, r.Cluster)
	}
	return f.Printf(cmd, r, "cluster %s bootstrapped with node %d and %s: start the node\n", r.Cluster, r.Node, phrase.Count(r.Topics, "topic"))
}

// openStopped opens the data directories of a stopped node.
func openStopped(paths []string) (dirs []*datadir.Dir, err error) {
	for _, path := range paths {
		d, err := datadir.OpenAsIs(vfs.KeepOwner{}, path)
		if errors.Is(err, vfs.ErrLocked) {
			return dirs, fmt.Errorf("%s is in use by a broker: stop it first", path)
		}
		if err != nil {
			return dirs, err
		}
		dirs = append(dirs, d)
		if a, b := dirs[0].Meta(), d.Meta(); a.Node != b.Node || a.Cluster != b.Cluster {
			return dirs, fmt.Errorf("%s and %s belong to different nodes", paths[0], path)
		}
	}
	return dirs, nil
}

func (r *recovery) bootstrap(cmd *cobra.Command, dirs []*datadir.Dir) error {
	lost := make([]model.NodeID, len(r.lost))
	for i, id := range r.lost {
		if lost[i] = model.NodeID(id); lost[i] == r.Node {
			return misuse.Errorf("--lost %d: node %d is this node, which is not lost", id, id)
		}
	}
	effect := fmt.Sprintf("this starts a new cluster from the metadata of node %d; data that only the lost nodes have is lost", r.Node)
	if err := cmdline.ConfirmDestructive(cmd, r.yes, effect); err != nil {
		return err
	}
	image, err := quorum.Recover(dirs[0], lost, time.Now())
	if errors.Is(err, quorum.ErrMajoritySurvives) {
		return errors.New("a majority of voters has survived: start them, there is nothing to recover")
	}
	if err != nil {
		return err
	}
	r.Topics = image.TopicCount()
	id, err := model.NewUUID(rand.Reader)
	if err != nil {
		return err
	}
	return r.adopt(dirs, id.String())
}

// adopt moves the directories to the new cluster, as the last step of recovery. It updates the metadata directory
// last, because the node belongs to the old cluster until that directory changes.
func (r *recovery) adopt(dirs []*datadir.Dir, cluster string) error {
	r.Cluster = cluster
	for i := len(dirs) - 1; i >= 0; i-- {
		if err := dirs[i].SetClusterID(cluster); err != nil {
			return err
		}
	}
	return nil
}

// rejoin makes a node a member of the recovered cluster.
func rejoin(cmd *cobra.Command, f *connect.Flags, r *recovery, dirs []*datadir.Dir) error {
	overview, err := connect.Query(cmd.Context(), f, connect.RetryConnected, func(ctx context.Context, a *admin.Client) (admin.Overview, error) {
		return a.DescribeCluster(ctx)
	})
	id := overview.ClusterID
	switch {
	case err != nil:
		return err
	case id == "" || id == dirs[0].Meta().Cluster:
		return fmt.Errorf("node %d belongs to that cluster already: start it", r.Node)
	}
	effect := fmt.Sprintf("this joins node %d to cluster %s; its logs that the cluster does not know are renamed to *-stray", r.Node, id)
	if err := cmdline.ConfirmDestructive(cmd, r.yes, effect); err != nil {
		return err
	}
	for _, d := range dirs {
		if err := checkpoints.ResetAppliedOffset(d); err != nil {
			return err
		}
	}
	if err := quorum.ClearLog(dirs[0]); err != nil {
		return err
	}
	return r.adopt(dirs, id)
}
