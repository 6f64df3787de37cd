package server

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// With 2+1, either replacement is safe, but both together destroy data.
func TestConcurrentReplacementsCannotEvadeTheSafetyCheck(t *testing.T) {
	t.Parallel()
	x := &strictStore{t: t}
	x.openNodes(3, "2+1", func(cfg *config.Server) {
		cfg.Spares = []string{t.TempDir()}
		cfg.SpareAfter = time.Second
	})
	x.createVault()
	x.awaitVoters()
	replace := func(s *stack, options string) (int, string) {
		old := s.control.State().DrivesOf(s.mesh.Self())[0].Num
		body := fmt.Sprintf(`{"path": %q, "old": %d%s}`, s.env.Settings.Spares[0], old, options)
		w := x.send(t.Context(), s, http.MethodPost, admin.BasePath+"drives/replace", body)
		return w.Code, w.Body.String()
	}
	x.post(200, x.nodes[0], "heal/pause", "")

	// The second request starts when the first has its facts. The first continues when the second has
	// its facts too, or has to wait for the lock.
	first := x.nodes[0]
	second := x.nodes[1]
	checked := make(chan struct{})
	racing := make(chan struct{})
	markChecked := sync.OnceFunc(func() { close(checked) })
	markRacing := sync.OnceFunc(func() { close(racing) })
	x.await("a safe replacement", func() bool {
		_, response := replace(first, `, "dry_run": true`)
		return strings.Contains(response, `"plan"`) && !strings.Contains(response, `"refused"`)
	})
	afterFacts(first, func() {
		markChecked()
		<-racing
	})
	afterFacts(second, markRacing)
	lock := second.admin.LockRetirements
	second.admin.LockRetirements = func(ctx context.Context, drives []uint16) (context.Context, func(), error) {
		impatient, cancel := context.WithCancel(ctx)
		cancel()
		if _, unlock, err := lock(impatient, drives); err == nil {
			t.Error("two nodes hold the lock")
			unlock()
		}
		markRacing()
		return lock(ctx, drives)
	}

	var requests sync.WaitGroup
	requests.Go(func() {
		defer markChecked()
		if status, response := replace(first, ""); status != http.StatusOK {
			t.Errorf("the first replacement: %d %s", status, response)
		}
	})
	<-checked
	if status, response := replace(second, ""); status != http.StatusPreconditionFailed {
		t.Errorf("the second replacement: %d %s, want a refusal by the safety check", status, response)
	}
	markRacing()
	requests.Wait()
}

func TestClaimOfANodeDoesNotBlockItsOwnRemoval(t *testing.T) {
	t.Parallel()
	x := &strictStore{t: t}
	x.openNodes(2, "1+1", func(*config.Server) {})
	_, unlock, err := x.nodes[0].admin.LockRetirements(t.Context(), nil)
	mustSucceed(t, err)
	defer unlock()

	second := x.nodes[1]
	mustSucceed(t, second.control.Refresh(t.Context()))
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	driveOf := func(s *stack) []uint16 { return []uint16{second.control.State().DrivesOf(s.mesh.Self())[0].Num} }
	if _, _, err := second.admin.LockRetirements(impatient, driveOf(second)); !errs.Is(err, errs.Busy) {
		t.Errorf("locking for another drive returned %v, want errs.Busy", err)
	}
	_, rejectRemoval, err := second.admin.LockRetirements(impatient, driveOf(x.nodes[0]))
	if err != nil {
		t.Fatalf("locking for the holder's drive returned %v", err)
	}

	rejectRemoval()
	if _, _, err := second.admin.LockRetirements(impatient, driveOf(second)); !errs.Is(err, errs.Busy) {
		t.Errorf("after a rejected removal of the holder, locking for another drive returned %v, want errs.Busy", err)
	}
}

// afterFacts calls do whenever s has gathered the facts for a safety check.
func afterFacts(s *stack, do func()) {
	gather := s.admin.SafetyFacts
	s.admin.SafetyFacts = func(ctx context.Context, drives []uint16, loss safety.Loss) *safety.Facts {
		defer do()
		return gather(ctx, drives, loss)
	}
}
