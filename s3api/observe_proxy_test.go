package s3api

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"strings"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/policy"
)

// asked is an Authorizer that allows every request and records the conditions of the latest one.
type asked struct {
	mu sync.Mutex // guards the field by
	by auth.Conditions
}

func (a *asked) Authorize(_ context.Context, _ auth.Identity, _ auth.Action, _ auth.Resource, c auth.Conditions) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.by = c
	return nil
}

func TestConditionsAndRecordsFollowTrustedProxies(t *testing.T) {
	for _, c := range []struct {
		trusted, ip, sourceIP, secure string
	}{
		{"127.0.0.0/8", "203.0.113.7", "203.0.113.7", "true"},
		{"10.0.0.0/8", "127.0.0.1", policy.HiddenBehind("127.0.0.1"), "false"},
	} {
		proxies, err := origin.Parse([]string{c.trusted})
		if err != nil {
			t.Fatal(err)
		}
		conditions, records := new(asked), seen{make(chan Record, 10)}
		w := newWorld(t, func(cfg *Config) { cfg.Proxies, cfg.Authorizer, cfg.Observer = proxies, conditions, records })
		if a := w.do("GET", "/", "", "X-Forwarded-For", "198.51.100.1, 203.0.113.7", "X-Forwarded-Proto", "https"); a.StatusCode != 200 {
			t.Fatalf("%d %s", a.StatusCode, a.body)
		}
		r := <-records.records
		if got := conditions.by; got["aws:SourceIp"][0] != c.sourceIP || got["aws:SecureTransport"][0] != c.secure || r.ClientAddr != c.ip || r.HTTPS != (c.secure == "true") ||
			!strings.HasPrefix(r.RemoteAddr, "127.0.0.1:") {
			t.Errorf("%s is trusted: conditions %v, record %+v; want %s, %s", c.trusted, got, r, c.ip, c.secure)
		}
	}
}

func TestRecordsListOtherAffectedObjects(t *testing.T) {
	records := seen{make(chan Record, 10)}
	w := newWorld(t, func(cfg *Config) {
		cfg.Observer = records
		cfg.ObserveTouched = func() bool { return true }
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/a", "body")
	w.want(200, "PUT", "/bucket/b", "", "X-Amz-Copy-Source", "/bucket/a")
	<-records.records
	<-records.records
	r := <-records.records
	if len(r.Touched) != 1 || r.Touched[0] != (Touched{Operation: "GetObject", Bucket: "bucket", Key: "a", Status: 200, Found: r.Touched[0].Found}) || r.Touched[0].Found.Name != "bucket" {
		t.Errorf("a copy: %+v", r.Touched)
	}
	doc := `<Delete><Object><Key>a</Key></Object><Object><Key>none</Key></Object></Delete>`
	sum := md5.Sum([]byte(doc))
	w.want(200, "POST", "/bucket?delete", doc, "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	r = <-records.records
	if len(r.Touched) != 2 || r.Touched[1] != (Touched{Operation: "DeleteObject", Bucket: "bucket", Key: "none", Status: 204, Found: r.Found}) || r.Found.Name != "bucket" {
		t.Errorf("DeleteObjects: %+v", r.Touched)
	}
}
