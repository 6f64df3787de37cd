package s3api

import (
	"testing"

	"github.com/ostraka/ostraka/policy"
)

func TestPoliciesCanNameTheActionsOfEachOperation(t *testing.T) {
	for _, o := range operations {
		for _, action := range []string{string(o.action), string(o.versionAction)} {
			source := `{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"` + action + `","Resource":"*"}}`
			if _, err := policy.Parse(policy.Managed, source); err != nil && action != "" {
				t.Errorf("%s: %v", o.name, err)
			}
		}
	}
}
