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

// The first node of a cluster is often started without the address of another. If its disk is
// replaced it founds a new cluster at the old address, where clients would write what the
// real one never gets. It cannot know that when it starts, but the others call it at once.

// wipedFile holds why a node has ended. Its directory is not new at the next start, which
// systemd makes two seconds later.
const wipedFile = "barnabas-wiped"

// noticeWiped ends a node that has founded its cluster in this life and is alone there, if a request
// shows that another cluster has a voter at its address. One that had its data before is not
// ended by what others believe, nor one whose port the system has chosen: that is chance.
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

// noticeRestored ends a node that knows of no time when others voted, if one of its own cluster calls
// it as a voter, by the id of its directory. That was put back from a backup, and the node would
// decide alone under the id of a cluster that goes on without it.
func (b *Broker) noticeRestored(q wire.Request, answer wire.Response) {
	var called model.UUID
	switch a := answer.(type) {
	case *wire.VoteResponse:
		if wire.ErrorCode(a.ErrorCode) == wire.InconsistentVoterSet { // So it was about one partition, the log's.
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

// endForGood ends the node, and has further starts on its directory refused.
func (b *Broker) endForGood(why string) {
	file := filepath.Join(b.metadata.Path(), wipedFile)
	b.fail(errors.Join(wiped(why, file), vfs.WriteFile(b.opts.FS, file, []byte(why))))
}

// checkWiped refuses a directory of which endForGood has spoken.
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
