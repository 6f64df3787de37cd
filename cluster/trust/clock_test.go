package trust

import (
	"context"
	"crypto/tls"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// A node starts with a wrong clock. It must get a valid certificate soon after the clock is
// corrected, or immediately if a handshake fails. A gateway must join again, because no node trusts
// its certificate any more.
func TestACertificateIsRenewedWhenTheClockIsSet(t *testing.T) {
	for _, c := range []struct {
		name   string
		wrong  time.Duration // initial offset of the clock
		full   bool
		doubts bool          // a handshake fails after the clock is corrected
		within time.Duration // time allowed for the renewal
	}{
		{"two weeks behind", -14 * 24 * time.Hour, true, false, time.Minute},
		{"two weeks ahead", 14 * 24 * time.Hour, true, false, time.Minute},
		{"two weeks behind, and a handshake fails", -14 * 24 * time.Hour, true, true, 0},
		{"a gateway two weeks behind", -14 * 24 * time.Hour, false, false, time.Minute},
		{"a gateway two weeks behind, and a handshake fails", -14 * 24 * time.Hour, false, true, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := must(New(clusterID, testSecret(t), time.Now().Add(-30*24*time.Hour)))(t)
				var ahead atomic.Int64
				ahead.Store(int64(c.wrong))
				cfg := Config{Node: nodeB, State: s, Now: func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }}
				if !c.full {
					cfg.State, cfg.Certificate = s.Public(), must(s.issueOwn(nodeB, cfg.Now()))(t)
					cfg.Renew = func(context.Context, []byte) ([]byte, error) {
						return nil, errs.E("test", errs.Unavailable, "nobody believes the certificate")
					}
					cfg.Enter = func(context.Context) (*tls.Certificate, error) { return s.issueOwn(nodeB, time.Now()) }
				}
				m := manager(t, cfg)
				ctx, cancel := context.WithCancel(context.Background())
				var running sync.WaitGroup
				running.Go(func() { m.Run(ctx) })
				time.Sleep(10*time.Minute + time.Second)
				good := func() bool {
					_, cert := m.current()
					_, err := s.verify(cert.Leaf, time.Now())
					return err == nil
				}
				if good() {
					t.Error("the certificate is valid while the clock is wrong")
				}
				ahead.Store(0)
				if c.doubts {
					m.ReportHandshakeFailure()
				}
				time.Sleep(c.within)
				synctest.Wait()
				if !good() {
					t.Errorf("the certificate is still invalid %v after the clock was corrected", c.within)
				}
				cancel()
				running.Wait()
			})
		})
	}
}

func TestExpiredAuthorityNamesTheClockAndCanBeReplaced(t *testing.T) {
	expired := must(New(clusterID, testSecret(t), start))(t)
	future := start.Add(2 * AuthorityLife)
	cfg := Config{Node: nodeA, State: expired, Now: func() time.Time { return future }}
	_, err := NewManager(cfg)
	for _, want := range []string{"clock shows " + future.UTC().Format(time.RFC3339), "--accept-expired-authority"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want it to contain %q", err, want)
		}
	}

	cfg.AcceptExpiredAuthority = true
	_, cert := must(NewManager(cfg))(t).current()
	if _, err := expired.Public().verify(cert.Leaf, future); err != nil {
		t.Errorf("a peer rejects the certificate: %v", err)
	}
	if _, err := expired.verify(cert.Leaf, future.Add(2*NodeLife)); err == nil {
		t.Error("a peer accepts the certificate after its own expiry")
	}

	// The new CA works without the option, even if the clock was wrong and is then corrected.
	renewed := must(must(expired.AdvanceAuthority(future, true))(t).AdvanceAuthority(future, true))(t)
	for _, now := range []time.Time{future, start} {
		_, cert := must(NewManager(Config{Node: nodeA, State: renewed, Now: func() time.Time { return now }}))(t).current()
		if _, err := renewed.verify(cert.Leaf, now); err != nil {
			t.Errorf("at %v, a peer rejects the certificate from the new CA: %v", now, err)
		}
	}
}
