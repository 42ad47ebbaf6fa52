package kafkaapi

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/barnabas-log/barnabas/internal/mirror"
	"github.com/barnabas-log/barnabas/internal/schema/tunnel"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// tunnelHandler serves the requests that clients send inside DescribeConfigs: for mirrors, schemas and reports of clients.
type tunnelHandler struct {
	*nodeView
	responder              *responder
	auditor                *auditor
	auth                   *accessControl
	executeMirrorCommand   func(context.Context, *mirror.Command) *mirror.Result
	serveRegistry          func(ctx context.Context, client acl.Client, request []byte) []byte
	requiresAuthentication func() bool
}

// serveMirrorCommand responds to the command in a DescribeConfigs request, or returns nil if there is none. A mirror
// makes the brokers connect to any address, so changing one needs ALTER on the cluster.
func (h *tunnelHandler) serveMirrorCommand(c *call, q *wire.DescribeConfigsRequest) wire.Response {
	if len(q.Resources) != 1 || q.Resources[0].ResourceType != mirror.ResourceType || h.executeMirrorCommand == nil {
		return nil
	}
	if !h.auth.authorizeCluster(c, acl.Describe) {
		return mirrorDenial()
	}
	var command mirror.Command
	text, err := tunnel.Join(q.Resources[0].ConfigurationKeys)
	switch {
	case len(text) > mirror.MaxCommandBytes:
		return mirrorReply(&mirror.Result{Error: fmt.Sprintf("the command and its certificates exceed %d bytes", mirror.MaxCommandBytes)})
	case err != nil || json.Unmarshal(text, &command) != nil:
		return mirrorReply(&mirror.Result{Error: "the mirror command cannot be decoded"})
	case !command.Op.OnlyDescribes() && !h.auth.authorizeCluster(c, acl.Alter):
		return mirrorDenial()
	}
	began := h.now()
	result := h.executeMirrorCommand(c.conn.ctx, &command)
	c.idle += h.now().Sub(began)
	if !command.Op.OnlyDescribes() && command.Op != mirror.Read && !command.DryRun && result.Error == "" && result.Problems == nil {
		h.auditor.auditChange(c, "mirror changed", "mirror", command.Name, "command", command.Op, "topics", len(result.Topics))
	}
	return mirrorReply(result)
}

func mirrorReply(result *mirror.Result) wire.Response {
	text, _ := json.Marshal(result) // The client fails to decode an empty reply.
	return tunnel.Reply(mirror.ResourceType, text)
}

func mirrorDenial() wire.Response {
	r := tunnel.Reply(mirror.ResourceType, nil)
	r.Results[0].ErrorCode = int16(wire.ClusterAuthorizationFailed)
	return r
}
