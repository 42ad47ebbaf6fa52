package status

import (
	"strings"

	"github.com/barnabas-log/barnabas/wire"
)

// Protocol is the protocol type of a group of workers.
const Protocol = "connect"

// Group is the group of one Connect cluster's workers.
type Group struct {
	Name string
	// Workers has each id under which a member may write its reports. It is empty if the group has no members.
	Workers map[string]bool
}

// AddMember adds a member, with its client id and the metadata with which it has joined.
//
// A worker's id is the host and the port of the URL in its metadata. A coordinator withholds the metadata during a rebalance, and
// MirrorMaker's workers have other ids. The default client id, which ends in the worker's id, covers both cases.
func (g *Group) AddMember(clientID string, metadata []byte) {
	if g.Workers == nil {
		g.Workers = map[string]bool{}
	}
	g.Workers[strings.TrimPrefix(clientID, "connect-")] = true

	r := wire.NewReader(metadata)
	r.Int16() // All versions begin with the URL.
	_, address, isURL := strings.Cut(r.Text(false), "://")
	if isURL {
		hostAndPort, _, _ := strings.Cut(address, "/")
		g.Workers[hostAndPort] = true
	}
}

// SinkGroupPrefix and a sink connector's name make the id of its consumer group, unless the connector overrides that.
const SinkGroupPrefix = "connect-"
