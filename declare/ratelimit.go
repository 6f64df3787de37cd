package declare

import (
	"context"
	"fmt"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bytesize"
)

// Bounds of a RateLimit.
const (
	MaxRequestRate = 1_000_000_000
	MinByteRate    = 1 << 10
)

// RateLimit is the rate limit of an account, a user or a bucket. A rate of zero is unlimited.
type RateLimit struct {
	Requests int64 `json:"requests,omitempty"` // per second
	Bytes    int64 `json:"bytes,omitempty"`    // per second
}

// RateLimits gets and sets rate limits. account is an account ID, and user is a user name, or ""
// for the account itself.
type RateLimits interface {
	OfPrincipal(account, user string) RateLimit
	OfBucket(b *bucket.Bucket) RateLimit
	SetPrincipal(ctx context.Context, account, user string, l RateLimit) error
	SetBucket(ctx context.Context, name string, l RateLimit) error
}

func (r *reader) rateLimit(what string, to **RateLimit) func(*yaml.Node) {
	return func(n *yaml.Node) {
		if n.Kind == yaml.ScalarNode {
			if *to = new(RateLimit); n.Value != none {
				r.reject(n, "%s must be a mapping such as {requests: 100, bytes: 10MiB}, or the word none", what)
			}
			return
		}
		l := new(RateLimit)
		r.fields(n, what, map[string]func(*yaml.Node){
			"requests": func(n *yaml.Node) {
				if n.Value != none {
					l.Requests = int64(r.number(n, what+": requests", 1, MaxRequestRate))
				}
			},
			"bytes": func(n *yaml.Node) {
				if l.Bytes = int64(*r.size(n, what+": bytes")); l.Bytes > 0 && l.Bytes < MinByteRate {
					r.reject(n, "%s: bytes must be at least 1KiB", what)
				}
			},
		})
		*to = l
	}
}

func (w writer) rateLimit(l *RateLimit) {
	if l == nil {
		return
	}
	if *l == (RateLimit{}) {
		w.add("rate-limit", word(none))
		return
	}
	m := mapping()
	if l.Requests > 0 {
		m.add("requests", word(strconv.FormatInt(l.Requests, 10)))
	}
	if l.Bytes > 0 {
		m.add("bytes", word(bytesize.Size(l.Bytes).String()))
	}
	w.add("rate-limit", m.Node)
}

// change describes the change that sets l.
func (l RateLimit) change() string {
	switch {
	case l == RateLimit{}:
		return "remove the rate limit"
	case l.Bytes == 0:
		return fmt.Sprintf("limit to %d requests per second", l.Requests)
	case l.Requests == 0:
		return fmt.Sprintf("limit to %v per second", bytesize.Size(l.Bytes))
	}
	return fmt.Sprintf("limit to %d requests and %v per second", l.Requests, bytesize.Size(l.Bytes))
}

// principalRateLimit applies the rate limit of a user, or of the account if user is "".
func (r *run) principalRateLimit(p place, line int, thing, user string, want *RateLimit) {
	if want != nil && *want != r.RateLimits.OfPrincipal(p.is.ID, user) {
		r.do(line, thing, want.change(), func() error { return r.RateLimits.SetPrincipal(r.ctx, p.is.ID, user, *want) })
	}
}

func (r *run) bucketRateLimit(thing string, x *Bucket, is *bucket.Bucket) {
	if want := x.RateLimit; want != nil && *want != r.RateLimits.OfBucket(is) {
		r.do(x.Line, thing, want.change(), func() error { return r.RateLimits.SetBucket(r.ctx, x.Name, *want) })
	}
}
