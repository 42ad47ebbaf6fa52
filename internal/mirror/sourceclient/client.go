// Package sourceclient connects to the source cluster of a mirror. It sends no request that changes that cluster.
package sourceclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/barnabas-log/barnabas/admin"
	"github.com/barnabas-log/barnabas/cluster"
	"github.com/barnabas-log/barnabas/conn"
	"github.com/barnabas-log/barnabas/internal/clientconfig"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/lib/phrase"
	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/mirror/keyring"
	"github.com/barnabas-log/barnabas/model"
	"github.com/barnabas-log/barnabas/wire"
)

// Dial opens a connection.
type Dial = func(ctx context.Context, address string) (net.Conn, error)

// Client is a client of a source cluster. It is safe for concurrent use.
type Client struct {
	Admin *admin.Client

	brokers     *cluster.Map
	options     conn.Options
	clusterID   string
	addresses   []string
	credentials []byte
	keys        *keyring.Ring
}

// New returns a client that connects on first use. credentials is the JSON of a [clientconfig.Portable].
func New(m *metadata.Mirror, credentials []byte, dial Dial) (*Client, error) {
	c := &Client{options: conn.Options{Dial: dial}, clusterID: m.SourceCluster, addresses: m.Source, credentials: credentials}
	var settings clientconfig.Portable
	if json.Unmarshal(credentials, &settings) != nil { // Do not return the decoder's error, because it could quote a password.
		return nil, errors.New("the source's credentials cannot be decoded")
	}
	if err := settings.Apply(&c.options); err != nil {
		return nil, err
	}
	c.options.ClientID = cmp.Or(c.options.ClientID, "barnabas-mirror-"+m.Name)
	c.brokers = cluster.New(m.Source, func(address string) cluster.Conn {
		if c.clusterID == "" {
			return conn.New(address, c.options)
		}
		// The wrapper hides the connection's ExpectBroker method. Otherwise the cluster map would stay bound to the
		// first cluster that it reaches.
		return struct{ cluster.Conn }{c.connect(address, c.options)}
	})
	c.Admin = admin.New(c.brokers)
	return c, nil
}

// Stored returns a client with a mirror's stored credentials. If this node lacks their key, Stored still succeeds and
// each request fails instead, so that the mirror can still be described, failed over and deleted.
func Stored(image *metadata.Image, m *metadata.Mirror, keys *keyring.Ring, dial Dial) (*Client, error) {
	credentials, keyErr := keys.Credentials(image, m)
	usable := credentials
	if keyErr != nil {
		usable, dial = []byte(metadata.NoMirrorCredentials), func(context.Context, string) (net.Conn, error) { return nil, keyErr }
	}
	c, err := New(m, usable, dial)
	if err == nil {
		c.credentials, c.keys = credentials, keys
	}
	return c, err
}

func (c *Client) connect(address string, o conn.Options) *conn.Conn {
	x := conn.New(address, o)
	x.ExpectBroker(func() (string, model.NodeID) { return c.clusterID, model.NoNode })
	return x
}

// OpenForFetching returns a dedicated connection, whose responses are valid only until its next request.
func (c *Client) OpenForFetching(address string) *conn.Conn {
	o := c.options
	o.Reuse = true
	return c.connect(address, o)
}

// Serves reports whether a client from Stored is still up to date: it has the addresses and credentials that the image
// has for mirror m. m may be nil.
func (c *Client) Serves(image *metadata.Image, m *metadata.Mirror) bool {
	if m == nil || c.clusterID != m.SourceCluster || !slices.Equal(c.addresses, m.Source) {
		return false
	}
	credentials, _ := c.keys.Credentials(image, m) // If the key is missing, the credentials are nil, as they are in Stored.
	return bytes.Equal(c.credentials, credentials)
}

// Close closes the connections, except those from OpenForFetching.
func (c *Client) Close() { c.brokers.Close() }

// Metadata describes the source cluster.
type Metadata struct {
	ClusterID string
	Addresses map[model.NodeID]string
	Topics    map[string]*Topic
}

// Topic is a topic of the source, or the reason why it cannot be described.
type Topic struct {
	cluster.Topic
	Err wire.ErrorCode
}

// IDText returns the topic id, or "" if the source has none.
func (t *Topic) IDText() string { return phrase.If(!t.ID.IsZero(), t.ID.String()) }

// Replaces reports whether t is known to have been recreated: its id differs from that of the source topic that was
// mirrored under the same name.
func (t *Topic) Replaces(mirrored *metadata.MirrorTopic) bool {
	return mirrored.SourceID != "" && !t.ID.IsZero() && t.ID.String() != mirrored.SourceID
}

// Metadata describes the named topics, or all if names is nil.
func (c *Client) Metadata(ctx context.Context, names []string) (*Metadata, error) {
	r, err := c.brokers.Metadata(ctx, names, false)
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot connect to the source: %w", err)
	case r.ClusterID == nil || *r.ClusterID == "":
		return nil, errors.New("the source reports no cluster id")
	case c.clusterID != "" && *r.ClusterID != c.clusterID:
		return nil, fmt.Errorf("the source's address leads to cluster %s instead of %s", *r.ClusterID, c.clusterID)
	}
	m := &Metadata{ClusterID: strings.Clone(*r.ClusterID), Addresses: map[model.NodeID]string{}, Topics: map[string]*Topic{}}
	for _, b := range r.Brokers {
		m.Addresses[model.NodeID(b.NodeID)] = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
	}
	for i := range r.Topics {
		t := &Topic{cluster.TopicOf(&r.Topics[i]), wire.ErrorCode(r.Topics[i].ErrorCode)}
		m.Topics[t.Name] = t
	}
	return m, nil
}

// Unreadable returns those of the given topics on which the client lacks READ. It sends one Fetch to any broker, because
// brokers check authorization before leadership.
func (c *Client) Unreadable(ctx context.Context, topics []string) (denied []string, _ error) {
	q := wire.NewFetchRequest()
	for _, name := range topics {
		t := wire.Extend(&q.Topics)
		t.Topic, wire.Extend(&t.Partitions).FetchOffset = name, math.MaxInt64
	}
	r, err := cluster.Request[*wire.FetchResponse](ctx, c.brokers, wire.UpTo{Request: q, Version: mirror.LastFetchByName})
	if err != nil {
		return nil, err
	}
	for _, t := range r.Responses {
		if len(t.Partitions) > 0 && wire.ErrorCode(t.Partitions[0].ErrorCode) == wire.TopicAuthorizationFailed {
			denied = append(denied, t.Topic)
		}
	}
	slices.Sort(denied)
	return denied, nil
}
