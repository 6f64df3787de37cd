package config

import (
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/spf13/pflag"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/origin"
)

// Front contains the settings for reverse proxies, request logs and the web console.
type Front struct {
	PublicHosts     []string `koanf:"public-host"`
	TrustedProxies  []string `koanf:"trusted-proxy"`
	AccessLog       string   `koanf:"access-log"`        // Optional file, or - for standard output.
	AccessLogFormat string   `koanf:"access-log-format"` // aws (the default) or json.
	AuditLog        string   `koanf:"audit-log"`         // Optional file, or - for standard output.

	// ConsoleAddress is the console's listen address as HOST:PORT, or "off". If it is empty, the
	// console uses the S3 port plus 1.
	ConsoleAddress string `koanf:"console-address"`
	ConsoleURL     string `koanf:"console-url"` // Optional public URL behind a proxy.

	// OIDCIssuer is the optional OpenID Connect provider for console sign-in.
	OIDCIssuer string `koanf:"console-oidc-issuer"`
	OIDCClient string `koanf:"console-oidc-client"` // The console's client ID.
	OIDCRole   string `koanf:"console-oidc-role"`   // Role ARN. If empty, users enter one.

	Public  []PublicHost   `koanf:"-"` // Parsed from PublicHosts by Load.
	Proxies origin.Proxies `koanf:"-"` // Parsed from TrustedProxies by Load.
}

// PublicHost is a host name that clients use to reach the server.
type PublicHost struct {
	Scheme string // http, https, or empty if unspecified.
	Host   string // In the form that clients sign: lowercase, without the scheme's default port.
}

// Names returns the host name of each entry in f.Public.
func (f *Front) Names() []string {
	var names []string
	for _, h := range f.Public {
		names = append(names, h.Host)
	}
	return names
}

func addFrontFlags(fs *pflag.FlagSet, role Role) {
	if role != NodeRole {
		fs.StringSlice("public-host", nil, "`URL` or host name that clients use, such as https://s3.example.net. Set it if a reverse proxy rewrites the Host header. Repeatable")
	}
	if role != NodeRole {
		fs.String("console-address", "", "`HOST:PORT` for the web console, or off to disable it (default: the --address port plus 1)")
		fs.String("console-url", "", "public `URL` of the web console behind a reverse proxy, such as https://console.example.net; requires --public-host")
		fs.String("console-oidc-issuer", "", "`URL` of the OpenID Connect provider for web console sign-in")
		fs.String("console-oidc-client", "", "OpenID Connect client `ID` of the web console; at the provider, register the console as a public client with the authorization code flow and PKCE")
		fs.String("console-oidc-role", "", "`ARN` of the role that users assume after OpenID Connect sign-in (default: users enter a role)")
	}
	fs.StringSlice("trusted-proxy", nil, "`ADDRESS` or network of a reverse proxy whose X-Forwarded-For and X-Forwarded-Proto headers are trusted; repeatable")
	if role != NodeRole {
		fs.String("access-log", "", "log each S3 request to `FILE`; use - for standard output (default: disabled)")
		fs.String("access-log-format", "", "access log `FORMAT`: aws (the S3 server access log format) or json (default aws)")
	}
	fs.String("audit-log", "", "write a JSON log of sign-ins, administrative changes, IAM changes and bucket changes to `FILE`; use - for standard output (default: disabled)")
}

func (f *Front) checkFront() error {
	const op = "config.Load"
	f.Public = nil
	for _, s := range f.PublicHosts {
		h, err := parsePublicHost(s)
		if err != nil {
			return err
		}
		f.Public = append(f.Public, h)
	}
	if err := f.checkConsole(); err != nil {
		return err
	}
	var err error
	if f.Proxies, err = origin.Parse(f.TrustedProxies); err != nil {
		return errs.E(op, errs.Invalid, "trusted-proxy: "+errs.Public(err))
	}
	if f.AccessLogFormat != "" && f.AccessLogFormat != "aws" && f.AccessLogFormat != "json" {
		return errs.E(op, errs.Invalid, fmt.Sprintf("access-log-format %q must be aws or json", f.AccessLogFormat))
	}
	return nil
}

func parsePublicHost(s string) (PublicHost, error) {
	bad := errs.E("config.Load", errs.Invalid, fmt.Sprintf("public-host %q must be a host name or a URL such as https://s3.example.net", s))
	h := PublicHost{Host: strings.ToLower(strings.TrimSpace(s))}
	if strings.Contains(h.Host, "://") {
		u, err := url.Parse(h.Host)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil || u.Fragment != "" {
			return h, bad
		}
		h = PublicHost{u.Scheme, u.Host}
		if port := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]; strings.HasSuffix(h.Host, port) {
			h.Host = strings.TrimSuffix(h.Host, port)
		}
	}
	name := h.Host
	if host, port, err := net.SplitHostPort(h.Host); err == nil && port != "" {
		name = host
	}
	name = strings.Trim(name, "[]")
	if name == "" || net.ParseIP(name) == nil && strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789-._") != "" {
		return h, bad
	}
	return h, nil
}
