package auth

// explainKey adds to an authentication error what is known about the access key of the request. It
// returns e, which may be nil.
func (v *Verifier) explainKey(e *Error, accessKeyID string) *Error {
	if e == nil || e.Reason == ReasonUnavailable {
		return e
	}
	var exists, expired bool
	if v.cfg.FindKey != nil {
		exists, expired = v.cfg.FindKey(accessKeyID)
	}

	if expired && e.Reason == ReasonInvalidAccessKeyID {
		e = reject("auth.Verify", ReasonInvalidAccessKeyID, "The access key has expired. Ask your administrator for a new one.")
		e.AccessKeyID = accessKeyID
		e.KeyExpired = true
	}
	// Only a key that exists has a signature to compare with. That includes root keys and sessions.
	if exists || e.Reason == ReasonSignatureDoesNotMatch {
		e.RejectedKey = accessKeyID
	}
	return e
}
