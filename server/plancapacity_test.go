package server

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

func TestPlanReportsTheCapacityWithoutParity(t *testing.T) {
	t.Parallel()
	s := opened(t, func(cfg *config.Server) { cfg.Profile = "1+1" }, t.TempDir(), t.TempDir(), t.TempDir())
	r, err := s.newPlanner(slog.New(slog.DiscardHandler)).Plan(t.Context(), adminapi.PlanRequest{Profile: "2+1"})
	mustSucceed(t, err)
	if r.UsableAfter == 0 || r.ObjectBytesBefore != r.UsableBefore/2 || r.ObjectBytesAfter != r.UsableAfter/3*2 {
		t.Errorf("from 1+1 to 2+1: %d and %d raw bytes hold %d and %d bytes of objects, want a half and two thirds",
			r.UsableBefore, r.UsableAfter, r.ObjectBytesBefore, r.ObjectBytesAfter)
	}
}

func TestWideningIsRejectedWhileDrivesAreOffline(t *testing.T) {
	t.Parallel()
	s, _ := oneNode(t)
	_, err := offlinePlanner(t, s).Plan(t.Context(), adminapi.PlanRequest{Profile: "4+2"})
	if !errs.Is(err, errs.Precondition) || !strings.Contains(err.Error(), "drive 2 has not reported") {
		t.Errorf("got %v, want a Precondition error that names drive 2", err)
	}
}
