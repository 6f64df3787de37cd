package s3access

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/auth"
)

// These lists together are the condition keys of a Sender.
var (
	timeKeys       = []string{"aws:CurrentTime", "aws:EpochTime"}
	connectionKeys = []string{"aws:SecureTransport", "aws:SourceIp", "aws:UserAgent", "aws:Referer"}
	signatureKeys  = []string{"s3:authType", "s3:signatureversion", "s3:signatureAge", "s3:TlsVersion", "s3:x-amz-content-sha256"}
)

// IsSenderKey reports whether a condition key describes the time, connection or signature of a
// request, and therefore has the same value for all of its actions.
func IsSenderKey(name string) bool {
	return slices.Contains(timeKeys, name) || slices.Contains(connectionKeys, name) || slices.Contains(signatureKeys, name)
}

// Sender describes when and how an HTTP request was sent and signed.
type Sender struct {
	HTTP   auth.HTTPKeys
	Signed *auth.Request
	// Form is true for a POST upload, which is signed by its fields.
	Form bool
}

// ConditionKey implements auth.ConditionKeys.
func (s Sender) ConditionKey(name string) (values []string, unread bool) {
	if !slices.Contains(signatureKeys, name) {
		return s.HTTP.ConditionKey(name)
	}
	value := auth.SignatureKey(name, s.HTTP.Request, s.Signed, s.HTTP.At)
	if name == "s3:authType" && value != "" && s.Form {
		value = "POST"
	}
	return Values(value), false
}

// Save returns the sender's keys for a job that outlives the request.
func (s Sender) Save() SavedSender {
	saved := SavedSender{}
	for _, name := range slices.Concat(connectionKeys, signatureKeys) {
		if values, _ := s.ConditionKey(name); values != nil {
			saved[name] = values
		}
	}
	return saved
}

// SavedSender maps the condition keys of an earlier request to their values. It contains no secrets,
// and jobs store it as JSON.
type SavedSender map[string][]string

// ConditionKey implements auth.ConditionKeys. The keys for the time have their current values.
func (s SavedSender) ConditionKey(name string) (values []string, unread bool) {
	if slices.Contains(timeKeys, name) {
		return auth.HTTPKeys{At: time.Now()}.ConditionKey(name)
	}
	return s[name], false
}
