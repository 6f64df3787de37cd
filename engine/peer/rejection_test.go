package peer

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/internal/errs"
)

// managers returns the trust managers of two nodes. If revoked is set, the first has revoked the
// second.
func managers(t *testing.T, revoked bool) (a, b *trust.Manager) {
	t.Helper()
	now := time.Now()
	st, err := trust.New([16]byte{1}, trust.NewSecret(), now)
	if err != nil {
		t.Fatal(err)
	}
	if b, err = trust.NewManager(trust.Config{Node: [16]byte{2}, State: st}); err != nil {
		t.Fatal(err)
	}
	if revoked {
		if st, err = st.Revoke([16]byte{2}, now); err != nil {
			t.Fatal(err)
		}
	}
	if a, err = trust.NewManager(trust.Config{Node: [16]byte{1}, State: st}); err != nil {
		t.Fatal(err)
	}
	return a, b
}

// A node whose certificate was revoked must log its removal exactly once, even if it connects
// repeatedly. A node that was not removed must log nothing.
func TestRemovedNodeLogsItsRemoval(t *testing.T) {
	for _, revoked := range []bool{false, true} {
		a, b := managers(t, revoked)
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		served := make(chan struct{})
		go func() { // exits when the listener closes
			defer close(served)
			a.Serve(ctx, ln, map[string]trust.Handler{"p": func(_ context.Context, c *tls.Conn, _ [16]byte) { c.Close() }}) // Serve returns when ctx is canceled.
		}()
		var out bytes.Buffer
		waits := ""
		m := &Mesh{log: slog.New(slog.NewTextHandler(&out, nil)), reportWaiting: func(s string) { waits = s }}
		for range 2 {
			conn, err := b.Dial(ctx, ln.Addr().String(), [16]byte{1}, "p")
			if err != nil {
				t.Fatalf("revoked %v: %v", revoked, err)
			}
			_, err = conn.Read(make([]byte, 1))
			m.checkRejection(errs.As("rpc", errs.Unavailable, err))
			if !revoked && err != io.EOF || rejectedOurCertificate(err) != revoked {
				t.Errorf("revoked = %v: the read failed with %v, want a certificate rejection only if revoked", revoked, err)
			}
			conn.Close()
		}
		if n := strings.Count(out.String(), "was removed from the cluster"); n != map[bool]int{true: 1}[revoked] || (waits != "") != revoked {
			t.Errorf("revoked = %v: logged %d times and waits for %q, want both only if revoked", revoked, n, waits)
		}
		cancel()
		ln.Close()
		<-served
	}
	if rejectedOurCertificate(errs.E("x", errs.Unavailable, "bad certificate")) || rejectedOurCertificate(nil) {
		t.Error("an unrelated error is treated as a certificate rejection")
	}
}
