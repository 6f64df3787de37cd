package declare

import (
	"context"
	"math"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/internal/bytesize"
)

// Limits are an account's limits on its configuration. A field that is zero inherits the default.
type Limits struct {
	Bytes   int64
	Buckets int64
}

// AccountLimits gets and sets the limits of accounts. The operator account has no limits, so it
// stands for the defaults of all other accounts.
type AccountLimits interface {
	Of(a *iam.Account) Limits
	Set(ctx context.Context, a *iam.Account, l Limits) error
}

func (r *reader) limits(n *yaml.Node) *Limits {
	const what = "account-limits"
	l := new(Limits)
	if n.Kind == yaml.ScalarNode {
		if n.Value != none {
			r.reject(n, "%s must be a mapping such as {bytes: 4MiB, buckets: 100}, or the word none", what)
		}
		return l
	}
	r.fields(n, what, map[string]func(*yaml.Node){
		"bytes":   func(n *yaml.Node) { l.Bytes = int64(*r.size(n, what+": bytes")) },
		"buckets": func(n *yaml.Node) { l.Buckets = int64(r.number(n, what+": buckets", 1, math.MaxInt)) },
	})
	return l
}

func (w writer) limits(l *Limits) {
	if l == nil {
		return
	}
	if *l == (Limits{}) {
		w.add("account-limits", word(none))
		return
	}
	m := mapping()
	if l.Bytes > 0 {
		m.add("bytes", word(bytesize.Size(l.Bytes).String()))
	}
	if l.Buckets > 0 {
		m.add("buckets", word(strconv.FormatInt(l.Buckets, 10)))
	}
	w.add("account-limits", m.Node)
}

// limits applies the limits of an account. It runs before the changes that count toward them.
func (r *run) limits(p place) {
	thing := r.thing(p, "account limits", "")
	switch {
	case p.Limits == nil:
	case r.Limits == nil:
		r.reject(p.Line, thing, "this server does not manage account limits")
	case *p.Limits != r.Limits.Of(p.is):
		r.do(p.Line, thing, "set", func() error { return r.Limits.Set(r.ctx, p.is, *p.Limits) })
	}
}
