package mcadmin

import (
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// Release 0.5.0 accepted this policy, because it ignores an unknown action in an Allow.
func TestOnlyANewPolicyOfAServiceAccountWaitsForFinalization(t *testing.T) {
	const text = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:GetIncompleteUpload"],"Resource":["*"]}]}`
	c := &call{Handler: &Handler{Config: Config{Features: upgrade.At(5).Supports}}}
	if _, err := c.restrict(&iam.ServiceAccount{Policy: text}, "KEY", nil, nil); err != nil {
		t.Errorf("an update that keeps the policy: %v", err)
	}
	if _, err := c.restrict(&iam.ServiceAccount{}, "KEY", []byte(text), nil); !errs.Is(err, errs.Precondition) {
		t.Errorf("a new policy: got %v, want a failed precondition", err)
	}
}
