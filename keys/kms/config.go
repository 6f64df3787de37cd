// Package kms wraps data keys with an external key management service: the Transit engine of
// HashiCorp Vault or OpenBao, or AWS KMS. It calls them over HTTP, and provides one crypt.KMS for
// each key listed in the --kms-file configuration.
//
// Suggested reading order: config.go (the configuration file), service.go (calls and retries),
// connection.go (timeouts and trust), vault.go, aws.go, check.go (health and token renewal),
// probe.go (key tests).
//
// The package caches no data keys, but callers may. It sends only data keys and their contexts to
// the service, never object data.
package kms

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/internal/decodeerr"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
)

// Config is the content of the configuration file. Exactly one of Vault and AWS is set.
type Config struct {
	Vault *Vault `yaml:"vault"`
	AWS   *AWS   `yaml:"aws"`
	// Keys lists the service's keys that clients may use. No other key is ever requested.
	Keys []string `yaml:"keys"`
	// PlainHTTP allows http:// to another machine. Use it only on a trusted network.
	PlainHTTP bool `yaml:"plain-http"`
}

// Vault configures a Transit engine.
type Vault struct {
	URL       string `yaml:"url"`
	Mount     string `yaml:"mount"` // defaults to transit
	Namespace string `yaml:"namespace"`
	TokenFile string `yaml:"token-file"` // read on every request, so that it can be replaced
	CAFile    string `yaml:"ca-file"`    // PEM, also read on every request; defaults to the system's CAs
}

// AWS configures AWS KMS in one region.
type AWS struct {
	Region     string `yaml:"region"`
	URL        string `yaml:"url"` // defaults to the region's endpoint
	AccessKey  string `yaml:"access-key"`
	SecretFile string `yaml:"secret-key-file"`
	CAFile     string `yaml:"ca-file"`
}

// Read loads a configuration file and returns its Service.
func Read(name string) (*Service, error) {
	raw, err := secretfile.ReadText(name)
	if err != nil {
		return nil, &errs.Error{Op: "kms.Read", Kind: errs.Invalid, Msg: "cannot read --kms-file " + name, Err: err}
	}
	s, err := parse(raw)
	if err != nil {
		return nil, errs.E("kms.Read", errs.Invalid, name+": "+errs.Public(err))
	}
	return s, nil
}

func parse(raw []byte) (*Service, error) {
	bad := func(format string, args ...any) (*Service, error) {
		return nil, errs.E("kms.Read", errs.Invalid, fmt.Sprintf(format, args...))
	}
	c := &Config{}
	d := yaml.NewDecoder(bytes.NewReader(raw))
	d.KnownFields(true)
	if err := d.Decode(c); err != nil {
		return bad("%s", decodeerr.Text(err))
	}
	if (c.Vault == nil) == (c.AWS == nil) {
		return bad("specify exactly one of the sections 'vault' and 'aws'")
	}
	if len(c.Keys) == 0 || slices.Contains(c.Keys, "") {
		return bad("the setting 'keys' must list the names of the KMS keys that clients are allowed to use")
	}
	var how wire
	var at, ca, secret string
	if v := c.Vault; v != nil {
		if v.Mount = strings.Trim(v.Mount, "/"); v.Mount == "" {
			v.Mount = "transit"
		}
		if v.TokenFile == "" {
			return bad("vault.token-file is required")
		}
		how, at, ca, secret = v, v.URL, v.CAFile, v.TokenFile
	} else {
		a := c.AWS
		if a.URL == "" {
			a.URL = "https://kms." + a.Region + ".amazonaws.com"
		}
		if a.Region == "" || a.AccessKey == "" || a.SecretFile == "" {
			return bad("the section 'aws' requires 'region', 'access-key' and 'secret-key-file'")
		}
		how, at, ca, secret = a, a.URL, a.CAFile, a.SecretFile
	}
	u, err := url.Parse(at)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil {
		return bad("url %q must have the form https://HOST[:PORT]", at)
	}
	if u.Scheme == "http" && !c.PlainHTTP && !onThisMachine(u.Hostname()) {
		return bad("url %s would send data keys to another machine unencrypted; use https, or set plain-http: true if the network is trusted", at)
	}
	s := &Service{
		wire:       how,
		connection: &connection{caFile: ca, checkRedirect: c.checkRedirect},
		pause:      pause,
		keys:       map[string]*Key{},
		probes:     noStore{},
		secretFile: secret,
		now:        time.Now,
	}
	if _, err := s.connection.currentClient(); err != nil {
		return nil, err
	}
	for _, name := range c.Keys {
		s.keys[name] = &Key{s: s, name: name, probeTurn: make(chan struct{}, 1)}
	}
	return s, nil
}

func onThisMachine(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// SecretFile returns the path of the file that holds the service's credentials.
func (s *Service) SecretFile() string { return s.secretFile }

// checkRedirect is the redirect policy. It lets a Vault standby redirect to the active node, which
// then receives the token and the data key. It rejects redirects from HTTPS to HTTP, and to plain
// HTTP URLs that the configuration would not allow.
func (c *Config) checkRedirect(next *http.Request, via []*http.Request) error {
	inTheOpen := next.URL.Scheme != "https" && (via[0].URL.Scheme == "https" || !c.PlainHTTP && !onThisMachine(next.URL.Hostname()))
	if inTheOpen || len(via) > maxRedirects {
		return errs.E("kms", errs.Unavailable, "the KMS redirected to "+next.URL.Host+" without HTTPS, or redirected too many times")
	}
	return nil
}

const maxRedirects = 3
