package auth

import (
	"strings"
	"time"
)

// This file builds the error details that help users debug their signatures.

// hideSecrets redacts secret headers and parameters in a canonical request.
func hideSecrets(canonical string) string {
	lines := strings.Split(canonical, "\n")
	for i, line := range lines {
		if i == 2 { // the query
			pairs := strings.Split(line, "&")
			for j, pair := range pairs {
				if name, _, ok := strings.Cut(pair, "="); ok && secretHeaders[strings.ToLower(name)] {
					pairs[j] = name + "=[hidden]"
				}
			}
			lines[i] = strings.Join(pairs, "&")
			continue
		}
		if name, _, ok := strings.Cut(line, ":"); ok && i > 2 && (secretHeaders[name] || name == "authorization" || name == "cookie") {
			lines[i] = name + ":[hidden]"
		}
	}
	return strings.Join(lines, "\n")
}

// expired returns the error for an expired presigned URL. life is X-Amz-Expires, or 0 for Signature
// Version 2.
func expired(op string, end, now time.Time, life time.Duration) *Error {
	e := reject(op, ReasonExpired, "Request has expired")
	e.Expires, e.ServerTime, e.Life = end, now, life
	return e
}
