package outbound_test

import (
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/outbound"
	"github.com/ostraka/ostraka/internal/outbound/outboundtest"
)

const (
	pieceSize = 32 << 10
	pieces    = 10
)

// trickle writes pieces with a pause before each. A failure shows as a short transfer.
func trickle(w io.Writer, pause time.Duration) {
	for range pieces {
		time.Sleep(pause)
		_, _ = w.Write(make([]byte, pieceSize))
	}
}

func TestSlowTransfersAreNotCutOff(t *testing.T) {
	const pause = 50 * time.Second // longer than the timeouts for idle connections and pings
	for protocol, options := range map[string]outbound.Options{
		"HTTP/1.1": {HTTP1: true, StallTimeout: time.Minute},
		"HTTP/2.0": {},
	} {
		synctest.Test(t, func(t *testing.T) {
			server := outboundtest.NewServer(t)
			server.ServeHTTPS(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if n, _ := io.Copy(io.Discard, r.Body); n == pieces*pieceSize {
					trickle(w, pause)
				}
			}))
			options.Dial = server.Dial
			options.TLS = server.ClientTLS()
			client := &http.Client{Transport: outbound.NewTransport(options)}
			defer client.CloseIdleConnections()

			body, upload := io.Pipe()
			go func() {
				defer upload.Close()
				trickle(upload, pause)
			}()
			response, err := client.Post(server.URL(), "", body)
			if err != nil {
				t.Fatalf("%s: the upload failed: %v", protocol, err)
			}
			defer response.Body.Close()
			n, err := io.Copy(io.Discard, response.Body)
			if err != nil || n != pieces*pieceSize || response.Proto != protocol {
				t.Errorf("%s: downloaded %d bytes over %s: %v", protocol, n, response.Proto, err)
			}
		})
	}
}
