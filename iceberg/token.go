package iceberg

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/httpfront"
)

// This file authenticates requests, and implements the OAuth2 token endpoint (RFC 6749 and RFC 8693).

const (
	tokenAudience   = "iceberg"
	tokenLife       = time.Hour
	exchangeGrant   = "urn:ietf:params:oauth:grant-type:token-exchange"
	accessTokenType = "urn:ietf:params:oauth:token-type:access_token"
)

// oauthError is an error of the token endpoint, which has its own format.
func oauthError(code int, typ, description string) error { return fail(code, typ, "%s", description) }

// authenticate verifies a bearer token or a Signature Version 4 signature.
func (c *call) authenticate() (err error) {
	ctx := httpfront.WithUntrustedClient(c.ctx)
	if scheme, token, _ := strings.Cut(c.r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		c.signed = &auth.Request{}
		c.signed.Identity, err = c.s.IAM.BearerIdentity(ctx, c.front.Secrets, tokenAudience, strings.TrimSpace(token))
	} else {
		c.signed, err = c.front.Verifier.VerifyREST(c.r, c.body, "s3", "s3tables", "execute-api")
	}
	switch {
	case errs.Is(err, errs.Unavailable):
		return err
	case err != nil:
		return unauthorized(errs.Public(err))
	}
	c.identify(&c.signed.Identity)
	return nil
}

// identify records the caller for logs and traces.
func (c *call) identify(id *auth.Identity) {
	c.record.Account, c.record.AccessKey = id.AccountID, id.AccessKeyID
	c.record.Principal = cmp.Or(id.UserARN, "arn:aws:iam::"+id.AccountID+":root")
}

// checkTransport rejects a token request whose secret may have crossed a network unencrypted.
func (c *call) checkTransport() error {
	address, _ := netip.ParseAddr(c.record.ClientAddr)
	// A local proxy that hides its client may be relaying a remote one.
	if c.record.HTTPS || address.IsLoopback() && !c.record.ClientHidden || c.s.Settings.IcebergInsecureOAuth {
		return nil
	}
	return oauthError(http.StatusBadRequest, "invalid_request",
		"OAuth2 sends the secret key, so it requires HTTPS: use HTTPS or SigV4, or start the server with --iceberg-insecure-oauth")
}

func (c *call) issueToken() (any, error) {
	form, err := url.ParseQuery(string(c.body))
	if err != nil || c.query.Has("client_secret") {
		return nil, oauthError(http.StatusBadRequest, "invalid_request", "send the parameters as a form in the request body")
	}
	key, secret, basic := c.r.BasicAuth()
	if !basic {
		key, secret = form.Get("client_id"), form.Get("client_secret")
	}
	grant := form.Get("grant_type")
	if grant != "client_credentials" && grant != exchangeGrant {
		return nil, oauthError(http.StatusBadRequest, "unsupported_grant_type", "use the grant type client_credentials or "+exchangeGrant)
	}
	if form.Has("actor_token") {
		return nil, oauthError(http.StatusBadRequest, "invalid_request", "acting on behalf of another user is not supported")
	}
	address := c.record.ClientAddr
	if a, err := netip.ParseAddr(address); err == nil && a.Is6() {
		address = netip.PrefixFrom(a, 64).Masked().String() // One host can use a whole network.
	}
	byKey, byAddress := c.s.keyFailures.of(address+" "+key), c.s.addressFailures.of(address)
	if byKey.Tokens() < 1 || byAddress.Tokens() < 1 {
		return nil, oauthError(http.StatusTooManyRequests, "invalid_client", "too many failed attempts: try again later")
	}
	var id auth.Identity
	if grant == exchangeGrant && secret == "" {
		id, err = c.s.IAM.BearerIdentity(httpfront.WithUntrustedClient(c.ctx), c.front.Secrets, tokenAudience, form.Get("subject_token"))
		if errs.Is(err, errs.Denied) {
			return nil, oauthError(http.StatusBadRequest, "invalid_grant", errs.Public(err))
		}
	} else if id, err = c.checkClient(key, secret, basic); err != nil { // Java clients send the secret once their token has expired.
		byKey.Reserve()
		byAddress.Reserve()
	}
	if err != nil {
		return nil, err
	}
	c.identify(&id)
	token, expires, err := c.s.IAM.NewBearerToken(&id, tokenAudience, tokenLife)
	return map[string]any{
		"access_token": token, "token_type": "bearer", "issued_token_type": accessTokenType, "expires_in": int(time.Until(expires) / time.Second),
	}, err
}

// checkClient verifies an access key and its secret.
func (c *call) checkClient(key, secret string, basic bool) (auth.Identity, error) {
	candidates := [][2]string{{key, secret}}
	if basic { // RFC 6749 requires form encoding in Basic authentication, but Java clients do not apply it.
		decodedKey, err1 := url.QueryUnescape(key)
		decodedSecret, err2 := url.QueryUnescape(secret)
		if errors.Join(err1, err2) == nil && (decodedKey != key || decodedSecret != secret) {
			candidates = append(candidates, [2]string{decodedKey, decodedSecret})
		}
	}
	for _, given := range candidates {
		stored, id, ok := c.front.Secrets.Secret(c.ctx, auth.KeyClaim{AccessKeyID: given[0]})
		want, got := sha256.Sum256([]byte(stored)), sha256.Sum256([]byte(given[1]))
		// Gateways see the secret. With the operator's, a gateway could obtain the master keys.
		if subtle.ConstantTimeCompare(want[:], got[:]) == 1 && ok && stored != "" && !(id.Root && id.AccountID == c.s.Operator.Canonical) {
			return id, nil
		}
	}
	return auth.Identity{}, oauthError(http.StatusUnauthorized, "invalid_client",
		"the client ID and secret must be an active access key and its secret; the operator's root key and temporary credentials are not accepted")
}

// oauthBody returns the response body for a failure of the token endpoint.
func oauthBody(f *failure) map[string]string {
	code := f.Type
	if strings.ToLower(code) != code { // Java clients accept only the codes of RFC 6749.
		code = "invalid_request"
	}
	return map[string]string{"error": code, "error_description": f.Message}
}
