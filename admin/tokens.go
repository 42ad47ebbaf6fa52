package admin

import (
	"context"
	"strings"
	"time"

	"github.com/barnabas-log/barnabas/wire"
)

// Token is a delegation token (KIP-48), whose holder authenticates as its owner. Use it with sasl.TokenSHA512(ID,
// Secret). Kafka's clients use SCRAM with ID as the user name, the secret in base64 as the password, and
// tokenauth=true. Only an authenticated client can create a token, and not one that used a token itself.
type Token struct {
	ID     string
	Secret []byte
	// Owner is a principal such as "User:name". Requester created the token. Renewers and the owner may renew it.
	Owner, Requester string
	Renewers         []string
	Issued           time.Time
	// Expires is the expiry time unless the token is renewed, and Latest the end of its maximum lifetime.
	Expires, Latest time.Time
}

// tokenTime converts the timestamp at which a token expires. That of an unlimited token becomes the end of the year 9999,
// because JSON cannot express later times.
func tokenTime(millis int64) time.Time {
	return timeFromMillis(min(millis, time.Date(9999, time.December, 31, 0, 0, 0, 0, time.UTC).UnixMilli()))
}

// NewToken describes a token to create. The zero value makes the caller its owner.
type NewToken struct {
	Owner    string // "User:name"
	Renewers []string
	// Lifetime is the maximum lifetime; 0 uses the broker's limit.
	Lifetime time.Duration
}

// CreateToken creates a delegation token.
func (c *Client) CreateToken(ctx context.Context, t NewToken) (Token, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewCreateDelegationTokenRequest()
	req.OwnerPrincipalType, req.OwnerPrincipalName = nil, nil
	if t.Owner != "" {
		kind, name := principal(t.Owner)
		req.OwnerPrincipalType, req.OwnerPrincipalName = &kind, &name
	}
	for _, who := range t.Renewers {
		r := wire.Extend(&req.Renewers)
		r.PrincipalType, r.PrincipalName = principal(who)
	}
	req.MaxLifetimeMs = millisOrDefault(t.Lifetime)
	resp, err := sendToController[*wire.CreateDelegationTokenResponse](ctx, c, "token", req)
	if err != nil {
		return Token{}, err
	}
	return Token{
		resp.TokenID, resp.Hmac, resp.PrincipalType + ":" + resp.PrincipalName, resp.TokenRequesterPrincipalType + ":" + resp.TokenRequesterPrincipalName, t.Renewers,
		timeFromMillis(resp.IssueTimestampMs), tokenTime(resp.ExpiryTimestampMs), tokenTime(resp.MaxTimestampMs),
	}, responseError("token", resp.ErrorCode, nil)
}

// RenewToken renews a token for the given period, or the broker's default if that is 0, and returns the new expiry
// time.
func (c *Client) RenewToken(ctx context.Context, secret []byte, by time.Duration) (time.Time, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewRenewDelegationTokenRequest()
	req.Hmac, req.RenewPeriodMs = secret, millisOrDefault(by)
	resp, err := sendToController[*wire.RenewDelegationTokenResponse](ctx, c, "token", req)
	if err != nil {
		return time.Time{}, err
	}
	return tokenTime(resp.ExpiryTimestampMs), responseError("token", resp.ErrorCode, nil)
}

// ExpireToken makes a token expire after the given period, or immediately if that is 0, and returns the expiry
// time.
func (c *Client) ExpireToken(ctx context.Context, secret []byte, after time.Duration) (time.Time, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewExpireDelegationTokenRequest()
	req.Hmac, req.ExpiryTimePeriodMs = secret, millisOrDefault(after)
	resp, err := sendToController[*wire.ExpireDelegationTokenResponse](ctx, c, "token", req)
	if err != nil {
		return time.Time{}, err
	}
	return tokenTime(resp.ExpiryTimestampMs), responseError("token", resp.ErrorCode, nil)
}

// Tokens lists the tokens that the client may describe, including their secrets, optionally only for the given
// owners.
func (c *Client) Tokens(ctx context.Context, owners ...string) ([]Token, error) {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	req := wire.NewDescribeDelegationTokenRequest()
	req.Owners = nil
	for _, who := range owners {
		o := wire.Extend(&req.Owners)
		o.PrincipalType, o.PrincipalName = principal(who)
	}
	resp, err := sendToAny[*wire.DescribeDelegationTokenResponse](ctx, c, "tokens", req)
	if err != nil {
		return nil, err
	}
	var out []Token
	for i := range resp.Tokens {
		t := &resp.Tokens[i]
		x := Token{
			t.TokenID, t.Hmac, t.PrincipalType + ":" + t.PrincipalName, t.TokenRequesterPrincipalType + ":" + t.TokenRequesterPrincipalName, nil,
			timeFromMillis(t.IssueTimestamp), tokenTime(t.ExpiryTimestamp), tokenTime(t.MaxTimestamp),
		}
		for _, r := range t.Renewers {
			x.Renewers = append(x.Renewers, r.PrincipalType+":"+r.PrincipalName)
		}
		out = append(out, x)
	}
	return out, responseError("tokens", resp.ErrorCode, nil)
}

// principal splits "User:name".
func principal(who string) (kind, name string) {
	if kind, name, ok := strings.Cut(who, ":"); ok {
		return kind, name
	}
	return "User", who
}

// millisOrDefault converts a duration to milliseconds, with -1 for the broker's default.
func millisOrDefault(d time.Duration) int64 {
	if d <= 0 {
		return -1
	}
	return max(1, d.Milliseconds())
}
