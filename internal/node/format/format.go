// Package format prepares a node's data directories before its first start, in the layout of kafka-storage format. It
// does not contact other nodes.
//
// Its tests are in internal/cli and internal/test/simulation.
package format

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/kraft/quorum"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/node/logdirs"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Mode selects how the cluster's initial voters are chosen.
type Mode int

const (
	// Automatic lets the configuration determine the voters, as on a node that was not formatted.
	Automatic Mode = iota
	// Standalone makes this node the only voter.
	Standalone
	// InitialControllers takes the voters from Options.Voters.
	InitialControllers
	// NoInitialControllers makes this node join a quorum that other nodes start.
	NoInitialControllers
)

// Options say how to format a node's data directories.
type Options struct {
	// ClusterID may be "" in Automatic mode. Only the users and features are then stored, and the node gets its identity
	// when it starts.
	ClusterID string
	Mode      Mode
	Voters    []raft.Voter // The initial voters; see ParseVoters.
	Users     []User
	Features  map[string]int16 // Levels that differ from the defaults.
	// IgnoreFormatted skips directories that are already formatted, which is otherwise an error.
	IgnoreFormatted bool
}

// ErrFormatted means that a directory is already formatted or in use.
var ErrFormatted = errors.New("already formatted")

// automaticFile is a marker file in the metadata log's directory. It distinguishes a directory formatted in
// Automatic mode from one formatted with NoInitialControllers, whose files are otherwise the same.
const automaticFile = "bootstrap.automatic"

// IsAutomatic reports whether a metadata directory was formatted in Automatic mode.
func IsAutomatic(fsys vfs.FS, dir string) bool {
	_, err := fsys.Stat(filepath.Join(dir, datadir.MetadataLog, automaticFile))
	return err == nil
}

// Directories formats the data directories of a configuration and returns those that it has formatted. Invalid options
// are a [*config.InvalidError]. It writes nothing unless all checks pass.
func Directories(fsys vfs.FS, c *config.Broker, o Options, now time.Time) (formatted []string, err error) {
	records, err := o.records()
	if err = cmp.Or(o.check(c), err); err != nil {
		return nil, &config.InvalidError{Message: err.Error()}
	}
	metadataDir, todo, err := o.unformatted(fsys, c)
	if err != nil {
		return nil, err
	}
	for _, dir := range todo {
		if err := o.format(fsys, c, dir, dir == metadataDir, records, now); err != nil {
			return formatted, logdirs.ExplainError(dir, err)
		}
		formatted = append(formatted, dir)
	}
	return formatted, nil
}

func (o *Options) records() ([]metadata.Record, error) {
	users := wire.NewAlterUserScramCredentialsRequest()
	for _, u := range o.Users {
		credential, err := u.Credential()
		if err != nil {
			return nil, fmt.Errorf("user %s: %w", u.Name, err)
		}
		users.Upsertions = append(users.Upsertions, credential)
	}
	return controller.FormatRecords(o.Features, users)
}

func (o *Options) check(c *config.Broker) error {
	cluster, namesVoters := &c.Cluster, o.Mode == Standalone || o.Mode == InitialControllers
	switch {
	case o.ClusterID == "" && o.Mode != Automatic:
		return errors.New("--standalone, --initial-controllers and --no-initial-controllers need --cluster-id")
	case o.ClusterID != "" && cluster.Joins() && !c.NodeIDGiven:
		return errors.New("a cluster id is stored together with the node id: set node.id, or omit --cluster-id")
	case namesVoters && cluster.Observer:
		return errors.New("a node with process.roles=broker cannot be an initial controller")
	case namesVoters && cluster.StaticVoters:
		return errors.New("controller.quorum.voters already names the voters: omit the flag, or use controller.quorum.bootstrap.servers instead")
	case o.Mode != Automatic && cluster.ExpectGiven:
		return errors.New("cluster.bootstrap.expect already says how the cluster starts: omit the flag, or remove the setting")
	case o.Mode == NoInitialControllers && !cluster.Joins():
		return errors.New("--no-initial-controllers needs a cluster to join: list its controllers in controller.quorum.bootstrap.servers")
	case o.Mode == InitialControllers && o.ownVoter(c) == nil:
		return fmt.Errorf("--initial-controllers does not list this node, %d: add it, or use --no-initial-controllers", c.NodeID)
	}
	return nil
}

func (o *Options) ownVoter(c *config.Broker) *raft.Voter {
	if i := slices.IndexFunc(o.Voters, func(v raft.Voter) bool { return v.ID == model.NodeID(c.NodeID) }); i >= 0 {
		return &o.Voters[i]
	}
	return nil
}

// unformatted returns the metadata directory and the directories to format.
func (o *Options) unformatted(fsys vfs.FS, c *config.Broker) (metadataDir string, todo []string, err error) {
	var all []string
	for _, dir := range append([]string{c.Disks.Metadata}, c.LogDirs...) {
		if dir, err = filepath.Abs(dir); err != nil {
			return "", nil, err
		}
		if !slices.Contains(all, dir) {
			all = append(all, dir)
		}
	}
	if err := logdirs.CheckMetadataLocation(fsys, all[0], c.LogDirs); err != nil {
		return "", nil, err
	}
	for i, dir := range all {
		contents, err := datadir.Inspect(fsys, dir)
		if err != nil {
			return "", nil, logdirs.ExplainError(dir, err)
		}
		hasID := contents.Meta.Cluster != ""
		_, err = fsys.Stat(filepath.Join(dir, quorum.BootstrapFile))
		switch {
		case hasID && o.ClusterID != "" && contents.Meta.Cluster != o.ClusterID:
			return "", nil, fmt.Errorf("%s belongs to cluster %s, not %s: use that id, or another directory", dir, contents.Meta.Cluster, o.ClusterID)
		case contents.Used && !hasID:
			return "", nil, fmt.Errorf("%s has data but no %s: restore that from a backup", dir, datadir.MetaFile)
		case !hasID && err != nil:
			if i == 0 || o.ClusterID != "" {
				todo = append(todo, dir)
			}
		case !o.IgnoreFormatted:
			return "", nil, fmt.Errorf("%s is %w: use --ignore-formatted to skip it", dir, ErrFormatted)
		}
	}
	return all[0], todo, nil
}

// format formats one directory. It writes meta.properties last, so that it can be repeated after a crash.
func (o *Options) format(fsys vfs.FS, c *config.Broker, dir string, isMetadata bool, records []metadata.Record, now time.Time) error {
	if err := datadir.MakeDir(fsys, dir); err != nil {
		return err
	}
	lock, err := fsys.Lock(filepath.Join(dir, datadir.LockFile))
	if err != nil {
		return err
	}
	defer lock.Close()
	if o.ClusterID == "" {
		return quorum.WriteBootstrapFile(fsys, dir, records, now)
	}
	meta := datadir.Meta{Node: model.NodeID(c.NodeID), Cluster: o.ClusterID}
	if meta.Directory, err = model.NewUUID(rand.Reader); err != nil {
		return err
	}
	if isMetadata && o.Mode == InitialControllers {
		meta.Directory = o.ownVoter(c).Directory
	}
	if isMetadata && !c.Cluster.Observer {
		if err := quorum.WriteInitialSnapshot(fsys, dir, records, o.voters(c, meta), now); err != nil {
			return err
		}
		if o.Mode == Automatic {
			if err := vfs.WriteFile(fsys, filepath.Join(dir, datadir.MetadataLog, automaticFile), nil); err != nil {
				return err
			}
		}
	}
	return datadir.WriteMeta(fsys, dir, meta)
}

// voters returns the initial voter set, or nil if the format does not determine it.
func (o *Options) voters(c *config.Broker, meta datadir.Meta) (voters []raft.Voter) {
	l := c.QuorumListener()
	switch o.Mode {
	case Standalone: // The node updates its endpoint once other nodes have joined.
		host, port := c.AdvertisedAddress(l)
		endpoint := raft.Endpoint{Listener: l.Name, Host: cmp.Or(host, l.Host, "localhost"), Port: uint16(cmp.Or(port, l.Port))}
		return []raft.Voter{{Replica: raft.Replica{ID: meta.Node, Directory: meta.Directory}, Endpoints: []raft.Endpoint{endpoint}}}
	case InitialControllers:
		for _, v := range o.Voters {
			v.Endpoints = []raft.Endpoint{{Listener: l.Name, Host: v.Endpoints[0].Host, Port: v.Endpoints[0].Port}}
			voters = append(voters, v)
		}
	}
	return voters
}

// ParseVoters parses the value of --initial-controllers: ID@HOST:PORT:DIRECTORY-ID, comma-separated.
func ParseVoters(list string) (voters []raft.Voter, err error) {
	for entry := range strings.SplitSeq(list, ",") {
		entry = strings.TrimSpace(entry)
		v, ok := parseVoter(entry)
		if !ok {
			return nil, fmt.Errorf("%q: want ID@HOST:PORT:DIRECTORY-ID, with a directory id from barnabas format --random-id", entry)
		}
		if slices.ContainsFunc(voters, func(other raft.Voter) bool { return other.ID == v.ID || other.Directory == v.Directory }) {
			return nil, fmt.Errorf("%q: its node id or directory id is listed twice", entry)
		}
		voters = append(voters, v)
	}
	return voters, nil
}

func parseVoter(entry string) (v raft.Voter, ok bool) {
	idText, rest, _ := strings.Cut(entry, "@")
	colon := strings.LastIndex(rest, ":")
	if colon < 0 {
		return v, false
	}
	id, idErr := strconv.ParseUint(idText, 10, 31)
	host, portText, addressErr := net.SplitHostPort(rest[:colon])
	port, portErr := strconv.ParseUint(portText, 10, 16)
	directory, directoryErr := model.ParseUUID(rest[colon+1:])
	v = raft.Voter{Replica: raft.Replica{ID: model.NodeID(id), Directory: directory}, Endpoints: []raft.Endpoint{{Host: host, Port: uint16(port)}}}
	return v, cmp.Or(idErr, addressErr, portErr, directoryErr) == nil && host != "" && port != 0 && !controller.IsReservedDirectory(directory)
}
