package server

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/auth/iam/issuer"
	"github.com/ostraka/ostraka/console"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/httpfront"
	"github.com/ostraka/ostraka/server/frontend"
)

// consoleConns limits the connections to the console's address, which serves a few static files,
// and the API requests of browsers that cannot find the S3 port.
const consoleConns = 64

// issuerWait is how long a page load waits for the identity provider's discovery document if it is
// not cached.
const issuerWait = 2 * time.Second

// webConsole is the web console of a process. A nil *webConsole is valid, and means that the
// console is disabled.
type webConsole struct {
	l      net.Listener
	places *console.Places
	pages  http.Handler
	log    *slog.Logger
	store  atomic.Pointer[string] // See console.Places.Store.
}

// openConsole opens the console's listener. s3 is the address of the S3 listener. If the console's
// address is unavailable, openConsole logs a warning and returns nil, so that S3 still starts.
func openConsole(cfg *config.Server, s3 net.Addr, version string, problems *doctor.LastingProblems, log *slog.Logger) *webConsole {
	if cfg.Role == config.NodeRole || cfg.ConsoleAddress == config.ConsoleOff {
		return nil
	}
	address := cfg.ConsoleAddress
	if address == "" {
		address = addressAfter(cfg.Address, s3)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		log.Warn("the web console is disabled because its address is unavailable: choose another with --console-address, or use --console-address off", "address", address, "err", err)
		problems.Update(doctor.ConsoleListener, true, doctor.ConsoleDisabled(cfg.ConsoleAddress != ""))
		return nil
	}
	c := &webConsole{l: l, log: log, places: &console.Places{
		Scheme: "http", S3Port: portOf(s3), ConsolePort: portOf(l.Addr()), PublicConsole: cfg.ConsoleURL, PublicHosts: cfg.Names(),
	}}
	c.store.Store(new("starting"))
	c.places.Store = func() string { return *c.store.Load() }
	if cfg.TLS() {
		c.places.Scheme = "https"
	}
	if cfg.ConsoleURL != "" {
		c.places.PublicS3 = cfg.PublicS3()
	}
	start := console.Start{Version: version, Region: cfg.Region, LDAP: cfg.LDAPFile != ""}
	if cfg.OIDCIssuer != "" {
		start.OIDC = &console.Provider{Issuer: strings.TrimSuffix(cfg.OIDCIssuer, "/"), Client: cfg.OIDCClient, Role: cfg.OIDCRole, Tokens: tokenEndpointLookup(cfg)}
	}
	c.pages, err = console.Pages(c.places, start)
	if err != nil { // not expected, because the files are embedded
		log.Error("failed to start the web console", "err", err)
		_ = l.Close()
		return nil
	}
	return c
}

// tokenEndpointLookup returns a function that looks up the token endpoint in the provider's
// discovery document.
func tokenEndpointLookup(cfg *config.Server) func(context.Context) string {
	by, ask := issuer.Issuer{URL: cfg.OIDCIssuer}, issuer.New(cfg.PrivateIssuers, time.Now)
	return func(ctx context.Context) string {
		ctx, cancel := context.WithTimeout(ctx, issuerWait)
		defer cancel()
		at, err := ask.TokenEndpoint(ctx, by)
		if err != nil {
			return "" // The page then reports that the provider is unreachable.
		}
		return at
	}
}

// addressAfter returns the default console address, whose port is the S3 port plus one. If the
// system chose the S3 port, it chooses the console's port too.
func addressAfter(asked string, s3 net.Addr) string {
	host, port, _ := net.SplitHostPort(asked)
	at, err := strconv.Atoi(portOf(s3))
	if port == "0" || err != nil {
		return net.JoinHostPort(host, "0")
	}
	return net.JoinHostPort(host, strconv.Itoa(at+1))
}

func portOf(a net.Addr) string {
	_, port, _ := net.SplitHostPort(a.String())
	return port
}

// setStore publishes a hash of the store's ID, by which the page recognizes the S3 port.
func (c *webConsole) setStore(id string) {
	if c != nil {
		c.store.Store(new(fmt.Sprintf("%.8x", sha256.Sum256([]byte("ostraka console "+id)))))
	}
}

// gate wraps h so that the console's pages can make cross-origin requests to it.
func (c *webConsole) gate(cfg *config.Server, h http.Handler) http.Handler {
	if c == nil {
		return h
	}
	return c.places.Gate(h, frontend.HostBucket(cfg))
}

// serve serves the console in the background until ctx is done. The parameter as provides the HTTP
// server settings. The returned function stops the console and waits until it has stopped.
func (c *webConsole) serve(ctx context.Context, as httpfront.Config) (wait func()) {
	if c == nil {
		return func() {}
	}
	as.Handler, as.MaxConns, as.Leaving = c.places.WithAPI(c.pages, as.Handler), consoleConns, nil
	as.Secondary = true
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() { // The returned function waits for this goroutine.
		defer close(ended)
		if err := httpfront.New(as).Serve(ctx, c.l); err != nil {
			c.log.Warn("the web console stopped unexpectedly", "err", err)
		}
	}()
	return func() {
		stop()
		<-ended
	}
}

// address returns the console's address, or nil if the console is disabled.
func (c *webConsole) address() net.Addr {
	if c == nil {
		return nil
	}
	return c.l.Addr()
}
