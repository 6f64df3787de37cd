package iam_test

import (
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
)

func FuzzParseARN(f *testing.F) {
	for _, arn := range []string{"arn:aws:iam::123456789012:user/ann", "arn:aws:iam::123456789012:role/ci/deploy", "arn:aws:iam::aws:policy/ReadOnlyAccess", "arn:aws:iam::123456789012:root",
		"arn:aws:iam:::user/ann", "arn:aws:iam::1:user//", "arn:aws:iam::1:user", "arn:aws:s3:::b/k", "", "/"} {
		f.Add(arn)
	}
	f.Fuzz(func(t *testing.T, arn string) {
		account, kind, path, name, ok := iam.ParseARN(arn)
		if !ok {
			return
		}
		if again := iam.ARN(account, kind, &iam.Entity{Path: path, Name: name}); again != arn || name == "" {
			t.Errorf("%q is parsed as %q %q %q %q, which is formatted as %q", arn, account, kind, path, name, again)
		}
	})
}
