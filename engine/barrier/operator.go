package barrier

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

// AdminAPI returns the part of the admin API that works at the barrier: `ostraka admin recover`, and
// a diagnosis that lists what is affected. The function reports whether it has served a request.
//
// c.Verifier must accept only the root keys. Of the other fields, only Owner, Operator, Proof, Audit,
// Proxies and Logger are used.
func (b *Barrier) AdminAPI(c admin.Config) func(http.ResponseWriter, *http.Request) bool {
	c.Decider = auth.RootOnly{}
	c.Operator = guardedRecovery{Operator: c.Operator, barrier: b}
	handler := admin.New(c)

	return func(w http.ResponseWriter, r *http.Request) bool {
		switch r.Method + " " + r.URL.Path {
		case "POST " + adminapi.BasePath + "recover":
			if b.c.Gateway {
				return false
			}
			handler.ServeHTTP(w, r)
			return true
		case "GET " + adminapi.BasePath + "doctor":
			return b.serveDiagnosis(w, r, c.Verifier)
		}
		return false
	}
}

// serveDiagnosis responds to the root user. For other callers, the doctor falls back to the reason of
// the readiness check.
func (b *Barrier) serveDiagnosis(w http.ResponseWriter, r *http.Request, verifier admin.Verifier) bool {
	obstacle := b.obstacle.Load()
	signed, err := verifier.Verify(r)
	if obstacle == nil || err != nil || signed.Identity.Anonymous {
		return false
	}

	finding := obstacle.Finding()
	finding.Details = append(finding.Details, obstacle.Affected...)
	diagnosis := doctor.Diagnose(&doctor.Facts{Reports: []doctor.Report{{Findings: []doctor.Finding{finding}}}})
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_ = json.NewEncoder(w).Encode(diagnosis) // The client may have disconnected.
	return true
}

// guardedRecovery rejects a recovery while old processes are running. This process does not talk to
// them, so it cannot see that they have a leader, and a recovery would split the cluster.
type guardedRecovery struct {
	admin.Operator
	barrier *Barrier
}

func (g guardedRecovery) check(ctx context.Context) error {
	if old := g.barrier.oldProcesses(ctx); len(old) > 0 {
		return errs.E("barrier.Recover", errs.Precondition, "the control plane cannot be recovered while an old release is running on "+
			strings.Join(old, " and ")+": stop all such nodes and gateways, and start them with this release")
	}
	return nil
}

// PlanRecovery implements admin.Operator.
func (g guardedRecovery) PlanRecovery(ctx context.Context, q adminapi.RecoverRequest) (adminapi.Recovery, error) {
	if err := g.check(ctx); err != nil {
		return adminapi.Recovery{}, err
	}
	return g.Operator.PlanRecovery(ctx, q)
}

// Recover implements admin.Operator.
func (g guardedRecovery) Recover(ctx context.Context, q adminapi.RecoverRequest) (adminapi.Recovery, error) {
	if err := g.check(ctx); err != nil {
		return adminapi.Recovery{}, err
	}
	return g.Operator.Recover(ctx, q)
}
