package tlsfiles

import (
	"crypto/tls"
	"log/slog"
	"net"
	"path/filepath"
	"testing"
	"time"
)

func TestHTTP1IsPreferredAndHTTP2IsAccepted(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, "server", time.Now())
	p, err := Load(filepath.Join(dir, "c.pem"), filepath.Join(dir, "k.pem"), time.Now, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for want, offered := range map[string][]string{"http/1.1": {"h2", "http/1.1"}, "h2": {"h2"}} {
		near, far := net.Pipe()
		config := p.Config()
		config.SessionTicketsDisabled = true // The client does not read after its handshake.
		served := make(chan error, 1)
		go func() { served <- tls.Server(far, config).Handshake() }()
		client := tls.Client(near, &tls.Config{InsecureSkipVerify: true, NextProtos: offered})
		err := client.Handshake()
		near.Close()
		<-served
		if got := client.ConnectionState().NegotiatedProtocol; err != nil || got != want {
			t.Errorf("a client that offers %q got %q, %v, want %q", offered, got, err, want)
		}
	}
}
