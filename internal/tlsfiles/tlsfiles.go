// Package tlsfiles manages the server's TLS certificate. The certificate is either read from two
// PEM files or obtained through ACME (acme.go). The files are reloaded when either changes, so
// renewal needs no restart.
//
// The package starts no goroutines. Handshakes check the files' size and modification time at most
// once per second. If the new pair does not load, for example because it is partly written or the
// key does not match, the last good pair stays in use and the error is logged once per change. The
// server runs Pair.Monitor, which logs a warning if the certificate has expired or expires soon.
package tlsfiles

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"golang.org/x/crypto/acme"
	"golang.org/x/crypto/acme/autocert"

	"github.com/ostraka/ostraka/internal/secretfile"
)

// checkEvery is the minimum interval between checks of the files.
const checkEvery = time.Second

// Pair is a certificate and its key, together with their source.
type Pair struct {
	certFile, keyFile string
	acme              *autocert.Manager   // nil if the certificate comes from files
	transport         *recordingTransport // HTTP transport of the ACME client
	names             []string            // host names for ACME
	now               func() time.Time
	log               *slog.Logger

	mu      sync.Mutex // guards all below
	cert    *tls.Certificate
	stamp   stamp     // version of the files when they were last read
	checked time.Time // when the files were last checked

	problems []string        // See Problems.
	served   map[string]bool // the host names whose ACME certificate was used since their last check
}

// stamp identifies a version of the two files.
type stamp struct {
	certTime, keyTime time.Time
	certSize, keySize int64
}

// Load reads the certificate and key. It fails if they are invalid.
func Load(certFile, keyFile string, now func() time.Time, log *slog.Logger) (*Pair, error) {
	const op, msg = "tlsfiles.Load", "cannot load the TLS certificate or key: "
	p := &Pair{certFile: certFile, keyFile: keyFile, now: now, log: log}
	// Stat before reading, so that a concurrent change causes a reload at the next handshake.
	var err error
	if p.stamp, err = p.statFiles(); err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: msg + certFile + ", " + keyFile, Err: err}
	}
	cert, err := loadKeyPair(certFile, keyFile)
	if err != nil {
		return nil, &errs.Error{Op: op, Kind: errs.Invalid, Msg: msg + certFile + ", " + keyFile, Err: err}
	}
	p.cert, p.checked = &cert, now()
	return p, nil
}

// Config returns a server configuration with TLS 1.2 and later.
//
// It selects HTTP/2 only for clients that do not offer HTTP/1.1. All uploads on an HTTP/2 connection
// share one flow-control window, which limits them to 1 MiB per round trip (RFC 9113, section 5.2).
func (p *Pair) Config() *tls.Config {
	if p.acme != nil {
		return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1", "h2", acme.ALPNProto}, GetCertificate: p.acmeCertificate}
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"http/1.1", "h2"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return p.Certificate(), nil
		},
	}
}

// Certificate returns the current certificate, after checking the files if a check is due. It
// returns nil if ACME has not obtained a certificate yet.
func (p *Pair) Certificate() *tls.Certificate {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.acme != nil {
		return p.cert
	}
	now := p.now()
	if now.Sub(p.checked) < checkEvery && !now.Before(p.checked) {
		return p.cert
	}
	p.checked = now
	s, err := p.statFiles()
	if err != nil || s == p.stamp {
		return p.cert // A file can be absent for a moment while it is being replaced.
	}
	p.read(s)
	return p.cert
}

// Read immediately reloads the pair from the given files, which may differ from the previous ones.
func (p *Pair) Read(certFile, keyFile string) {
	if p.acme != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.certFile, p.keyFile, p.checked = certFile, keyFile, p.now()
	s, err := p.statFiles()
	if err != nil {
		p.log.Error("failed to read the TLS files; continuing with the previous certificate", "cert", p.certFile, "key", p.keyFile, "err", err)
		return
	}
	p.read(s)
}

// read loads the certificate and key files. The caller must obtain their stamp s before the call.
// If the files are invalid, the current certificate stays in use. The caller must hold p.mu.
func (p *Pair) read(s stamp) {
	p.stamp = s
	cert, err := loadKeyPair(p.certFile, p.keyFile)
	if errs.Is(err, errs.Busy) {
		p.stamp = stamp{} // The process is out of file descriptors. Retry at the next check.
		return
	}
	if err != nil {
		p.log.Error("the changed TLS files are invalid; continuing with the previous certificate", "cert", p.certFile, "key", p.keyFile, "err", err)
		return
	}
	p.cert = &cert
	p.log.Info("reloaded the TLS certificate", "cert", p.certFile)
}

// CheckFiles returns an error if the files could not be loaded now. It returns nil with ACME.
func (p *Pair) CheckFiles() error {
	if p.acme != nil {
		return nil
	}
	p.mu.Lock()
	certFile, keyFile := p.certFile, p.keyFile
	p.mu.Unlock()
	_, err := loadKeyPair(certFile, keyFile)
	return err
}

func (p *Pair) statFiles() (stamp, error) {
	c, err := os.Stat(p.certFile)
	if err != nil {
		return stamp{}, err
	}
	k, err := os.Stat(p.keyFile)
	if err != nil {
		return stamp{}, err
	}
	return stamp{certTime: c.ModTime(), keyTime: k.ModTime(), certSize: c.Size(), keySize: k.Size()}, nil
}

// Notice is how long before a certificate's expiry the warnings start.
const Notice = 14 * 24 * time.Hour

const (
	expiryCheckInterval = time.Hour      // interval between expiry checks
	warningInterval     = 24 * time.Hour // interval between repeated warnings
)

// Left returns the time until the earliest expiry of any certificate in the chain. It is negative
// if a certificate has expired, and 0 if there is no certificate.
func (p *Pair) Left() time.Duration {
	if p.Certificate() == nil {
		return 0
	}
	return p.NotAfter().Sub(p.now())
}

// NotAfter returns the earliest expiry time in the chain. The pair must have a certificate.
func (p *Pair) NotAfter() time.Time {
	var first time.Time
	for _, der := range p.Certificate().Certificate {
		c, err := x509.ParseCertificate(der)
		if err == nil && (first.IsZero() || c.NotAfter.Before(first)) {
			first = c.NotAfter
		}
	}
	return first
}

// name returns the path of the certificate file.
func (p *Pair) name() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.certFile
}

// Monitor watches the certificate until ctx is done. If the certificate has expired or expires
// within Notice, Monitor logs a warning immediately and then daily. With ACME, Monitor obtains the
// certificates instead, and logs an error if that fails.
func (p *Pair) Monitor(ctx context.Context) {
	if p.acme != nil {
		p.obtain(ctx)
		return
	}
	tick := time.NewTicker(expiryCheckInterval)
	defer tick.Stop()
	var told time.Time // time of the last warning
	for {
		switch now, left := p.now(), p.Left(); {
		case left >= Notice:
			told = time.Time{} // it was renewed
		case !told.IsZero() && now.Sub(told) < warningInterval:
		case left <= 0:
			told = now
			p.log.Error("the HTTPS certificate has expired, so clients reject it; replace the files (no restart is needed)", "cert", p.name(), "expired", p.NotAfter().UTC())
		default:
			told = now
			p.log.Warn("the HTTPS certificate expires soon; replace the files (no restart is needed)", "cert", p.name(), "expires", p.NotAfter().UTC(), "days_left", int(left.Hours()/24))
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// loadKeyPair is tls.LoadX509KeyPair for files in any encoding that secretfile accepts.
func loadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := secretfile.ReadText(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := secretfile.ReadText(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
