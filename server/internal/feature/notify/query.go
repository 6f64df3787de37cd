package notify

import (
	"context"
	"log/slog"
	"strings"

	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// The query of a webhook's URL often contains a credential, so it is encrypted like a token and never
// shown. The query of a broker's URL contains only known options.

// hiddenQuery replaces the query of a webhook's URL.
const hiddenQuery = "?" + audit.Redacted

// splitQuery returns a target's URL with its query hidden, and that query. If there is nothing to hide, it
// returns the URL and "".
func splitQuery(url string) (shown, query string) {
	base, query, _ := strings.Cut(url, "?")
	if query == "" || schemeOf(url).kind != typeWebhook {
		return url, ""
	}
	return base + hiddenQuery, query
}

// withStoredQuery restores the query of a URL that a client has copied from the list of targets.
func (t *Targets) withStoredQuery(account, name, url string) (string, error) {
	if _, query := splitQuery(url); !strings.HasPrefix("?"+query, hiddenQuery) {
		return url, nil
	}
	current, err := t.Get(account, name)
	if shown, _ := splitQuery(current.URL); err != nil || shown != url { // Never send a stored secret to a new address.
		return "", invalid("the URL contains the placeholder " + hiddenQuery + ": enter the URL with its complete query")
	}
	return current.URL, nil
}

// encryptQueries encrypts the queries that were stored before the cluster supported that, or that were
// restored from an older backup.
func (t *Targets) encryptQueries(ctx context.Context) (failed error) {
	state := t.c.State()
	if !state.Supports(upgrade.EncryptedQueries) {
		return nil
	}
	for d := range state.Documents(Collection.Name) {
		is, err := Collection.Decode(d.Key, d.Value)
		if err != nil || is.HasQuery {
			continue
		}
		if _, query := splitQuery(is.URL); query == "" {
			continue
		}
		s, err := t.decrypt(d)
		if err == nil {
			err = t.seal(d.Key, is, s)
		}
		if err == nil {
			_, err = Collection.Put(ctx, t.c.Control, d.Key, d.Revision, is)
		}
		if err != nil && !errs.Is(err, errs.Stale) {
			failed = err
		}
	}
	return failed
}

// keepQueriesEncrypted runs encryptQueries periodically while this process is the leader.
func (t *Targets) keepQueriesEncrypted(ctx context.Context, leads func() bool, log *slog.Logger) {
	for warned := false; retry.Sleep(ctx, tick.Next(closeEvery)); {
		if !leads() {
			continue
		}
		err := t.encryptQueries(ctx)
		if err != nil && !warned && ctx.Err() == nil {
			log.Warn("failed to encrypt the query of a webhook URL; will retry", "err", err)
		}
		warned = err != nil
	}
}
