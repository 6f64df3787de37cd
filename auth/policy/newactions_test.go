package policy

import (
	"strings"
	"testing"
)

func TestNewActionFindsElementsThatOlderVersionsReject(t *testing.T) {
	for _, name := range strings.Fields(newActions) {
		if _, ok := actionByName[name]; !ok {
			t.Errorf("%s is listed as new, but does not exist", name)
		}
	}
	for element, isNew := range map[string]bool{
		"s3:ListenBucketNotification": true, "s3:listen*": true, "admin:GetTop": true, "s3:List*": false, "*": false, "ec2:RunInstances": false,
	} {
		p, err := Parse(Managed, `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"`+element+`","Resource":"*"}}`)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.NewAction() != ""; got != isNew {
			t.Errorf("%s counts as new: %v, want %v", element, got, isNew)
		}
	}
}

func TestVersion5ActionFindsElementsThatVersion4Rejects(t *testing.T) {
	for element, want := range map[string]bool{"admin:WriteOffLoss": true, "admin:WriteOff*": true, "admin:*Loss": false, "admin:ListLost": false} {
		p, err := Parse(Managed, `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"`+element+`","Resource":"*"}}`)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Version5Action() != ""; got != want {
			t.Errorf("%s requires version 5: %v, want %v", element, got, want)
		}
	}
}
