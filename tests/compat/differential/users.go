package differential

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/barnabas-log/barnabas/wire"
)

// password is shared by all users in scripts.
const password = "castle"

// authorizerProperties configures a SASL listener for the users, to whom ACLs apply. Clients of the other listener
// are super users.
func authorizerProperties(users []string) []string {
	var known strings.Builder
	for _, u := range users {
		fmt.Fprintf(&known, " user_%s=%q", u, password)
	}
	return []string{
		"listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controller},USERS://127.0.0.1:${users}",
		"advertised.listeners=PLAINTEXT://127.0.0.1:${port},USERS://127.0.0.1:${users}",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_PLAINTEXT",
		"listener.name.users.sasl.enabled.mechanisms=PLAIN",
		"listener.name.users.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required" + known.String() + ";",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS",
	}
}

// saslListener is a broker reached through its SASL listener.
type saslListener struct {
	broker
	at string
}

func (d saslListener) address() string { return d.at }

// connectAs returns a connection that is authenticated as a user.
func (r *runner) connectAs(user string) (*runner, error) {
	of, ok := r.broker.(interface{ usersAddress() string })
	if !ok {
		return nil, errors.New("the broker has no users")
	}
	on := r.on("user " + user)
	if on.conn != nil {
		return on, nil
	}
	on.broker = saslListener{r.broker, of.usersAddress()}
	hello := wire.NewSaslHandshakeRequest()
	hello.Mechanism = "PLAIN"
	if _, err := request[*wire.SaslHandshakeResponse](on, hello); err != nil {
		return nil, err
	}
	proof := wire.NewSaslAuthenticateRequest()
	proof.AuthBytes = []byte("\x00" + user + "\x00" + password)
	got, err := request[*wire.SaslAuthenticateResponse](on, proof)
	if err != nil {
		return nil, err
	}
	return on, wireError(got.ErrorCode)
}

// createACL runs "allow|deny USER OPERATION TYPE NAME". A name that ends in * is a prefix.
func (r *runner) createACL(s *step) error {
	if len(s.args) != 4 {
		return fmt.Errorf("%s wants USER OPERATION TYPE NAME", s.verb)
	}
	operation, ok1 := enumCode(s.args[1], "all", "read", "write", "create", "delete", "alter", "describe", "cluster-action", "describe-configs", "alter-configs", "idempotent-write")
	kind, ok2 := enumCode(s.args[2], "topic", "group", "cluster", "transactional-id")
	if !ok1 || !ok2 {
		return fmt.Errorf("no such operation or type: %s", s.args)
	}
	req := wire.NewCreateAclsRequest()
	req.Creations = []wire.CreateAclsRequestAclCreation{{
		ResourceType: kind, ResourceName: s.args[3], ResourcePatternType: 3, Principal: "User:" + s.args[0], Host: "*", Operation: operation, PermissionType: 3,
	}}
	c := &req.Creations[0]
	if prefix, ok := strings.CutSuffix(c.ResourceName, "*"); ok && prefix != "" {
		c.ResourceName, c.ResourcePatternType = prefix, 4
	}
	if s.verb == "deny" {
		c.PermissionType = 2
	}
	got, err := request[*wire.CreateAclsResponse](r, req)
	if err != nil {
		return err
	}
	return wireError(got.Results[0].ErrorCode)
}

// enumCode returns a word's code in a Kafka enum whose real values start at 2.
func enumCode(word string, words ...string) (int8, bool) {
	i := slices.Index(words, word)
	return int8(i + 2), i >= 0
}
