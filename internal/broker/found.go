package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/barnabas-log/barnabas/internal/config"
	"github.com/barnabas-log/barnabas/internal/kraft/raft"
	"github.com/barnabas-log/barnabas/internal/membership/bootstrap"
	"github.com/barnabas-log/barnabas/internal/membership/peers"
	"github.com/barnabas-log/barnabas/internal/storage/datadir"
	"github.com/barnabas-log/barnabas/internal/vfs"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// promiseFile records which cluster a node has agreed to bootstrap. It is in the metadata directory until the
// metadata log exists.
const promiseFile = "barnabas-founding"

// maxPromise is far above what five members take.
const maxPromise = 1 << 16

// candidate is this node while it bootstraps a cluster with others. The state machine decides; candidate does the
// network I/O and persists the promise.
type candidate struct {
	b       *Broker
	dir     string
	way     string // The inter-broker listener.
	peers   *peers.Peers
	mu      sync.Mutex // Guards machine.
	machine *bootstrap.Machine
}

// readPromise returns the persisted bootstrap promise, or nil.
func readPromise(fsys vfs.FS, dir string) (*bootstrap.Promise, error) {
	path := filepath.Join(dir, promiseFile)
	b, err := vfs.ReadFile(fsys, path, maxPromise)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	p := &bootstrap.Promise{}
	if err == nil {
		err = json.Unmarshal(b, p)
	}
	if err == nil && (p.Me < 0 || p.Me >= len(p.Members)) {
		err = errors.New("it does not identify this node among the members")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: damaged, so this node cannot tell which cluster it agreed to bootstrap: empty the data directories of all bootstrapping nodes: %w", path, err)
	}
	return p, nil
}

// found bootstraps a cluster with other nodes. It returns the node's identity or, if a cluster already exists, its
// address.
func (b *Broker) found(ctx context.Context, dir string, promise *bootstrap.Promise, want datadir.Identity) (id datadir.Identity, cluster string, err error) {
	founders := b.config.Cluster.Founders
	if promise != nil {
		founders = len(promise.Members)
	}
	if founders%2 == 0 {
		return want, "", fmt.Errorf("cannot bootstrap a cluster with %d nodes: an even number tolerates no more failures than one node fewer, so use 1, 3 or 5, and let the others join", founders)
	}
	lock, err := b.lockNew(dir)
	if err != nil {
		return want, "", err
	}
	defer lock.Close()
	c, stop, err := b.stand(dir, bootstrap.Status{Node: want.Node, Founders: founders, Promise: promise})
	if err != nil {
		return want, "", err
	}
	defer stop()
	ctx, cancel := b.untilGivenUp(ctx)
	defer cancel()
	var failed error
	err = b.patiently(ctx, "the other nodes that bootstrap the cluster", func(ctx context.Context) (why error) {
		unknown := c.askAll(ctx)
		cluster, why, failed = c.next()
		if why != nil && unknown != nil {
			why = fmt.Errorf("%w; %w", why, unknown)
		}
		return why
	})
	if err = cmp.Or(err, failed); err != nil || cluster != "" {
		return want, cluster, err
	}
	p := c.machine.Status().Promise
	b.log("broker").Info("bootstrapping a new cluster", "cluster", p.Cluster, "nodes", len(p.Members))
	want.Cluster, want.Node = p.Cluster, p.Members[p.Me].Node
	want.Directory, err = model.ParseUUID(p.Members[p.Me].Directory)
	return want, "", err
}

// stand makes this node a candidate that responds to other nodes until stop is called.
func (b *Broker) stand(dir string, me bootstrap.Status) (c *candidate, stop func(), err error) {
	door := b.config.NodeDoor()
	if door.Port == 0 {
		return nil, nil, fmt.Errorf("listener %s needs a fixed port so that the other bootstrapping nodes can identify this node", door)
	}
	life, err := model.NewUUID(rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	open, err := b.opts.Listen("tcp", door.Address())
	if err != nil {
		return nil, nil, fmt.Errorf("listener %s: %w", door.Name, explainListen(err, "listeners"))
	}
	me.Life, me.Listener, me.Address = life.String(), door.Name, b.placeOf(door)
	o := b.calling("founding")
	o.RequestTimeout = time.Second
	c = &candidate{b: b, dir: dir, way: door.Name, machine: bootstrap.New(me), peers: peers.New(o)}
	halt, err := c.serve(open, door)
	if err != nil {
		open.Close()
		return nil, nil, err
	}
	return c, func() {
		halt()
		c.peers.Close()
	}, nil
}

// lockNew creates and locks a data directory.
func (b *Broker) lockNew(dir string) (interface{ Close() error }, error) {
	if err := datadir.MakeDir(b.opts.FS, dir); err != nil {
		return nil, explain(dir, err)
	}
	lock, err := b.opts.FS.Lock(filepath.Join(dir, datadir.LockFile))
	return lock, explain(dir, err)
}

// placeOf returns the address at which other nodes reach a listener.
func (b *Broker) placeOf(door config.Listener) string {
	for _, a := range slices.Concat(b.config.Advertised, b.config.AdvertisedNodes) {
		if a.Name == door.Name {
			return a.Address()
		}
	}
	if ip := net.ParseIP(door.Host); door.Host == "" || ip != nil && ip.IsUnspecified() {
		door.Host = b.doors.machine.address()
	}
	return door.Address()
}

// askAll queries the status of all known nodes and waits until each has responded or failed. The error lists names
// that did not resolve.
func (c *candidate) askAll(ctx context.Context) (unknown error) {
	all, unknown := c.b.finder.Look(ctx)
	c.mu.Lock()
	all = slices.Concat(all, c.machine.Addresses())
	c.mu.Unlock()
	slices.Sort(all)
	var asking sync.WaitGroup
	for _, address := range slices.Compact(all) {
		asking.Go(func() { c.ask(ctx, address) })
	}
	asking.Wait()
	return unknown
}

func (c *candidate) ask(ctx context.Context, address string) {
	c.mu.Lock()
	question, me := c.machine.Ask(), c.machine.Status()
	c.mu.Unlock()
	s, err := exchange(ctx, c.peers, address, me)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.machine.Failed(address, err)
		return
	}
	c.machine.Heard(question, address, s)
}

// exchange sends this node's status to a node and returns that node's status.
func exchange(ctx context.Context, p *peers.Peers, address string, me bootstrap.Status) (s bootstrap.Status, err error) {
	question, err := bootstrap.Question(me)
	if err != nil {
		return s, err
	}
	answer, err := opened(p.Ask(ctx, address, envelope(question)))
	if err != nil {
		return s, explainStranger(err, address)
	}
	return bootstrap.Answered(answer)
}

// next advances the state machine. It returns the address of an existing cluster, or why this node is waiting.
// Failing to persist a promise is fatal, because only the next startup can tell whether it is on disk.
func (c *candidate) next() (cluster string, why, failed error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		out, err := c.machine.Next(rand.Reader)
		switch {
		case err != nil:
			return "", nil, err
		case out.Promise == nil:
			return out.Join, out.Why, nil
		}
		b, err := json.Marshal(out.Promise)
		if err == nil {
			err = vfs.WriteFile(c.b.opts.FS, filepath.Join(c.dir, promiseFile), b)
		}
		if err != nil {
			return "", nil, fmt.Errorf("cannot persist the agreement to bootstrap a cluster: %w", explain(c.dir, err))
		}
		c.machine.Promised(out.Promise)
	}
}

// introduce responds to a status query from another node.
func introduce(q *wire.EnvelopeRequest, me func(asker bootstrap.Status) bootstrap.Status) wire.Response {
	r := wire.NewEnvelopeResponse()
	asker, err := bootstrap.Asker(q.RequestData)
	if err == nil {
		r.ResponseData, err = bootstrap.Answer(me(asker))
	}
	if err != nil {
		r.ErrorCode = int16(wire.InvalidRequest)
	}
	return r
}

// status returns this node's status as a cluster member.
func (b *Broker) status() bootstrap.Status {
	name, host, port := b.endpoint()
	return bootstrap.Status{
		Life: b.metadata.Meta().Directory.String(), Listener: name, Address: net.JoinHostPort(host, strconv.Itoa(int(port))),
		Node: b.self(), Cluster: b.ClusterID(), NowMillis: b.opts.Now().UnixMilli(),
	}
}

// founders returns the initial voters from the bootstrap promise, or nil if there is no promise for this node's
// cluster.
func (b *Broker) founders() ([]raft.Voter, error) {
	p, err := readPromise(b.opts.FS, b.metadata.Path())
	if err != nil || p == nil || p.Cluster != b.ClusterID() {
		return nil, err
	}
	voters := make([]raft.Voter, len(p.Members))
	for i, m := range p.Members {
		host, port, _ := net.SplitHostPort(m.Address)
		n, err := strconv.ParseUint(port, 10, 16)
		directory, err2 := model.ParseUUID(m.Directory)
		if err := errors.Join(err, err2); err != nil {
			return nil, fmt.Errorf("%s: damaged: %w", promiseFile, err)
		}
		voters[i] = raft.Voter{Replica: raft.Replica{ID: m.Node, Directory: directory}, Endpoints: []raft.Endpoint{{Listener: m.Listener, Host: host, Port: uint16(n)}}}
	}
	return voters, nil
}

// forgetPromise removes the promise file once the metadata log has its contents.
func (b *Broker) forgetPromise() error {
	err := b.opts.FS.Remove(filepath.Join(b.metadata.Path(), promiseFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
