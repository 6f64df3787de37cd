// Package console serves the web console, which is built from console/web. The console has its own
// origin, so an HTML page that is stored as an object cannot access a console session.
//
// The console has no backend. It is an ordinary client of S3, IAM, STS and the admin API, which it
// calls from the browser with the user's credentials, so it has exactly the user's permissions.
// Gate allows these cross-origin requests. If the browser cannot find the S3 port, WithAPI serves them
// from the console's origin, in a sandbox.
//
// This package never reads credentials, sets no cookies and stores no state.
package console

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"encoding/base64"
	"encoding/json"
	"html"
	"io/fs"
	"mime"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync"
)

//go:embed dist
var dist embed.FS

// Start is the configuration that the server embeds in the console's HTML document.
type Start struct {
	Version string    `json:"version"`
	Region  string    `json:"region"`
	LDAP    bool      `json:"ldap"`           // whether LDAP sign-in is available
	OIDC    *Provider `json:"oidc,omitempty"` // nil if single sign-on is not configured
}

// Provider is an OpenID Connect provider. The console obtains an ID token from the provider and
// exchanges the token for credentials at STS.
type Provider struct {
	Issuer string `json:"issuer"`
	Client string `json:"client"`
	// Role is the ARN of the role to assume. If empty, the user enters an ARN when signing in.
	Role string `json:"role,omitempty"`
	// Tokens returns the URL of the provider's token endpoint, which may be on a different host
	// than the issuer, or "" if the URL is currently unknown. If Tokens is nil, the endpoint must
	// be on the issuer's host.
	Tokens func(ctx context.Context) string `json:"-"`
}

// These placeholders in index.html are replaced in each response.
const (
	markNonce = "{{nonce}}"
	markStart = "{{start}}"
	markBuild = "{{build}}"
)

// filesPath is the URL prefix of the static assets. The build ID follows it, so browsers can cache
// assets indefinitely without mixing two builds.
const filesPath = "/files/"

// pages is the HTTP handler of the console's listener.
type pages struct {
	places *Places
	start  string // HTML-escaped JSON
	oidc   *Provider
	build  string // build ID: a hash of all assets
	index  string
	files  map[string]*file
}

// file is a static asset, in plain and gzip-compressed form.
type file struct {
	plain  []byte
	packed func() []byte // compresses on first use, which keeps this work out of the server's startup
}

// Pages returns the HTTP handler for the console's listener.
func Pages(p *Places, s Start) (http.Handler, error) {
	to := &pages{places: p, oidc: s.OIDC, files: map[string]*file{}}
	start, err := json.Marshal(struct {
		Start
		S3Port        string `json:"s3Port"`
		PublicConsole string `json:"publicConsole,omitempty"`
		PublicS3      string `json:"publicS3,omitempty"`
	}{s, p.S3Port, p.PublicConsole, p.PublicS3})
	if err != nil {
		return nil, err
	}
	to.start = html.EscapeString(string(start))
	sum := sha256.New()
	err = fs.WalkDir(dist, "dist", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		raw, err := dist.ReadFile(name)
		if err != nil {
			return err
		}
		name = strings.TrimPrefix(name, "dist/")
		sum.Write([]byte(name))
		sum.Write(raw)
		if name == "index.html" {
			to.index = string(raw)
			return nil
		}
		to.files[name] = &file{plain: raw, packed: sync.OnceValue(func() []byte { return pack(raw) })}
		return nil
	})
	to.build = base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:9])
	return to, err
}

// pack compresses raw with gzip.
func pack(raw []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	_, _ = z.Write(raw) // writing to a buffer cannot fail
	_ = z.Close()
	return b.Bytes()
}

// ServeHTTP implements http.Handler.
func (p *pages) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "This port serves only the web console. Send S3 requests to the S3 port.", http.StatusMethodNotAllowed)
		return
	}
	if name, ok := strings.CutPrefix(r.URL.Path, filesPath); ok {
		p.serveFile(w, r, name)
		return
	}
	p.servePage(w, r)
}

// serveFile serves a static asset. It responds with 404 if the URL has another build's ID.
func (p *pages) serveFile(w http.ResponseWriter, r *http.Request, name string) {
	build, name, _ := strings.Cut(name, "/")
	f := p.files[name]
	if f == nil || build != p.build {
		http.NotFound(w, r)
		return
	}
	header, body := w.Header(), f.plain
	header.Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
	header.Set("Cache-Control", "public, max-age=31536000, immutable")
	header.Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		header.Set("Content-Encoding", "gzip")
		body = f.packed()
	}
	_, _ = w.Write(body) // the client may have disconnected
}

// servePage serves index.html, the single document behind all console routes.
func (p *pages) servePage(w http.ResponseWriter, r *http.Request) {
	nonce := rand.Text()
	header := w.Header()
	header.Set("Content-Type", "text/html; charset=utf-8")
	header.Set("Cache-Control", "no-store")
	header.Set("Content-Security-Policy", p.policy(r, nonce))
	header.Set("X-Frame-Options", "DENY")
	// A write error means that the client disconnected.
	_, _ = strings.NewReplacer(markNonce, nonce, markStart, p.start, markBuild, p.build).WriteString(w, p.index)
}

// policy returns the Content-Security-Policy. The page may run only its own scripts, and may
// connect only to S3 and the identity provider.
func (p *pages) policy(r *http.Request, nonce string) string {
	s3 := strings.TrimSpace(p.places.originWithPort(r.Host, p.places.S3Port) + " " + p.places.PublicS3)
	if p.places.PublicConsole == "" {
		s3 = "'self' " + s3 // See WithAPI.
	}
	return strings.Join([]string{
		"default-src 'none'",
		"script-src 'self'",
		"style-src 'self' 'nonce-" + nonce + "'",
		"img-src 'self' data: " + strings.TrimPrefix(s3, "'self' "),
		"media-src " + s3,
		"connect-src " + s3 + p.oidc.origins(r.Context()),
		"frame-src " + s3,
		"base-uri 'none'",
		"form-action 'none'",
		"frame-ancestors 'none'",
	}, "; ")
}

// origins returns the provider's origins that the console contacts during sign-in, each preceded by
// a space.
func (p *Provider) origins(ctx context.Context) string {
	if p == nil {
		return ""
	}
	list := []string{p.Issuer}
	if p.Tokens != nil {
		list = append(list, p.Tokens(ctx))
	}
	out := ""
	for _, address := range list {
		if u, err := url.Parse(address); err == nil && u.Host != "" && !strings.ContainsAny(u.Host, " ;,'") {
			if origin := " " + u.Scheme + "://" + u.Host; !strings.Contains(out+" ", origin+" ") {
				out += origin
			}
		}
	}
	return out
}
