package declare

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file handles event notification targets.

const targetKind = "notification target"

// Target is a declared notification target. The declaration replaces the stored target as a whole.
type Target struct {
	Line   int
	Name   string
	URL    string    // or a Reference to it
	Format string    // If empty, an existing target keeps its format.
	Secret Reference // the token or password
	// CA and Cert are either PEM text or a Reference.
	CA, Cert   string
	Key        Reference // the key of the client certificate
	SkipVerify bool
}

// TargetSettings is the configuration of a notification target, including its secrets.
type TargetSettings struct {
	URL string
	// Format is aws or minio. If it is empty, an existing target keeps its format, and a new one
	// gets the default format.
	Format     string
	Token      config.Secret // a token, a password or NATS credentials
	CA, Cert   string        // in PEM format
	Key        config.Secret // in PEM format
	SkipVerify bool          // The target's certificate is not verified.
}

// TargetStore holds the notification targets of all accounts, by account ID and name.
type TargetStore interface {
	// Names returns the names of an account's targets in ascending order.
	Names(account string) []string
	Get(account, name string) (TargetSettings, error)
	// URLSetAt returns when a target got its URL, or the zero time if that is unknown.
	URLSetAt(account, name string) time.Time
	// Apply creates or replaces a target, unless it already has these settings.
	Apply(ctx context.Context, account, name string, s TargetSettings) (changed bool, err error)
	Remove(ctx context.Context, account, name string) error
}

func isPEM(text string) bool { return strings.Contains(text, "-----BEGIN ") }

func (r *reader) target(name, value *yaml.Node) Target {
	t := Target{Line: name.Line, Name: name.Value}
	what := targetKind + " " + t.Name
	secret := func(field string, to *Reference) func(*yaml.Node) {
		return func(n *yaml.Node) {
			if *to = Reference(r.text(n, what+": "+field)); !to.valid() { // Do not quote the value: it may be the secret itself.
				r.reject(n, "%s: secrets must not be written in this file; use env:NAME or file:PATH, and if you wrote a real secret, rotate it", what)
			}
		}
	}
	certificate := func(field string, to *string) func(*yaml.Node) {
		return func(n *yaml.Node) {
			if *to = r.text(n, what+": "+field); !isPEM(*to) && !Reference(*to).valid() {
				r.reject(n, "%s: %s must be a certificate in PEM format, env:NAME or file:PATH", what, field)
			}
		}
	}
	r.fields(value, what, map[string]func(*yaml.Node){
		"url": func(n *yaml.Node) { t.URL = r.text(n, what+": url") },
		"format": func(n *yaml.Node) {
			t.Format = one(r, n, what+": format", map[string]string{"aws": "aws", "minio": "minio"})
		},
		"secret":          secret("secret", &t.Secret),
		"tls-ca":          certificate("tls-ca", &t.CA),
		"tls-cert":        certificate("tls-cert", &t.Cert),
		"tls-key":         secret("tls-key", &t.Key),
		"tls-skip-verify": func(n *yaml.Node) { t.SkipVerify = one(r, n, what+": tls-skip-verify", switches) },
	})
	if t.URL == "" {
		r.reject(name, "%s has no url", what)
	}
	return t
}

func writeTarget(t Target) (string, *yaml.Node) {
	m := mapping()
	m.text("url", &t.URL)
	m.text("format", some(t.Format, ""))
	m.text("secret", some(string(t.Secret), ""))
	m.text("tls-ca", some(t.CA, ""))
	m.text("tls-cert", some(t.Cert, ""))
	m.text("tls-key", some(string(t.Key), ""))
	m.flag("tls-skip-verify", some(t.SkipVerify, false))
	return t.Name, m.Node
}

func (t *Target) references() []Reference {
	list := []Reference{Reference(t.URL), t.Secret, Reference(t.CA), Reference(t.Cert), t.Key}
	return slices.DeleteFunc(list, func(r Reference) bool { return !r.valid() })
}

// target creates or updates a notification target.
func (r *run) target(p place, t *Target) {
	thing, change := r.thing(p, targetKind, t.Name), "create"
	if r.Targets == nil {
		r.reject(t.Line, thing, "this server does not manage notification targets")
		return
	}
	if slices.Contains(r.Targets.Names(p.is.ID), t.Name) {
		change = "update"
	}
	if r.isURLReplaced(p, t) {
		r.reject(t.Line, thing, "its URL was changed after the export; supply the correct URL as "+t.URL+
			", or remove the target with `ostraka admin notify remove`")
		return
	}
	stored, _ := r.Targets.Get(p.is.ID, t.Name) // A missing or unreadable target has no secret to keep.
	var failure error
	url := stored.URL
	resolve := func(field, value, current string) string {
		if !Reference(value).valid() {
			return value
		}
		text, err := r.Secrets(Reference(value))
		switch {
		case err == nil:
		case current != "" && stored.URL == url: // Never send a stored secret to a new address.
			text = current
			r.report.Notes = append(r.report.Notes,
				fmt.Sprintf("%s keeps its current %s, because the declared one is unavailable: %s", thing, field, errs.Public(err)))
		default:
			failure = err
		}
		return text
	}
	url = resolve("url", t.URL, stored.URL)
	s := TargetSettings{
		URL: url, Format: t.Format, SkipVerify: t.SkipVerify,
		Token: config.Secret(resolve("secret", string(t.Secret), string(stored.Token))),
		CA:    resolve("tls-ca", t.CA, stored.CA),
		Cert:  resolve("tls-cert", t.Cert, stored.Cert),
		Key:   config.Secret(resolve("tls-key", string(t.Key), string(stored.Key))),
	}
	changed := false
	if failure == nil {
		changed, failure = r.Targets.Apply(r.ctx, p.is.ID, t.Name, s)
	}
	if changed || failure != nil {
		r.note(t.Line, thing, change, failure)
	}
}

// isURLReplaced reports whether a target has a URL that was set after a complete file was exported, and
// that the file does not supply. An attacker may be receiving its events.
func (r *run) isURLReplaced(p place, t *Target) bool {
	if !r.isComplete() || !Reference(t.URL).valid() {
		return false
	}
	setAt := r.Targets.URLSetAt(p.is.ID, t.Name).Truncate(time.Millisecond) // like CompleteAsOf
	_, err := r.Secrets(Reference(t.URL))
	return err != nil && setAt.After(r.state.CompleteAsOf)
}

func (r *run) pruneTargets(p place) {
	if p.Targets == nil || r.Targets == nil {
		return
	}
	for _, name := range r.Targets.Names(p.is.ID) {
		if slices.ContainsFunc(p.Targets, func(t Target) bool { return t.Name == name }) {
			continue
		}
		r.surplus(r.thing(p, targetKind, name), "", func(thing string) bool {
			return r.do(0, thing, "remove", func() error { return r.Targets.Remove(r.ctx, p.is.ID, name) })
		})
	}
}

// targets exports the targets of an account, whose name is empty for the operator account.
func (e *exporter) targets(id, account string) (list []Target, err error) {
	if e.Targets == nil {
		return nil, nil
	}
	for _, name := range e.Targets.Names(id) {
		s, err := e.Targets.Get(id, name)
		if err != nil {
			return nil, err
		}
		t := Target{Name: name, URL: s.URL, Format: s.Format, CA: s.CA, Cert: s.Cert, SkipVerify: s.SkipVerify}
		// Each variable has a distinct name, because variable escapes the separators.
		if name = strings.TrimPrefix(account+"/"+name, "/"); s.Token != "" {
			t.Secret = variable(name) + "_TARGET"
		}
		if mayContainSecret(s.URL) {
			t.URL = string(variable(name) + "_URL")
		}
		if s.Key != "" {
			t.Key = variable(name) + "_TLS_KEY"
		}
		list = append(list, t)
	}
	return list, nil
}

// mayContainSecret reports whether url is that of a webhook, and has a path or a query. Services such
// as Slack put their credential there.
func mayContainSecret(url string) bool {
	scheme, rest, _ := strings.Cut(url, "://")
	isWebhook := strings.HasPrefix(strings.ToLower(scheme), "http")
	return isWebhook && strings.ContainsAny(strings.TrimSuffix(rest, "/"), "/?")
}
