package console

import (
	"net"
	"net/http"
	"slices"
	"strings"
)

// Places holds the addresses at which browsers reach the console and S3. These are either two ports
// of the host that the browser requested, or two public URLs of a reverse proxy.
type Places struct {
	Scheme      string // "http" or "https"; applies to both ports
	ConsolePort string
	S3Port      string

	// PublicConsole is the console's origin behind a reverse proxy, such as
	// https://console.example.net. It is empty if there is no proxy.
	PublicConsole string
	PublicS3      string // S3 origin behind a reverse proxy, or empty
	// PublicHosts lists, in lowercase, all hosts under which a proxy publishes S3. The console is
	// not reachable on another port of these hosts.
	PublicHosts []string

	// Store, if set, returns a public identifier of the store, which is the same on all of its servers.
	Store func() string
}

// originWithPort returns the origin for host with its port replaced by port, in the form that
// browsers send. It returns "" if the host name is invalid.
func (p *Places) originWithPort(host, port string) string {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = strings.ToLower(strings.Trim(name, "[]"))
	if name == "" || strings.ContainsAny(name, " /\\\"'<>;,@?#%") {
		// These characters are unsafe in the response headers that contain the name.
		return ""
	}
	if strings.Contains(name, ":") {
		name = "[" + name + "]"
	}
	if port == map[string]string{"http": "80", "https": "443"}[p.Scheme] {
		return p.Scheme + "://" + name
	}
	return p.Scheme + "://" + name + ":" + port
}

// consoleOriginFor returns the console's origin for an S3 request to host, or "" if host belongs to
// the reverse proxy.
func (p *Places) consoleOriginFor(host string) string {
	if slices.Contains(p.PublicHosts, strings.ToLower(host)) {
		return ""
	}
	return p.originWithPort(host, p.ConsolePort)
}

// isConsole reports whether origin is the console's origin.
func (p *Places) isConsole(origin string, r *http.Request) bool {
	return origin != "" && (origin == p.PublicConsole || origin == p.consoleOriginFor(r.Host))
}

// home returns the console URL for the browser that sent the S3 request r, or "" if the URL is
// unknown.
func (p *Places) home(r *http.Request) string {
	if p.PublicConsole != "" {
		return p.PublicConsole
	}
	return p.consoleOriginFor(r.Host)
}
