package console

import (
	"net/http"
	"strings"
)

// Gate wraps the S3 handler h. It allows cross-origin requests from the console to everything that
// h serves, including the admin API, IAM and STS. It also redirects a browser that opens the S3
// address to the console, and rejects a browser's own repetition of a console request. All other
// requests pass through unchanged.
//
// Requests from other origins remain subject to each bucket's CORS rules. Gate never sets
// Access-Control-Allow-Credentials, because the console uses no cookies and signs each request
// itself.
func (p *Places) Gate(h http.Handler, hostBucket func(host string) string) http.Handler {
	var attempts recentAttempts
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		origin := r.Header["Origin"]
		switch {
		case len(origin) == 1 && p.isConsole(origin[0], r):
			if r = p.admit(w, r, origin[0]); r == nil {
				return
			}
			if isRepeat := attempts.record(r); isRepeat {
				rejectRepeat(w)
				return
			}
		case r.URL.Path == "/" && opensPage(r) && hostBucket(r.Host) == "":
			if home := p.home(r); home != "" {
				w.Header().Set("Cache-Control", "no-store")
				http.Redirect(w, r, home+"/", http.StatusSeeOther)
				return
			}
		}
		h.ServeHTTP(w, r)
	})
}

// admit sets the CORS headers that let the console read the response, and returns a copy of r
// without the Origin header. If r is a preflight request, admit responds to it and returns nil.
func (p *Places) admit(w http.ResponseWriter, r *http.Request, origin string) *http.Request {
	header := w.Header()
	header.Set("Access-Control-Allow-Origin", origin)
	header.Set("Vary", "Origin")
	if r.Method == http.MethodOptions && r.Header.Get("Access-Control-Request-Method") != "" {
		header.Set("Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE")
		if asked := r.Header.Get("Access-Control-Request-Headers"); asked != "" {
			header.Set("Access-Control-Allow-Headers", asked)
		}
		header.Set("Access-Control-Max-Age", "7200")
		w.WriteHeader(http.StatusNoContent)
		return nil
	}
	header.Set("Access-Control-Expose-Headers", "*")
	p.identify(w, r)
	r = r.Clone(r.Context())
	delete(r.Header, "Origin") // bypasses the bucket's CORS rules
	return r
}

// opensPage reports whether r is a browser navigation rather than a ListBuckets request.
func opensPage(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.RawQuery == "" && r.Header["Authorization"] == nil && strings.Contains(r.Header.Get("Accept"), "text/html")
}
