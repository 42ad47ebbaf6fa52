package kafkaapi

import (
	"crypto/hmac"
	"crypto/sha512"
	"math"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/internal/kraft/controller"
	"github.com/barnabas-log/barnabas/internal/kraft/metadata"
	"github.com/barnabas-log/barnabas/internal/security/acl"
	"github.com/barnabas-log/barnabas/wire"
)

// tokenSecret returns a delegation token's HMAC. All nodes derive it from the same key.
func (a *API) tokenSecret(id string) []byte {
	m := hmac.New(sha512.New, []byte(a.opts.Config.TokenKey))
	m.Write([]byte(id))
	return m.Sum(nil)
}

// checkTokenRequest returns an error if delegation tokens are disabled, or if the client is anonymous or has itself
// authenticated with a token.
func (s *session) checkTokenRequest(c *call) wire.ErrorCode {
	switch {
	case c.user == anonymous || c.byToken:
		return wire.DelegationTokenRequestNotAllowed
	case s.opts.Config.TokenKey == "":
		return wire.DelegationTokenAuthDisabled
	}
	return wire.None
}

func (s *session) tokenLifetime() controller.TokenLifetime {
	return controller.TokenLifetime{Renewal: s.opts.Config.TokenRenewal, Max: s.opts.Config.TokenMaxLifetime}
}

// period converts a request's milliseconds without overflow. Clients send the maximum value to mean "forever".
func period(ms int64) time.Duration {
	return time.Duration(min(max(ms, -1), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// createToken creates a delegation token for the client or for another owner.
func (s *session) createToken(c *call, q *wire.CreateDelegationTokenRequest) wire.Response {
	r, requester := wire.NewCreateDelegationTokenResponse(), acl.Principal(strings.Clone(c.user))
	owner := requester
	if q.OwnerPrincipalName != nil && *q.OwnerPrincipalName != "" && q.OwnerPrincipalType != nil {
		owner = *q.OwnerPrincipalType + ":" + *q.OwnerPrincipalName
	}
	r.PrincipalType, r.PrincipalName, _ = strings.Cut(owner, ":")
	if c.Version >= 3 {
		r.TokenRequesterPrincipalType, r.TokenRequesterPrincipalName, _ = strings.Cut(requester, ":")
	}
	r.IssueTimestampMs, r.ExpiryTimestampMs, r.MaxTimestampMs, r.Hmac = -1, -1, -1, []byte{}
	if r.ErrorCode = int16(s.checkTokenRequest(c)); r.ErrorCode != 0 {
		return r
	}
	if owner != requester && !s.authorize(c, acl.CreateTokens, acl.User, owner) {
		r.ErrorCode = int16(wire.DelegationTokenAuthorizationFailed)
		return r
	}
	renewers := make([]string, 0, len(q.Renewers))
	for i := range q.Renewers {
		renewers = append(renewers, q.Renewers[i].PrincipalType+":"+q.Renewers[i].PrincipalName)
	}
	lifetime := period(q.MaxLifetimeMs)
	var t *wire.DelegationTokenRecord
	err := s.propose(configTimeoutMillis, func(image *metadata.Image) (records []metadata.Record, err error) {
		records, t, err = controller.CreateToken(image, strings.Clone(owner), requester, renewers, lifetime, s.tokenLifetime(), s.opts.Now(), s.opts.Rules.Random)
		return records, err
	})
	if err != nil {
		r.ErrorCode = s.codeOf(err, c)
		return r
	}
	s.auditChange(c, "delegation token created", "token", t.TokenID, "owner", t.Owner, "until", time.UnixMilli(t.ExpirationTimestamp))
	r.IssueTimestampMs, r.ExpiryTimestampMs, r.MaxTimestampMs, r.TokenID, r.Hmac = t.IssueTimestamp, t.ExpirationTimestamp, t.MaxTimestamp, t.TokenID, s.tokenSecret(t.TokenID)
	return r
}

// renewToken and expireToken change a token's expiry time.
func (s *session) renewToken(c *call, q *wire.RenewDelegationTokenRequest) wire.Response {
	r := wire.NewRenewDelegationTokenResponse()
	d := s.opts.Config.TokenRenewal
	if q.RenewPeriodMs > 0 {
		d = min(d, period(q.RenewPeriodMs))
	}
	r.ExpiryTimestampMs, r.ErrorCode = s.changeToken(c, q.Hmac, true, d)
	return r
}

func (s *session) expireToken(c *call, q *wire.ExpireDelegationTokenRequest) wire.Response {
	r := wire.NewExpireDelegationTokenResponse()
	r.ExpiryTimestampMs, r.ErrorCode = s.changeToken(c, q.Hmac, false, period(q.ExpiryTimePeriodMs))
	return r
}

func (s *session) changeToken(c *call, secret []byte, renew bool, d time.Duration) (ends int64, e int16) {
	if rejected := s.checkTokenRequest(c); rejected != wire.None {
		return -1, int16(rejected)
	}
	image, err := s.controllerImage(configTimeoutMillis)
	if err != nil {
		return 0, s.codeOf(err, c)
	}
	id := ""
	image.Tokens(func(t *wire.DelegationTokenRecord) bool {
		if hmac.Equal(s.tokenSecret(t.TokenID), secret) {
			id = t.TokenID
		}
		return id == ""
	})
	by := acl.Principal(strings.Clone(c.user))
	err = s.propose(configTimeoutMillis, func(image *metadata.Image) (records []metadata.Record, err error) {
		records, ends, err = controller.ChangeToken(image, id, by, renew, d, s.tokenLifetime(), s.opts.Now())
		return records, err
	})
	if err != nil {
		return 0, s.codeOf(err, c)
	}
	s.auditChange(c, "delegation token changed", "token", id, "until", time.UnixMilli(ends))
	return ends, 0
}

// describeTokens lists the tokens that the client may see, optionally filtered by owner.
func (s *session) describeTokens(c *call, q *wire.DescribeDelegationTokenRequest) wire.Response {
	r := wire.NewDescribeDelegationTokenResponse()
	if r.ErrorCode = int16(s.checkTokenRequest(c)); r.ErrorCode != 0 {
		return r
	}
	requested := func(t *wire.DelegationTokenRecord) bool {
		for _, o := range q.Owners {
			if controller.OwnsToken(t, o.PrincipalType+":"+o.PrincipalName) {
				return true
			}
		}
		return q.Owners == nil
	}
	now := s.opts.Now().UnixMilli()
	s.opts.Metadata.Image().Tokens(func(t *wire.DelegationTokenRecord) bool {
		isKnown := controller.OwnsToken(t, acl.Principal(c.user)) || s.authorizer() != nil &&
			(s.evaluateACLs(c, acl.Describe, acl.DelegationToken, t.TokenID).Allowed || s.evaluateACLs(c, acl.DescribeTokens, acl.User, t.Owner).Allowed)
		if t.ExpirationTimestamp >= now && requested(t) && isKnown {
			s.describeToken(c, t, wire.Extend(&r.Tokens))
		}
		return true
	})
	return r
}

func (s *session) describeToken(c *call, t *wire.DelegationTokenRecord, out *wire.DescribeDelegationTokenResponseDescribedDelegationToken) {
	out.PrincipalType, out.PrincipalName, _ = strings.Cut(t.Owner, ":")
	if c.Version >= 3 {
		out.TokenRequesterPrincipalType, out.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	}
	out.IssueTimestamp, out.ExpiryTimestamp, out.MaxTimestamp, out.TokenID, out.Hmac = t.IssueTimestamp, t.ExpirationTimestamp, t.MaxTimestamp, t.TokenID, s.tokenSecret(t.TokenID)
	for _, renewer := range t.Renewers {
		x := wire.Extend(&out.Renewers)
		x.PrincipalType, x.PrincipalName, _ = strings.Cut(renewer, ":")
	}
}
