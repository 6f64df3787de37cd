package remote

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
)

// grants holds the buckets of a remote to which an account may replicate, under the key
// ACCOUNT/REMOTE. It contains no secrets, so that gateways can check it.
var grants = &docstore.Collection[grant]{
	Name: "remote-grants", Noun: "grant of a remote", Restore: docstore.Portable, AccountInKey: true,
	Conflict: func(live, saved *grant) string {
		if live.Store != saved.Store {
			return "the remote now has a different URL than in the backup"
		}
		return ""
	},
}

type grant struct {
	// Store is a hash of the remote's URL. A restored grant has no effect on another store that has the
	// same name.
	Store   string   `json:"store"`
	Buckets []string `json:"buckets,omitempty"` // for all buckets of the account: names, and prefixes that are followed by *
	Pairs   []pair   `json:"pairs,omitempty"`
}

const maxGrantedBuckets = 1000

var validPattern = regexp.MustCompile(`^([a-z0-9.-]{3,63}|[a-z0-9.-]{0,62}\*)$`)

func matches(pattern, name string) bool {
	prefix, wildcard := strings.CutSuffix(pattern, "*")
	return pattern == name || wildcard && strings.HasPrefix(name, prefix)
}

// allows reports whether every bucket of the account may replicate to a bucket of the remote.
func (g *grant) allows(name string) bool {
	return slices.ContainsFunc(g.Buckets, func(pattern string) bool { return matches(pattern, name) })
}

func storeOf(url string) string {
	sum := sha256.Sum256([]byte(url))
	return hex.EncodeToString(sum[:16])
}

// Grants manages the permissions of accounts to replicate to remotes. No account has one by default,
// not even the operator's, because a remote's credentials may allow more than its users should do.
type Grants struct {
	Env   feature.Env
	Cache *GrantCache // If nil, every call decodes the stored grants.
}

// AccountOf returns the ID of the account that owns a bucket, or "" if that account is closed.
func (g Grants) AccountOf(b *bucket.Bucket) string {
	if b.Owner == "" || b.Owner == g.Env.Operator.Canonical {
		return g.Env.Operator.ID
	}
	return g.Env.IAM.AccountID(b.Owner)
}

// store returns the value of grant.Store for a remote, or "" if the remote does not exist.
func (g Grants) store(remote string) string {
	if stored, _, _ := collection.Get(g.Env.Control.State(), remote); stored != nil {
		return storeOf(stored.URL)
	}
	return ""
}

// Address returns the normalized URL of a remote, or "" if this process does not have the remote.
func (g Grants) Address(remote string) string {
	stored, _, _ := collection.Get(g.Env.Control.State(), remote)
	if stored == nil {
		return ""
	}
	u, err := (&Config{URL: stored.URL}).parseEndpoint()
	if err != nil {
		return ""
	}
	return strings.ToLower(u.String())
}

// isValid reports whether a grant is for the store that its remote refers to. A gateway does not know
// the URLs, but it sends nothing either.
func (g Grants) isValid(granted *grant, remote string) bool {
	return granted != nil && (g.Env.IsGateway() || granted.Store == g.store(remote))
}

// find reports whether the account of source has been granted a bucket of a remote. It also returns
// the pair of source for that bucket, or nil.
func (g Grants) find(source *bucket.Bucket, remote, name string) (account bool, automatic *pair) {
	key := g.AccountOf(source) + "/" + remote
	document, _ := g.Env.Control.State().Document(grants.Name, key)
	granted := g.Cache.decode(key, document.Value)
	if !g.isValid(granted.grant, remote) {
		return false, nil
	}
	pairs := granted.bySource[source.Name]
	if at := indexOfPair(pairs, source, name); at >= 0 {
		automatic = &pairs[at]
	}
	return granted.allows(name), automatic
}

// IsAutomatic reports whether source has only an automatic grant for a bucket of a remote.
func (g Grants) IsAutomatic(source *bucket.Bucket, remote, name string) bool {
	account, automatic := g.find(source, remote, name)
	return automatic != nil && !account
}

// Check returns an error of kind Denied unless source may replicate the keys with each of the given
// prefixes to a bucket of a remote. The error does not reveal whether the remote exists.
func (g Grants) Check(source *bucket.Bucket, remote, name string, prefixes ...string) error {
	account, automatic := g.find(source, remote, name)
	if account {
		return nil
	}
	destination := remote + "/" + name
	if automatic != nil {
		// The caller's copy of the rules can be older than the pair, so both versions must agree.
		rules := source.Config.Replication()
		covered := g.prefixesOf(automatic, remote)
		isOutside := func(prefix string) bool {
			return !rules.HasPrefixOf(destination, prefix) || !hasAnyPrefix(prefix, covered)
		}
		if len(covered) > 0 && !slices.ContainsFunc(prefixes, isOutside) {
			return nil
		}
		if slices.Contains(rules.Destinations(), destination) {
			destination += " outside the granted prefixes"
		}
	}
	return errs.E(op, errs.Denied, "the bucket is not allowed to replicate to "+destination+": ask the operator to run `ostraka admin remote grant`")
}

// prefixesOf returns the sorted prefixes that a pair covers now, or nil if it has ended.
func (g Grants) prefixesOf(p *pair, remote string) []string {
	b, exists := g.Env.Control.State().Bucket(p.Source)
	if !exists || !p.belongsTo(&b) {
		return nil
	}
	return p.limit(rulePrefixes(b.Config.Replication(), remote, p.Destination))
}

// Of returns the destinations that source may use, as REMOTE/PATTERN.
func (g Grants) Of(source *bucket.Bucket) []string {
	list, account := []string{}, g.AccountOf(source)
	for document := range g.Env.Control.State().DocumentsFrom(grants.Name, account+"/") {
		remote, ok := strings.CutPrefix(document.Key, account+"/")
		if !ok {
			break
		}
		granted := g.Cache.decode(document.Key, document.Value)
		if !g.isValid(granted.grant, remote) {
			continue
		}
		for _, pattern := range granted.Buckets {
			list = append(list, remote+"/"+pattern)
		}
		for _, p := range granted.bySource[source.Name] {
			if p.belongsTo(source) && g.prefixesOf(&p, remote) != nil {
				list = append(list, remote+"/"+p.Destination)
			}
		}
	}
	return list
}

// RequireOpenAccount returns an error of kind Precondition if the account that owns a bucket is closed.
func (g Grants) RequireOpenAccount(b *bucket.Bucket) error {
	if g.AccountOf(b) == "" {
		return errs.E(op, errs.Precondition, "the account that owns the bucket is closed")
	}
	return nil
}

// RequireRemote returns an error of kind NotFound if a remote does not exist.
func (g Grants) RequireRemote(name string) error {
	if _, exists := g.Env.Control.State().Document(collection.Name, name); !exists {
		return errNoRemote(name)
	}
	return nil
}

// change lets f modify a copy of an account's grant. A grant for another store counts as empty.
func (g Grants) change(ctx context.Context, account, remote string, f func(*grant) error) error {
	if err := g.RequireRemote(remote); err != nil {
		return err
	}
	return grants.Update(ctx, docstore.On(g.Env.Control), account+"/"+remote, func(current *grant) (*grant, error) {
		next := &grant{Store: g.store(remote)}
		if g.isValid(current, remote) {
			next.Buckets, next.Pairs = slices.Clone(current.Buckets), slices.Clone(current.Pairs)
		}
		if err := f(next); err != nil {
			return nil, err
		}
		slices.Sort(next.Buckets)
		next.Buckets = slices.Compact(next.Buckets)
		// Otherwise a rule that is added under the account's grant could revive a prefix that has ended.
		next.Pairs = withoutEndedPrefixes(next.Pairs, g.Env.Control.State(), remote)
		return next, next.checkSize()
	})
}

// checkSize returns an error of kind Invalid if the grant lists too many buckets.
func (g *grant) checkSize() error {
	if max(len(g.Buckets), len(g.Pairs)) > maxGrantedBuckets {
		return errs.E(op, errs.Invalid, "a grant can list at most 1,000 buckets: to cover more, use a pattern such as team-*")
	}
	return nil
}

func checkPatterns(list []string) error {
	if slices.ContainsFunc(list, func(pattern string) bool { return !validPattern.MatchString(pattern) }) {
		return errs.E(op, errs.Invalid, "specify each bucket by its name, or by a pattern that ends in *, such as team-*")
	}
	return nil
}

// resolve validates a request, and returns the ID of its account.
func (g Grants) resolve(ctx context.Context, q *adminapi.RemoteGrantRequest) (account string, err error) {
	if err := checkPatterns(q.Buckets); err != nil {
		return "", err
	}
	if err := g.Env.Control.Refresh(ctx); err != nil || q.Account == "" {
		return g.Env.Operator.ID, err
	}
	return g.Env.ResolveAccount(q.Account)
}

func (g Grants) grant(ctx context.Context, q *adminapi.RemoteGrantRequest) error {
	account, err := g.resolve(ctx, q)
	if err == nil && account != g.Env.Operator.ID {
		_, err = g.Env.IAM.Account(account)
	}
	if err != nil {
		return err
	}
	return g.change(ctx, account, q.Remote, func(next *grant) error {
		if next.Buckets = append(next.Buckets, q.Buckets...); len(q.Buckets) == 0 {
			next.Buckets = append(next.Buckets, "*")
		}
		return nil
	})
}

func (g Grants) revoke(ctx context.Context, q *adminapi.RemoteGrantRequest) error {
	account, err := g.resolve(ctx, q)
	if err != nil {
		return err
	}
	if len(q.Buckets) == 0 {
		existed, err := grants.Delete(ctx, docstore.On(g.Env.Control), account+"/"+q.Remote)
		if err == nil && !existed {
			return errs.E(op, errs.NotFound, "the account has no grant for the remote "+q.Remote)
		}
		return err
	}
	return g.change(ctx, account, q.Remote, func(next *grant) error {
		for _, pattern := range slices.Compact(slices.Sorted(slices.Values(q.Buckets))) {
			before := len(next.Buckets) + len(next.Pairs)
			next.Buckets = slices.DeleteFunc(next.Buckets, func(p string) bool { return p == pattern })
			next.Pairs = slices.DeleteFunc(next.Pairs, func(p pair) bool { return matches(pattern, p.Destination) })
			if len(next.Buckets)+len(next.Pairs) == before {
				return errs.E(op, errs.NotFound, "the account's grant does not list "+pattern+": see `ostraka admin remote list`")
			}
		}
		for _, pattern := range q.Buckets {
			if next.allows(strings.TrimSuffix(pattern, "*")) {
				return errs.E(op, errs.Precondition, "the account is also granted a broader bucket pattern that matches "+pattern+": revoke that pattern too")
			}
		}
		return nil
	})
}

// list returns the grants of a remote.
func (g Grants) list(remote string) (list []adminapi.RemoteGrant) {
	for key, granted := range grants.All(g.Env.Control.State()) {
		account, name, _ := strings.Cut(key, "/")
		if name != remote || !g.isValid(granted, remote) {
			continue
		}
		a, _ := g.Env.IAM.Account(account) // A removed account has no name.
		x := adminapi.RemoteGrant{Account: account, Buckets: granted.Buckets}
		if a != nil {
			x.AccountName = a.Name
		}
		if len(x.Buckets) > 0 {
			list = append(list, x)
		}
		for _, p := range granted.Pairs {
			x.Source, x.Buckets, x.Prefixes = p.Source, []string{p.Destination}, g.prefixesOf(&p, remote)
			if x.Prefixes == nil {
				continue
			}
			if x.Prefixes[0] == "" {
				x.Prefixes = nil
			}
			list = append(list, x)
		}
	}
	return list
}

// move makes the grants for a remote's old URL apply to its new one.
func (g Grants) move(ctx context.Context, remote, from, to string) (err error) {
	for key, granted := range grants.All(g.Env.Control.State()) {
		if strings.HasSuffix(key, "/"+remote) && granted.Store == storeOf(from) && from != to {
			err = cmp.Or(err, grants.Update(ctx, docstore.On(g.Env.Control), key, func(current *grant) (*grant, error) {
				if current == nil {
					return nil, nil
				}
				return &grant{storeOf(to), current.Buckets, current.Pairs}, nil
			}))
		}
	}
	return err
}

// removeAll deletes the grants of a remote, so that a new remote with its name does not inherit them.
func (g Grants) removeAll(ctx context.Context, remote string) error {
	for key := range grants.All(g.Env.Control.State()) {
		if strings.HasSuffix(key, "/"+remote) {
			if _, err := grants.Delete(ctx, docstore.On(g.Env.Control), key); err != nil {
				return err
			}
		}
	}
	return nil
}
