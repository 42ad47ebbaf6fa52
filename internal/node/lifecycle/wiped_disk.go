package lifecycle

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/node/logdirs"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The first node of a cluster is often configured without seeds. If its disk is replaced, it bootstraps a new
// cluster at the old address, and records that clients produce there never reach the real cluster. The node cannot
// detect this at startup, but it can as soon as the other nodes contact it, which they do immediately.

// wipedFile is a file with the reason the node stopped. Without it, the node would run when systemd restarts it two
// seconds later, because its directory is no longer new.
const wipedFile = "barnabas-wiped"

// detectWipedDisk stops this node if a request shows that another cluster has a voter at this node's address. It
// applies only to a single node that bootstrapped its cluster in this incarnation. It does not stop a node with
// pre-existing data, or a node on an ephemeral port, where a matching address is a coincidence.
func (m *Member) detectWipedDisk(req wire.Request) {
	cluster := quorumClusterOf(req)
	if cluster == nil || *cluster == m.clusterID || m.Config.QuorumListener().Port == 0 || !m.isAlone() || !m.mayBeWiped.Swap(false) {
		return
	}
	m.stopPermanently(fmt.Sprintf("cluster %q has a node at this address, whose data directory was empty, so it bootstrapped a separate cluster", *cluster))
}

// quorumClusterOf returns the cluster id of a request that a voter sends to another, or nil. It checks the topic, because
// even a body of zeros decodes as such a request.
func quorumClusterOf(req wire.Request) *string {
	switch q := req.(type) {
	case *wire.VoteRequest:
		if len(q.Topics) == 1 && q.Topics[0].TopicName == metadata.LogTopic {
			return q.ClusterID
		}
	case *wire.BeginQuorumEpochRequest:
		if len(q.Topics) == 1 && q.Topics[0].TopicName == metadata.LogTopic {
			return q.ClusterID
		}
	}
	return nil
}

// detectRestoredBackup stops a node that has only ever been a sole voter, if another node of the same cluster
// addresses it as a voter by its directory id. Such a request shows that the directory was restored from a backup.
// The node would otherwise act as a second controller with the same cluster id.
func (m *Member) detectRestoredBackup(req wire.Request, resp wire.Response) {
	var directory model.UUID
	switch a := resp.(type) {
	case *wire.VoteResponse:
		if wire.ErrorCode(a.ErrorCode) == wire.InconsistentVoterSet { // This error implies that the request has exactly one partition.
			directory = req.(*wire.VoteRequest).Topics[0].Partitions[0].VoterDirectoryID
		}
	case *wire.BeginQuorumEpochResponse:
		if wire.ErrorCode(a.ErrorCode) == wire.InconsistentVoterSet {
			directory = req.(*wire.BeginQuorumEpochRequest).Topics[0].Partitions[0].VoterDirectoryID
		}
	}
	if !directory.IsZero() && directory == m.Dirs.Metadata.Meta().Directory && !m.restored.Swap(true) {
		m.stopPermanently("this node's data directory is from before other nodes voted in its cluster, so it would act as the controller without a majority")
	}
}

// stopPermanently stops the node and blocks further startups on its directory.
func (m *Member) stopPermanently(reason string) {
	file := filepath.Join(m.Dirs.Metadata.Path(), wipedFile)
	m.Fail(errors.Join(wipedError(reason, file), vfs.WriteFile(m.FS, file, []byte(reason))))
}

// CheckNotWiped rejects a directory that stopPermanently has marked.
func CheckNotWiped(fsys vfs.FS, dir string) error {
	file := filepath.Join(dir, wipedFile)
	reason, err := vfs.ReadFile(fsys, file, 1<<20)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return logdirs.ExplainError(dir, err)
	}
	return wipedError(string(reason), file)
}

func wipedError(reason, file string) error {
	return fmt.Errorf("%s: mount the old directory; or empty this one, and start with the old node.id and --join ANOTHER-NODE:PORT; to continue as a separate cluster, delete %s", reason, file)
}
