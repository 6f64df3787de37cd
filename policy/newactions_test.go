package policy

import (
	"testing"

	"github.com/ostraka/ostraka/internal/upgrade"
)

// A node rejects a policy with an action that its release lacks.
func TestNewActionsRequireAFeature(t *testing.T) {
	const releasedActions = 478 // at cluster version 8
	unconditional := 0
	for _, a := range actions {
		if a.requires == nil {
			unconditional++
		}
	}
	if unconditional != releasedActions {
		t.Errorf("%d actions require no feature, want %d: a new action must require a feature of the unreleased cluster version",
			unconditional, releasedActions)
	}
}

func TestElementRequiresAFeatureOnlyIfAllItsActionsDo(t *testing.T) {
	setClock := &actions[actionByName["admin:SetBackLockTime"]]
	setClock.requires = new(upgrade.Feature)
	t.Cleanup(func() { setClock.requires = nil })

	for element, want := range map[string]int{"admin:SetBackLockTime": 1, "admin:*LockTime": 1, "admin:Set*": 0, "admin:GetClock": 0} {
		p, err := Parse(Managed, `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"`+element+`","Resource":"*"}}`)
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Requirements(); len(got) != want {
			t.Errorf("%s has the requirements %v, want %d", element, got, want)
		}
	}
}

// If data.go is generated from a newer source, an action that action.go adds may appear twice.
func TestActionsAreUniqueAndFitInASet(t *testing.T) {
	if len(actionByName) != len(actions) || len(actions) > 64*len(actionSet{}) {
		t.Errorf("there are %d actions with %d names, and a set holds %d", len(actions), len(actionByName), 64*len(actionSet{}))
	}
}
