package kafkaapi

import (
	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/wire"
)

// describeScram lists users' SCRAM mechanisms and iteration counts (KIP-554), never the credentials. Tools that
// describe a user's quotas send this request too.
func (h *securityHandler) describeScram(_ *call, q *wire.DescribeUserScramCredentialsRequest) wire.Response {
	r := wire.NewDescribeUserScramCredentialsResponse()
	users, all := h.image().ScramUsers()
	requested := make(map[string]int, len(q.Users))
	names := all
	if len(q.Users) > 0 {
		names = nil
	}
	for _, u := range q.Users {
		if requested[u.Name]++; requested[u.Name] == 1 {
			names = append(names, u.Name)
		}
	}
	for _, name := range names {
		x := wire.Extend(&r.Results)
		x.User = name
		switch credentials := users[name]; {
		case requested[name] > 1:
			x.ErrorCode = int16(wire.DuplicateResource)
			x.ErrorMessage = truncateMessage("Cannot describe SCRAM credentials for the same user twice in a single request: " + name)
		case len(credentials) == 0:
			x.ErrorCode = int16(wire.ResourceNotFound)
			x.ErrorMessage = truncateMessage("Attempt to describe a user credential that does not exist: " + name)
		default:
			for _, c := range credentials {
				x.CredentialInfos = append(x.CredentialInfos, wire.DescribeUserScramCredentialsResponseCredentialInfo{Mechanism: c.Mechanism, Iterations: c.Iterations})
			}
		}
	}
	return r
}

// alterScram sets or deletes SCRAM credentials.
func (h *securityHandler) alterScram(c *call, q *wire.AlterUserScramCredentialsRequest) wire.Response {
	r := wire.NewAlterUserScramCredentialsResponse()
	var results []controller.ScramResult
	err := h.controller.propose(c, alterQuotasMillis, func(image *metadata.Image) (records []metadata.Record, _ error) {
		records, results = controller.AlterScram(image, q)
		return records, nil
	})
	if err != nil && len(results) == 0 { // No controller handled the request.
		for _, u := range q.Upsertions {
			results = append(results, controller.ScramResult{User: u.Name})
		}
		for _, d := range q.Deletions {
			results = append(results, controller.ScramResult{User: d.Name})
		}
	}
	for _, x := range results {
		of := wire.Extend(&r.Results)
		if x.Err == nil {
			x.Err = err
		}
		of.User, of.ErrorCode, of.ErrorMessage = x.User, h.responder.codeOf(x.Err, c), message(x.Err)
	}
	return r
}
