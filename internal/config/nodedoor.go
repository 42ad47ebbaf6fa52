package config

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

// NodeDoor is the listener by which other nodes reach this one.
func (b *Broker) NodeDoor() Listener {
	doors := b.Doors()
	for _, w := range b.Cluster.Ways() {
		if i := slices.IndexFunc(doors, func(l Listener) bool { return l.Name == w }); i >= 0 {
			return doors[i]
		}
	}
	return doors[0]
}

// NodeLogin holds a node's SASL credentials for inter-broker connections.
type NodeLogin struct {
	Mechanism, User, Password string
	Grant                     *Grant // Of OAUTHBEARER, in place of user and password.
}

// NodeLogin returns the credentials for a listener, or nil if nodes do not use SASL on it.
func (b *Broker) NodeLogin(l Listener) *NodeLogin {
	isRemote := b.Cluster.Remote != nil && b.Cluster.Remote.Name == l.Name
	if !l.Authenticated() || !isRemote && !slices.Contains(b.Cluster.Ways(), l.Name) {
		return nil
	}
	login, _ := b.nodeLogin(l) // It was checked where it is needed.
	return login
}

func (b *Broker) nodeLogin(l Listener) (*NodeLogin, error) {
	key := "sasl.mechanism.inter.broker.protocol"
	if controllers, _ := b.value("controller.listener.names"); slices.Contains(controllers.list, l.Name) {
		key = "sasl.mechanism.controller.protocol"
	}
	mechanism, _ := b.value(key)
	prefix := strings.ToLower(l.Name + "." + mechanism.text)
	options := JAASOptions(b.listenerValue(prefix, "sasl.jaas.config").text)
	missing := ""
	switch {
	case !slices.Contains(saslMechanisms(), mechanism.text):
		missing = "set " + key + " to PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER; " + mechanism.text + " is not supported yet"
	case mechanism.text == bearerMechanism:
		grant, keys := b.grant(l.Name)
		if grant != nil {
			return &NodeLogin{Mechanism: bearerMechanism, Grant: grant}, nil
		}
		missing = "set " + keys
	case options["username"] == "" || options["password"] == "":
		missing = "set " + listenerPrefix + prefix + `.sasl.jaas.config=… required username="NAME" password="PASSWORD";`
	default:
		return &NodeLogin{Mechanism: mechanism.text, User: options["username"], Password: options["password"]}, nil
	}
	return nil, &InvalidError{fmt.Sprintf("nodes have to log in at listener %s: %s", l.Name, missing)}
}

// checkNodeDoor rejects a listener that cannot serve inter-broker connections.
func (b *Broker) checkNodeDoor(l Listener) error {
	if err := b.checkCall(l); err != nil || !l.Authenticated() {
		return err
	}
	if login, _ := b.nodeLogin(l); !slices.Contains(b.Logins(l.Name).Mechanisms, login.Mechanism) {
		return &InvalidError{fmt.Sprintf("nodes have to log in at listener %s: sasl.enabled.mechanisms lacks %s", l.Name, login.Mechanism)}
	}
	return b.checkLogins(l)
}

// checkCall rejects a listener whose settings do not let this node connect to other nodes.
func (b *Broker) checkCall(l Listener) error {
	s := b.TLS(l.Name)
	switch {
	case !slices.Contains([]string{plaintext, "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, l.Protocol):
		return &InvalidError{fmt.Sprintf("listener %s has the unknown security protocol %q: set its protocol in listener.security.protocol.map", l, l.Protocol)}
	case l.Encrypted() && s.Keystore == "" && s.Key == "":
		return &InvalidError{fmt.Sprintf("listener %s wants %s: set ssl.keystore.location", l.Name, l.Protocol)}
	case !l.Authenticated():
		return nil
	}
	_, err := b.nodeLogin(l)
	return err
}

// clusterKey takes what barnabas cluster key prints.
func clusterKey(name string, v value) (value, error) {
	if key, err := base64.StdEncoding.DecodeString(v.text); err != nil || len(key) != 32 {
		return v, invalid(name, "[hidden]", "it must be 32 bytes in base64, as barnabas cluster key and openssl rand -base64 32 print")
	}
	return v, nil
}

func (b *Broker) fillClusterKey() error {
	key, _ := b.value("cluster.key")
	if key.text == "" {
		return nil
	}
	if door := b.NodeDoor(); !door.Plain() {
		return invalid("cluster.key", "[hidden]", "the inter-broker listener is "+door.Name+", which uses "+door.Protocol+": the key requires a PLAINTEXT listener")
	}
	b.Cluster.Key, _ = base64.StdEncoding.DecodeString(key.text) // See clusterKey.
	return nil
}
