package config

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
)

// QuorumListener is the listener on which this node gets quorum requests: its controller listener, or else its
// inter-broker listener.
func (b *Broker) QuorumListener() Listener {
	listeners := b.AllListeners()
	for _, w := range b.Cluster.NodeListenerNames() {
		if i := slices.IndexFunc(listeners, func(l Listener) bool { return l.Name == w }); i >= 0 {
			return listeners[i]
		}
	}
	return listeners[0]
}

// NodeCredentials holds a node's SASL credentials for inter-broker connections.
type NodeCredentials struct {
	Mechanism, User, Password string
	Grant                     *Grant // For OAUTHBEARER, instead of User and Password.
	// AlternateUser and AlternatePassword are accepted from other nodes too, while the credentials are being replaced.
	// The password is empty otherwise.
	AlternateUser, AlternatePassword string
}

// NodeCredentials returns the credentials for a listener, or nil if nodes do not use SASL on it.
func (b *Broker) NodeCredentials(l Listener) *NodeCredentials {
	isRemote := b.Cluster.Remote != nil && b.Cluster.Remote.Name == l.Name
	if !l.Authenticated() || !isRemote && !slices.Contains(b.Cluster.NodeListenerNames(), l.Name) {
		return nil
	}
	login, _ := b.nodeCredentials(l) // The credentials have been validated if they are required.
	return login
}

func (b *Broker) nodeCredentials(l Listener) (*NodeCredentials, error) {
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
			return &NodeCredentials{Mechanism: bearerMechanism, Grant: grant}, nil
		}
		missing = "set " + keys
	case options["username"] == "" || options["password"] == "":
		missing = "set " + listenerPrefix + prefix + `.sasl.jaas.config=… required username="NAME" password="PASSWORD";`
	case options["alternate_username"] != "" && options["alternate_password"] == "":
		missing = "add alternate_password to " + listenerPrefix + prefix + ".sasl.jaas.config, or remove its alternate_username"
	default:
		return &NodeCredentials{
			Mechanism: mechanism.text, User: options["username"], Password: options["password"],
			AlternateUser: cmp.Or(options["alternate_username"], options["username"]), AlternatePassword: options["alternate_password"],
		}, nil
	}
	return nil, &InvalidError{fmt.Sprintf("nodes must authenticate on listener %s: %s", l.Name, missing)}
}

// checkInterBrokerListener rejects a listener that cannot serve inter-broker connections.
func (b *Broker) checkInterBrokerListener(l Listener) error {
	if err := b.checkOutgoing(l); err != nil || !l.Authenticated() {
		return err
	}
	if login, _ := b.nodeCredentials(l); !slices.Contains(b.SASL(l.Name).Mechanisms, login.Mechanism) {
		return &InvalidError{fmt.Sprintf("nodes must authenticate on listener %s: sasl.enabled.mechanisms lacks %s", l.Name, login.Mechanism)}
	}
	return b.checkSASL(l)
}

// checkOutgoing rejects a listener whose settings do not let this node connect to other nodes.
func (b *Broker) checkOutgoing(l Listener) error {
	s := b.TLS(l.Name)
	switch {
	case !slices.Contains([]string{plaintext, "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, l.Protocol):
		return &InvalidError{fmt.Sprintf("listener %s has the unknown security protocol %q: set its protocol in listener.security.protocol.map", l, l.Protocol)}
	case l.Encrypted() && s.Keystore == "" && s.Key == "":
		return &InvalidError{fmt.Sprintf("listener %s uses %s: set ssl.keystore.location", l.Name, l.Protocol)}
	case !l.Authenticated():
		return nil
	}
	_, err := b.nodeCredentials(l)
	return err
}

// clusterKey accepts a key in the format that "barnabas cluster key" prints.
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
	if listener := b.QuorumListener(); !listener.Plain() {
		return invalid("cluster.key", "[hidden]", "the inter-broker listener is "+listener.Name+", which uses "+listener.Protocol+": the key requires a PLAINTEXT listener")
	}
	b.Cluster.Key, _ = base64.StdEncoding.DecodeString(key.text) // clusterKey has validated it.
	return nil
}
