package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// The first node of a cluster is often configured without seeds. If its disk is replaced, it bootstraps a new
// cluster at the old address, and records that clients produce there never reach the real cluster. It cannot detect
// this at startup, but the other nodes contact it immediately.

// wipedFile records why the node stopped. It is needed because the directory is no longer new when systemd restarts
// the node two seconds later.
const wipedFile = "barnabas-wiped"

// noticeWiped stops a single node that bootstrapped its cluster in this incarnation, if a request shows that
// another cluster has a voter at its address. It does not stop a node with pre-existing data, or one on an
// ephemeral port, where the match is a coincidence.
func (b *Broker) noticeWiped(q wire.Request) {
	var cluster *string
	switch q := q.(type) {
	case *wire.VoteRequest:
		cluster = q.ClusterID
	case *wire.BeginQuorumEpochRequest:
		cluster = q.ClusterID
	}
	if cluster == nil || *cluster == b.ClusterID() || b.config.NodeDoor().Port == 0 || !b.isAlone() || !b.founded.Swap(false) {
		return
	}
	b.endForGood(fmt.Sprintf("cluster %q has a node at this address, whose data directory was empty, so it bootstrapped a separate cluster", *cluster))
}

// noticeRestored stops a node that has only ever been a sole voter, if a node of its own cluster addresses it as a
// voter by its directory id. The directory was restored from a backup, and the node would act as a second
// controller under the same cluster id.
func (b *Broker) noticeRestored(q wire.Request, answer wire.Response) {
	var called model.UUID
	switch a := answer.(type) {
	case *wire.VoteResponse:
		if wire.ErrorCode(a.ErrorCode) == wire.InconsistentVoterSet { // This error implies that the request has exactly one partition.
			called = q.(*wire.VoteRequest).Topics[0].Partitions[0].VoterDirectoryID
		}
	case *wire.BeginQuorumEpochResponse:
		if wire.ErrorCode(a.ErrorCode) == wire.InconsistentVoterSet {
			called = q.(*wire.BeginQuorumEpochRequest).Topics[0].Partitions[0].VoterDirectoryID
		}
	}
	if !called.IsZero() && called == b.metadata.Meta().Directory && !b.restored.Swap(true) {
		b.endForGood("this node's data directory is from before other nodes voted in its cluster, so it would act as the controller without a majority")
	}
}

// endForGood stops the node and blocks further startups on its directory.
func (b *Broker) endForGood(why string) {
	file := filepath.Join(b.metadata.Path(), wipedFile)
	b.fail(errors.Join(wiped(why, file), vfs.WriteFile(b.opts.FS, file, []byte(why))))
}

// checkWiped rejects a directory that endForGood has marked.
func (b *Broker) checkWiped(dir string) error {
	file := filepath.Join(dir, wipedFile)
	why, err := vfs.ReadFile(b.opts.FS, file, 1<<20)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return explain(dir, err)
	}
	return wiped(string(why), file)
}

func wiped(why, file string) error {
	return fmt.Errorf("%s: mount the old directory; or empty this one, and start with the old node.id and --join ANOTHER-NODE:PORT; to continue as a separate cluster, delete %s", why, file)
}
