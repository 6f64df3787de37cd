package policy

import (
	"slices"
	"strings"
	"testing"
)

// A node rejects a policy with an action that its release lacks, so the actions of a released cluster
// version must never change.
func TestReleasedActionsKeepTheirVersion(t *testing.T) {
	const lastReleased = 8
	const actionsBeforeVersion3 = 445
	released := map[uint64]string{
		3: `admin:GetReplication admin:SetReplication admin:GrantRemote admin:ListRemotes admin:SetRemote admin:RemoveRemote
			admin:CompareBuckets admin:ListImports admin:CheckImport admin:StartImport admin:FinishImport admin:CancelImport
			s3:ListenBucketNotification s3:ListenNotification admin:TraceRequests admin:GetTop admin:ReserveNode`,
		4: `admin:GetIceberg admin:SetIceberg admin:ListPausedBuckets admin:ResumeBuckets
			admin:ListLost admin:AcceptLoss admin:ReleaseLoss`,
		5: `admin:WriteOffLoss`,
		6: `admin:GetClock admin:SetBackLockTime admin:AdmitFutureReplicas admin:GetUndoWindows admin:SetUndoWindow
			s3:GetBucketDefaultStorageClass s3:PutBucketDefaultStorageClass s3:GetIncompleteUpload`,
	}
	declared := map[uint64][]string{}
	for _, a := range actions {
		declared[a.version()] = append(declared[a.version()], a.name)
	}

	const advice = "a new action must require a feature of the unreleased cluster version"
	if got := len(declared[0]); got != actionsBeforeVersion3 {
		t.Errorf("%d actions require no feature, want %d: %s", got, actionsBeforeVersion3, advice)
	}
	for version := uint64(1); version <= lastReleased; version++ {
		got := slices.Sorted(slices.Values(declared[version]))
		want := slices.Sorted(strings.FieldsSeq(released[version]))
		if !slices.Equal(got, want) {
			t.Errorf("cluster version %d adds the actions %v, want %v: %s", version, got, want, advice)
		}
	}
}

func TestElementRequiresItsOldestAction(t *testing.T) {
	want := map[string]uint64{"admin:*Loss": 4, "admin:*Clock": 6, "admin:Get*": 0, "admin:*Undo*": 6}
	for _, a := range ownActions {
		want[a.name] = a.version()
	}
	for element, version := range want {
		p, err := Parse(Managed, `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Action":"`+element+`","Resource":"*"}}`)
		if err != nil {
			t.Fatal(err)
		}
		var got uint64
		for _, r := range p.Requirements() {
			got = r.Feature.Version()
		}
		if got != version {
			t.Errorf("%s requires cluster version %d, want %d", element, got, version)
		}
	}
}

// If data.go is generated from a newer source, an action that action.go adds may appear twice.
func TestActionsAreUniqueAndFitInASet(t *testing.T) {
	if len(actionByName) != len(actions) || len(actions) > 64*len(actionSet{}) {
		t.Errorf("there are %d actions with %d names, and a set holds %d", len(actions), len(actionByName), 64*len(actionSet{}))
	}
}
