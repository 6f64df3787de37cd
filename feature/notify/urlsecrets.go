package notify

import (
	"context"
	"log/slog"
	"strings"

	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
)

// The path or the query of a webhook's URL often contains a credential, so both are encrypted like a token.
// The query is never shown. The path is shown only in JSON, to callers that may change targets. A broker's URL
// contains only names and known options.

// These replace the path and the query of a webhook's URL.
const (
	hiddenPath  = "/" + audit.Redacted
	hiddenQuery = "?" + audit.Redacted
)

// splitQuery returns a target's URL with its query hidden, and that query. If there is nothing to hide, it
// returns the URL and "".
func splitQuery(url string) (shown, query string) {
	base, query, _ := strings.Cut(url, "?")
	if query == "" || schemeOf(url).kind != typeWebhook {
		return url, ""
	}
	return base + hiddenQuery, query
}

// cutPath divides a webhook's URL around its path.
func cutPath(url string) (before, path, after string) {
	host := strings.Index(url, "://") + len("://")
	end := host + strings.IndexByte(url[host:]+"?", '?')
	start := host + strings.IndexByte(url[host:end]+"/", '/')
	return url[:start], url[start:end], url[end:]
}

// replacePath returns a webhook's URL with another path.
func replacePath(url, path string) string {
	before, _, after := cutPath(url)
	return before + path + after
}

// splitPath is like splitQuery, for the path.
func splitPath(url string) (shown, path string) {
	if schemeOf(url).kind != typeWebhook || !strings.Contains(url, "://") {
		return url, ""
	}
	if _, path, _ = cutPath(url); path == "" || path == "/" {
		return url, ""
	}
	return replacePath(url, hiddenPath), path
}

// withStoredSecrets restores the path and query of a URL that a client has copied from the list of targets.
func (t *Targets) withStoredSecrets(account, name, url string) (string, error) {
	_, query := splitQuery(url)
	_, path := splitPath(url)
	if path != hiddenPath && !strings.HasPrefix("?"+query, hiddenQuery) {
		return url, nil
	}
	current, err := t.Get(account, name)
	shown, _ := splitQuery(current.URL)
	if path == hiddenPath {
		shown, _ = splitPath(shown)
	}
	if err != nil || shown != url { // Never send a stored secret to a new address.
		return "", invalid("the URL contains the placeholder " + audit.Redacted + ": enter the URL with its complete path and query")
	}
	return current.URL, nil
}

// encryptURLs encrypts the paths and queries that were stored before the cluster supported that, or that
// were restored from an older backup.
func (t *Targets) encryptURLs(ctx context.Context) (failed error) {
	for d := range t.c.State().Documents(Collection.Name) {
		is, err := Collection.Decode(d.Key, d.Value)
		if err != nil {
			continue
		}
		_, query := splitQuery(is.URL)
		_, path := splitPath(is.URL)
		plainQuery := query != "" && !is.HasQuery
		plainPath := path != "" && !is.HasPath
		if !plainQuery && !plainPath {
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

// keepURLsEncrypted runs encryptURLs periodically while this process is the leader.
func (t *Targets) keepURLsEncrypted(ctx context.Context, leads func() bool, log *slog.Logger) {
	for warned := false; retry.Sleep(ctx, tick.Next(closeEvery)); {
		if !leads() {
			continue
		}
		err := t.encryptURLs(ctx)
		if err != nil && !warned && ctx.Err() == nil {
			log.Warn("failed to encrypt the path or query of a webhook URL; will retry", "err", err)
		}
		warned = err != nil
	}
}
