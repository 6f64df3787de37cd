package auth

// Origin identifies the access key secret or the password with which a caller authenticated. Anything
// that outlasts a request, such as a session or a job, stores the caller's Origin and ends when
// iam.Store.OriginRevoked reports it. An Origin is immutable and contains no secret. It is part of
// session tokens, so its JSON names are short.
type Origin struct {
	Account string `json:"a"`           // 12 digits
	User    string `json:"i,omitempty"` // unique ID, or "" for the root user
	Key     string `json:"w"`           // access key ID or password ID, as in Session.By
	Service bool   `json:"s,omitempty"` // the key is a service account
	// Fingerprint is a MAC of the key's secret under a master key, so it cannot be used to test guesses
	// of the secret. It is empty for passwords, and for sessions and jobs of earlier releases.
	Fingerprint string `json:"f,omitempty"`
	// AsOf is a time in Unix milliseconds. A secret that is set later revokes the Origin.
	AsOf int64 `json:"t,omitempty"`
	// Reactivations is the number of times that the key had been reactivated. The next time revokes
	// the Origin.
	Reactivations uint32 `json:"r,omitempty"`
}
