package server

import (
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestPlanReportsTheCapacityWithoutParity(t *testing.T) {
	t.Parallel()
	s, _ := oneNode(t)
	r, err := offlinePlanner(t, s).Plan(t.Context(), adminapi.PlanRequest{Profile: "4+2"})
	mustSucceed(t, err)
	if r.UsableAfter == 0 || r.ObjectBytesBefore != r.UsableBefore/4*2 || r.ObjectBytesAfter != r.UsableAfter/6*4 {
		t.Errorf("from 2+2 to 4+2: %d and %d raw bytes hold %d and %d bytes of objects, want a half and two thirds",
			r.UsableBefore, r.UsableAfter, r.ObjectBytesBefore, r.ObjectBytesAfter)
	}
}
