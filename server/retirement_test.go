package server

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// openWithSpares starts three nodes that each have a spare, and waits until the first may replace its
// drive. With 2+1, any one replacement is safe, but two together destroy data.
func openWithSpares(t *testing.T) *strictStore {
	x := &strictStore{t: t}
	x.openNodes(3, "2+1", func(cfg *config.Server) {
		cfg.Spares = []string{t.TempDir()}
		cfg.SpareAfter = time.Second
	})
	x.createVault()
	x.awaitVoters()
	x.post(200, x.nodes[0], "heal/pause", "")
	x.await("a safe replacement", func() bool {
		_, response := x.replaceWithSpare(x.nodes[0], `, "dry_run": true`)
		return strings.Contains(response, `"plan"`) && !strings.Contains(response, `"refused"`)
	})
	return x
}

// replaceWithSpare requests the replacement of the drive of s. options holds further JSON fields.
func (x *strictStore) replaceWithSpare(s *stack, options string) (status int, response string) {
	old := s.control.State().DrivesOf(s.mesh.Self())[0].Num
	body := fmt.Sprintf(`{"path": %q, "old": %d%s}`, s.env.Settings.Spares[0], old, options)
	w := x.send(x.t.Context(), s, http.MethodPost, adminapi.BasePath+"drives/replace", body)
	return w.Code, w.Body.String()
}

func TestConcurrentReplacementsCannotEvadeTheSafetyCheck(t *testing.T) {
	t.Parallel()
	x := openWithSpares(t)

	// The second request starts when the first has its facts. The first continues when the second has
	// its facts too, or has to wait for the lock.
	first := x.nodes[0]
	second := x.nodes[1]
	checked := make(chan struct{})
	racing := make(chan struct{})
	markChecked := sync.OnceFunc(func() { close(checked) })
	markRacing := sync.OnceFunc(func() { close(racing) })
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
		if status, response := x.replaceWithSpare(first, ""); status != http.StatusOK {
			t.Errorf("the first replacement: %d %s", status, response)
		}
	})
	<-checked
	if status, response := x.replaceWithSpare(second, ""); status != http.StatusPreconditionFailed {
		t.Errorf("the second replacement: %d %s, want a refusal by the safety check", status, response)
	}
	markRacing()
	requests.Wait()
}

func TestPausedHolderOfAnOverriddenClaimRepeatsItsSafetyCheck(t *testing.T) {
	t.Parallel()
	x := openWithSpares(t)
	first := x.nodes[0]
	second := x.nodes[1]
	firstDrive := first.control.State().DrivesOf(first.mesh.Self())[0].Num

	// The second node overrides the claim, as it does for a request to remove the first node.
	lock := second.admin.LockRetirements
	second.admin.LockRetirements = func(ctx context.Context, _ []uint16) (context.Context, func(), error) {
		return lock(ctx, []uint16{firstDrive})
	}
	afterFacts(first, sync.OnceFunc(func() {
		x.await("the second replacement", func() bool {
			status, _ := x.replaceWithSpare(second, "")
			return status == http.StatusOK
		})
	}))

	status, response := x.replaceWithSpare(first, "")
	if status != http.StatusPreconditionFailed || !strings.Contains(response, "--force") {
		t.Errorf("the paused replacement: %d %s, want a refusal by the safety check", status, response)
	}
	if first.control.State().Retired(firstDrive) {
		t.Error("two of the three drives are retired")
	}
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
