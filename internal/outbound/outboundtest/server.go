package outboundtest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// page is the body with which a proxy replaces the service's responses.
const page = "<!DOCTYPE html>\n<html><body><h1>This service is down for maintenance</h1></body></html>\n"

// Fault describes how a Server misbehaves. The zero value is a healthy server.
type Fault struct {
	// Refuse rejects new connections.
	Refuse bool
	// HangConnect leaves connection attempts unanswered.
	HangConnect bool
	// HangAtWrite, if positive, silences each new connection from the server's nth write on.
	HangAtWrite int
	// HangHeader makes an HTTP server read requests and never respond. It still answers pings.
	HangHeader bool
	// HangBody makes an HTTP server send a header with the status 200, and then nothing.
	HangBody bool
	// Delay postpones each HTTP response. With other protocols, it postpones each write by the
	// server on a new connection.
	Delay time.Duration
	// Page, if not zero, is the status of an HTML page that replaces every response. With protocols
	// other than HTTP, it replaces the service on new connections.
	Page int
	// OtherCertificate makes the server present a certificate that CA does not cover.
	OtherCertificate bool
}

// Server is a service on an in-memory network, which a client reaches through Dial. It must be used
// inside a testing/synctest bubble. Call one of ServeHTTPS, Serve and Listener to supply the
// service's healthy behavior.
type Server struct {
	listener     *listener
	certificates [2]tls.Certificate // the usual one, and that of Fault.OtherCertificate
	http1        bool               // The server does not offer HTTP/2.
	requests     atomic.Int64       // HTTP requests that reached the service's handler
	goroutines   sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	isHTTP bool
	fault  Fault
	links  []*link
}

// NewServer returns a healthy server that is closed at the end of the test. Run creates its own
// servers; NewServer is for further tests of a client.
func NewServer(t *testing.T) *Server {
	// Port 0 is not a valid destination, so a client that ignores Dial reaches nothing.
	return newServer(t, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
}

func newServer(t *testing.T, address net.Addr) *Server {
	s := &Server{
		listener:     &listener{address: address, backlog: make(chan net.Conn), closed: make(chan struct{})},
		certificates: [2]tls.Certificate{newCertificate(t, "service"), newCertificate(t, "other")},
	}
	t.Cleanup(s.close)
	return s
}

func newCertificate(t *testing.T, name string) tls.Certificate {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: name},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().AddDate(10, 0, 0),
		IPAddresses:           []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// Address returns the server's host and port. The host is 127.0.0.1.
func (s *Server) Address() string { return s.listener.address.String() }

// URL returns the server's HTTPS URL, without a path.
func (s *Server) URL() string { return "https://" + s.Address() }

// CA returns the certificate that clients must trust, in PEM format.
func (s *Server) CA() []byte { return encode(s.certificates[0]) }

func encode(c tls.Certificate) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})
}

// ClientTLS returns a client configuration that trusts CA.
func (s *Server) ClientTLS() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.CA())
	return &tls.Config{RootCAs: roots}
}

// ServerTLS returns the configuration with which a service that does not use HTTP must call
// tls.Server, either at once or after STARTTLS.
func (s *Server) ServerTLS() *tls.Config {
	return &tls.Config{
		SessionTicketsDisabled: true, // A resumed session would hide a new certificate.
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if s.currentFault().OtherCertificate {
				return &s.certificates[1], nil
			}
			return &s.certificates[0], nil
		},
	}
}

// Dial is the outbound.DialFunc for the client. Every address leads to this server.
func (s *Server) Dial(ctx context.Context, network, _ string) (net.Conn, error) {
	failed := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: s.listener.address, Err: err}
	}
	l := newLink(s.listener.address)
	s.mu.Lock()
	fault := s.fault
	isHTTP := s.isHTTP
	l.hangAt = fault.HangAtWrite
	if !isHTTP {
		l.delay = fault.Delay
	}
	s.links = append(s.links, l)
	s.mu.Unlock()

	backlog := s.listener.backlog
	switch {
	case fault.Refuse:
		return failed(syscall.ECONNREFUSED)
	case fault.HangConnect:
		backlog = nil
	case fault.Page != 0 && !isHTTP:
		const response = "HTTP/1.1 %d %s\r\nContent-Type: text/html\r\nContent-Length: %d\r\n\r\n%s"
		fmt.Fprintf(l.server, response, fault.Page, http.StatusText(fault.Page), len(page), page)
		return l.client, l.server.Close()
	}
	select {
	case backlog <- l.server:
		return l.client, nil
	case <-s.listener.closed:
		return failed(syscall.ECONNREFUSED)
	case <-ctx.Done():
		return failed(ctx.Err())
	}
}

// Listener returns the listener for a fake service that accepts its own connections.
func (s *Server) Listener() net.Listener { return s.listener }

// Serve calls handle in a new goroutine for each connection, and closes the connection afterwards.
func (s *Server) Serve(handle func(net.Conn)) {
	s.goroutines.Go(func() {
		for {
			c, err := s.listener.Accept()
			if err != nil {
				return
			}
			s.goroutines.Go(func() {
				defer c.Close()
				handle(c)
			})
		}
	})
}

// ServeHTTPS serves the handler with TLS, behind a proxy that applies the current Fault.
func (s *Server) ServeHTTPS(service http.Handler) {
	s.mu.Lock()
	s.isHTTP = true
	s.mu.Unlock()

	server := &http.Server{
		Handler:   http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.proxy(w, r, service) }),
		TLSConfig: s.ServerTLS(),
		ErrorLog:  log.New(io.Discard, "", 0),
		Protocols: &http.Protocols{},
	}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(!s.http1)
	s.goroutines.Go(func() {
		_ = server.ServeTLS(s.listener, "", "") // It fails when the listener is closed.
	})
}

func (s *Server) proxy(w http.ResponseWriter, r *http.Request, service http.Handler) {
	fault := s.currentFault()
	if fault.Page == 0 && !fault.HangHeader && !fault.HangBody {
		time.Sleep(fault.Delay)
		s.requests.Add(1)
		service.ServeHTTP(w, r)
		return
	}

	_, _ = io.Copy(io.Discard, r.Body) // An HTTP/1.1 server notices a disconnect only after this.
	if fault.Page != 0 {
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(fault.Page)
		_, _ = io.WriteString(w, page)
		return
	}
	if fault.HangBody {
		_ = http.NewResponseController(w).Flush()
	}
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
}

// Set replaces the server's fault. It does not revive connections or requests that already hang.
func (s *Server) Set(f Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fault = f
}

func (s *Server) currentFault() Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fault
}

// DropConnections silently drops the established connections, as a failover or a restarted
// firewall does.
func (s *Server) DropConnections() {
	s.eachLink(func(l *link) { l.silent = true })
}

// CloseConnections closes the established connections, as a restart of the service does.
func (s *Server) CloseConnections() {
	s.eachLink(func(l *link) {
		l.server.closed = true
		l.client.eof = true
	})
}

func (s *Server) eachLink(change func(*link)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.links {
		l.update(func() { change(l) })
	}
}

func (s *Server) close() {
	_ = s.listener.Close() // It cannot fail.
	s.CloseConnections()
	s.goroutines.Wait()
	// Virtual time stops when the test ends, so let the client's timers run out first.
	time.Sleep(10 * time.Minute)
}
