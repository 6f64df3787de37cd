// Package providers watches the OpenID Connect providers of the operator's account, and reports
// their outages to the doctor. It ignores the providers of tenants, who could otherwise cause a
// finding at will.
package providers

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/auth/iam/issuer"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
)

// checkEvery is how often a failing provider is tried again.
const checkEvery = 15 * time.Second

// Module returns the feature. tokens is the verifier that sign-ins use.
func Module(env feature.Env, tokens *issuer.Verifier) feature.Module {
	w := watcher{env, tokens}
	if env.IsGateway() { // A gateway forwards sign-ins to a node.
		return feature.Module{Name: "providers"}
	}
	return feature.Module{Name: "providers", Jobs: []feature.Job{w.run}, Findings: w.findings}
}

type watcher struct {
	env    feature.Env
	tokens *issuer.Verifier
}

func (w watcher) issuers() (list []issuer.Issuer) {
	providers, _ := w.env.IAM.Providers.All(w.env.Operator.ID) // A damaged provider signs in no user.
	for _, p := range providers {
		list = append(list, issuer.Issuer{URL: p.Issuer(), Thumbprints: p.Thumbprints})
	}
	return list
}

func (w watcher) run(ctx context.Context) {
	for retry.Sleep(ctx, tick.Within(checkEvery)) {
		for _, by := range w.issuers() {
			// Recheck skips unused providers. If the console's provider is down, no user gets as far as
			// presenting a token, so this lookup uses it. The finding reports a failure.
			if by.URL == w.env.Settings.OIDCIssuer {
				_, _ = w.tokens.TokenEndpoint(ctx, by)
			}
			w.tokens.Recheck(by)
		}
	}
}

func (w watcher) findings() []admin.Finding {
	var details []string
	for _, by := range w.issuers() {
		if problem := w.tokens.Problem(by); problem != "" {
			details = append(details, "cannot fetch the signing keys of the OpenID Connect provider "+by.URL+" ("+problem+")")
		}
	}
	return doctor.Warn(doctor.OIDCFailing, details...)
}
