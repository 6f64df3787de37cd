package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/secretfile"
	"github.com/ostraka/ostraka/internal/serverproof"
)

// tokenWait is how long a command waits for a drive's token. The command may concern a hung drive.
const tokenWait = 3 * time.Second

// serverTokens returns the distinct tokens on the drive of --server-drive, or else on the drives of the
// local server. Only the drive of --server-drive must have one.
func (e *Endpoint) serverTokens() ([]string, error) {
	if e.ServerDrive != "" {
		token, err := serverproof.Read(DriveDirs([]string{e.ServerDrive})[0])
		if errs.Is(err, errs.Denied) {
			err = WithUser(err)
		}
		return []string{token}, err
	}

	found := make(chan string, len(e.localDrives))
	for _, drive := range e.localDrives {
		go func() { // A read that hangs ends with the process.
			token, _ := serverproof.Read(DriveDirs([]string{drive})[0]) // If a proof is required, the server explains how to give it.
			found <- token
		}()
	}
	var tokens []string
	deadline := time.After(tokenWait)
	for range e.localDrives {
		select {
		case token := <-found:
			if token != "" && !slices.Contains(tokens, token) {
				tokens = append(tokens, token)
			}
		case <-deadline:
			return tokens, nil
		}
	}
	return tokens, nil
}

// localTLS returns the TLS settings that accept the local server's own certificate, or nil if the
// default ones apply. A proof must reach that server and not a load balancer, but the certificate
// rarely covers the address that the server listens on. roots is the result of Roots.
func (e *Endpoint) localTLS(roots *x509.CertPool) *tls.Config {
	if e.localCert == "" || e.CA != "" {
		return nil
	}
	text, err := secretfile.ReadText(e.localCert)
	if err != nil {
		return nil
	}
	block, rest := pem.Decode(text)
	for block != nil && block.Type != "CERTIFICATE" {
		block, rest = pem.Decode(rest)
	}
	if block == nil {
		return nil
	}
	leaf, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil
	}

	config := &tls.Config{RootCAs: cmp.Or(roots, systemRoots())}
	config.RootCAs.AddCert(leaf)
	if u, err := url.Parse(e.URL); err == nil && leaf.VerifyHostname(u.Hostname()) == nil {
		return config
	}
	switch {
	case len(leaf.DNSNames) > 0:
		config.ServerName = strings.Replace(leaf.DNSNames[0], "*", "localhost", 1)
	case len(leaf.IPAddresses) > 0:
		config.ServerName = leaf.IPAddresses[0].String()
	}
	return config
}
