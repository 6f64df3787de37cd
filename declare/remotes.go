package declare

import (
	"context"
	"encoding/xml"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file handles remotes. A state file neither creates nor changes a remote, because that needs
// a secret and a connection test. It states which remotes are expected, and sets their grants.

// Remote is another S3 store.
type Remote struct {
	Line      int
	Name      string
	URL       string
	AccessKey string
	Proxy     string // without the user name and password
	Grants    []RemoteGrant
}

// RemoteGrant lists the buckets of a remote to which all buckets of an account may replicate.
type RemoteGrant struct {
	// Account is an account name or OwnAccount in a State, and an account ID in a RemoteStore.
	Account string
	Buckets []string // names, and prefixes that are followed by *
}

// RemoteStore holds the remotes.
type RemoteStore interface {
	// List returns the remotes in order of name.
	List() []Remote
	// SetGrant replaces the grant of an account. If g.Buckets is empty, it revokes the grant.
	SetGrant(ctx context.Context, remote string, g RemoteGrant) error
	// Remove cancels the imports from a remote, and removes it. No replication rule may use it.
	Remove(ctx context.Context, name string) error
}

func (r *reader) remote(name, value *yaml.Node) Remote {
	x := Remote{Line: name.Line, Name: name.Value}
	what := "remote " + x.Name
	r.fields(value, what, map[string]func(*yaml.Node){
		"url":        func(n *yaml.Node) { x.URL = strings.TrimSuffix(r.text(n, what+": url"), "/") },
		"access-key": func(n *yaml.Node) { x.AccessKey = r.text(n, what+": access-key") },
		"proxy":      func(n *yaml.Node) { x.Proxy = r.text(n, what+": proxy") },
		"grants": section(r, what+": grants", &x.Grants, func(account, buckets *yaml.Node) RemoteGrant {
			return RemoteGrant{Account: account.Value, Buckets: r.texts(buckets, what+": grants")}
		}),
	})
	if x.URL == "" || x.AccessKey == "" {
		r.reject(name, "%s needs a url and an access-key", what)
	}
	return x
}

func writeRemote(x Remote) (string, *yaml.Node) {
	m := mapping()
	m.text("url", &x.URL)
	m.text("access-key", &x.AccessKey)
	m.text("proxy", some(x.Proxy, ""))
	if x.Grants != nil {
		grants := mapping()
		for _, g := range x.Grants {
			grants.texts(g.Account, g.Buckets)
		}
		m.add("grants", grants.Node)
	}
	return x.Name, m.Node
}

// remotes exports the remotes. It omits the grants of removed accounts.
func (e *exporter) remotes() []Remote {
	if e.Remotes == nil {
		return nil
	}
	list := []Remote{}
	for _, x := range e.Remotes.List() {
		grants := []RemoteGrant{}
		for _, g := range x.Grants {
			name, exists := e.byID[g.Account]
			name = escapeLiteral(name)
			if g.Account == e.People.Operator().ID {
				name = OwnAccount
			}
			if exists {
				grants = append(grants, RemoteGrant{Account: name, Buckets: g.Buckets})
			}
		}
		slices.SortFunc(grants, func(a, b RemoteGrant) int { return strings.Compare(a.Account, b.Account) })
		x.Grants = grants
		list = append(list, x)
	}
	return list
}

// remote verifies that a declared remote is the stored one, and applies its grants. It runs before
// the buckets, so that no replication rule is set for a remote that leads to another store.
func (r *run) remote(operator place, x *Remote) {
	thing := "remote " + x.Name
	if r.Remotes == nil {
		r.reject(x.Line, thing, "this server does not manage remotes")
		return
	}
	const advice = "; run `ostraka admin remote set`, then apply the file again"
	stored := r.Remotes.List()
	i := slices.IndexFunc(stored, func(is Remote) bool { return is.Name == x.Name })
	switch {
	case i < 0:
		r.reject(x.Line, thing, "it does not exist"+advice)
	case stored[i].URL != x.URL:
		r.reject(x.Line, thing, "its URL has been changed to "+stored[i].URL+advice)
	case stored[i].AccessKey != x.AccessKey || stored[i].Proxy != x.Proxy:
		r.reject(x.Line, thing, "its access key or proxy has been changed"+advice)
	default:
		r.remoteGrants(operator, thing, x, stored[i].Grants)
		return
	}
	r.wrongRemotes = append(r.wrongRemotes, x.Name)
}

func (r *run) remoteGrants(operator place, thing string, x *Remote, has []RemoteGrant) {
	if x.Grants == nil {
		return
	}
	names := r.names(operator)
	var wanted []string
	for _, g := range x.Grants {
		name := unescapeLiteral(g.Account)
		if g.Account == OwnAccount {
			name = names.own
		}
		id, _, ok := names.ids(name)
		if !ok {
			r.reject(x.Line, thing, "unknown account "+name)
			return
		}
		wanted = append(wanted, id)
		want := RemoteGrant{Account: id, Buckets: slices.Sorted(slices.Values(g.Buckets))}
		var is RemoteGrant
		if i := slices.IndexFunc(has, func(is RemoteGrant) bool { return is.Account == id }); i >= 0 {
			is = has[i]
		}
		if !slices.Equal(is.Buckets, want.Buckets) {
			r.do(x.Line, thing, "set the grant of account "+name, func() error { return r.Remotes.SetGrant(r.ctx, x.Name, want) })
		}
	}
	for _, is := range has {
		if !slices.Contains(wanted, is.Account) {
			r.do(x.Line, thing, "revoke the grant of account "+is.Account, func() error {
				return r.Remotes.SetGrant(r.ctx, x.Name, RemoteGrant{Account: is.Account})
			})
		}
	}
}

func (rule *replicationRuleShape) usesRemote(name string) bool {
	return strings.HasPrefix(rule.Destination.Bucket, "arn:aws:s3:::"+name+"/")
}

// usesWrongRemote reports whether a bucket setting replicates to a remote that differs from its
// declaration.
func (r *run) usesWrongRemote(shape any) bool {
	replication, ok := shape.(*replicationShape)
	return ok && slices.ContainsFunc(replication.Rules, func(rule replicationRuleShape) bool {
		return slices.ContainsFunc(r.wrongRemotes, rule.usesRemote)
	})
}

// pruneRemotes prunes the remotes that the file does not mention, or mentions with another URL.
func (r *run) pruneRemotes() {
	if r.state.Remotes == nil || r.Remotes == nil {
		return
	}
	for _, is := range r.Remotes.List() {
		if slices.ContainsFunc(r.state.Remotes, func(x Remote) bool { return x.Name == is.Name && x.URL == is.URL }) {
			continue
		}
		r.surplus("remote "+is.Name+" at "+is.URL+", with its replication rules and imports", "", func(thing string) bool {
			return r.do(0, thing, "remove", func() error { return r.removeRemote(is.Name) })
		})
	}
}

func (r *run) removeRemote(name string) error {
	for _, b := range r.Buckets() {
		uses := func(destination string) bool { return strings.HasPrefix(destination, name+"/") }
		if !slices.ContainsFunc(b.Config.Replication().Destinations(), uses) {
			continue
		}
		if err := r.removeRulesTo(name, &b); err != nil {
			return errs.E("declare", errs.KindOf(err), "cannot remove the replication rules of bucket "+b.Name+": "+errs.Public(err))
		}
	}
	return r.Remotes.Remove(r.ctx, name)
}

// removeRulesTo removes a bucket's replication rules for one remote.
func (r *run) removeRulesTo(remote string, b *bucket.Bucket) error {
	owner, err := r.People.Canonical(b.Owner)
	if err != nil {
		return err
	}
	response, err := r.s3(r.ctx, owner, "GET", b.Name, "?replication", nil)
	if err != nil {
		return err
	}
	var replication replicationShape
	if err := xml.Unmarshal(response, &replication); err != nil {
		return err
	}
	replication.Rules = slices.DeleteFunc(replication.Rules, func(rule replicationRuleShape) bool { return rule.usesRemote(remote) })

	if len(replication.Rules) == 0 {
		_, err = r.s3(r.ctx, owner, "DELETE", b.Name, "?replication", nil)
		return err
	}
	kept, err := xml.Marshal(&replication)
	if err != nil {
		return err
	}
	_, err = r.s3(context.WithValue(r.ctx, removingRulesKey{}, true), owner, "PUT", b.Name, "?replication", kept)
	return err
}

type removingRulesKey struct{}

// IsRemovingRules reports whether a request to Store.S3 stores replication rules only to remove others.
// The file has not declared the remaining rules, so their destinations must not be granted.
func IsRemovingRules(ctx context.Context) bool { return ctx.Value(removingRulesKey{}) != nil }
