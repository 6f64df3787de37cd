package s3api

import "testing"

func TestSecretsAreRedactedFromURIs(t *testing.T) {
	for uri, want := range map[string]string{
		"/b/k":                       "/b/k",
		"/b/k?versionId=1&x":         "/b/k?versionId=1&x",
		"/b/k?X-Amz-Signature=abc&a": "/b/k?X-Amz-Signature=REDACTED&a",
		"/b/k?a=1&AWSAccessKeyId=K&Signature=a%2Bb&Expires=1":   "/b/k?a=1&AWSAccessKeyId=K&Signature=REDACTED&Expires=1",
		"/b/k?x-amz-security-token=t&X-Amz-Signatur%65=abc":     "/b/k?x-amz-security-token=REDACTED&X-Amz-Signatur%65=REDACTED",
		"/?&&X-Amz-Server-Side-Encryption-Customer-Key=k&&=1&%": "/?&&X-Amz-Server-Side-Encryption-Customer-Key=REDACTED&&=1&%",
	} {
		if got := withoutSecrets(uri); got != want {
			t.Errorf("%s: %s, want %s", uri, got, want)
		}
	}
}
