package api

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/awsquery"
	"github.com/ostraka/ostraka/policy"
)

// The web console exchanges an access key for a session that it can store in the browser.
// GetSessionToken is unsuitable for two reasons. Its sessions cannot call IAM, and its response
// contains the session's secret key, which an eavesdropper on plain HTTP or a gateway would learn.
// GetConsoleSessionToken never sends the secret key. Both sides derive it from the caller's.
type (
	getConsoleSessionTokenRequest  struct{}
	getConsoleSessionTokenResponse struct {
		AccessKeyID  string `wire:"AccessKeyId"`
		SessionToken string
		Expiration   time.Time
	}
)

const (
	consoleSessionLife = 4 * time.Hour
	// consoleAudience marks a console session in Session.Audience.
	consoleAudience = "console"
)

// isConsoleSession reports whether GetConsoleSessionToken issued a session.
func isConsoleSession(s *auth.Session) bool { return s.Provider == "" && s.Audience == consoleAudience }

// getConsoleSessionToken issues a session with the permissions of the caller's access key. Like
// GetSessionToken, it needs no permission, and sessions cannot call it.
func getConsoleSessionToken(c *call, _ *getConsoleSessionTokenRequest) (*getConsoleSessionTokenResponse, error) {
	c.skipAuthorization()
	if c.id.ServiceAccount { // The session would not carry the key's policy.
		return nil, awsquery.AccessDenied.Errorf("A service account cannot request temporary credentials.")
	}
	if c.h.Secrets == nil {
		return nil, unsupported.Errorf("Console sessions are not available.")
	}
	secret, _, ok := c.h.Secrets.Secret(c.ctx, auth.KeyClaim{AccessKeyID: c.id.AccessKeyID})
	if !ok {
		return nil, invalidToken.Errorf("The security token included in the request is invalid.")
	}
	x := auth.Session{Type: policy.User, By: c.id.AccessKeyID, Origin: c.id.Origin, Audience: consoleAudience}
	if c.id.Root {
		x.Type = policy.Root
	}
	made, err := c.store().NewDerivedSession(c.account(), c.id.UniqueID, x, consoleSessionLife, func(accessKeyID string) string {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte("ostraka console session " + accessKeyID))
		return base64.StdEncoding.EncodeToString(mac.Sum(nil)[:30]) // 40 characters, like other secret keys
	})
	if err != nil {
		return nil, err
	}
	return &getConsoleSessionTokenResponse{AccessKeyID: made.AccessKeyID, SessionToken: made.SessionToken, Expiration: made.Expires}, nil
}
