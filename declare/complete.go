package declare

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/policy"
)

// A complete export also declares the settings and sections that are absent, so that applying it
// with pruning undoes the changes that were made since. It records its time, because a state file
// cannot describe secrets: only their age shows that they were replaced.

// completeField is the name of State.CompleteAsOf in a file.
const completeField = "complete-as-of"

// completeComment is the header of a complete export.
const completeComment = `Exported by ostraka admin export --complete. To undo later changes, apply this file with
ostraka admin apply --prune. It contains no secrets or passwords. To create an access key that no
longer exists, set the environment variable that the key refers to.`

// ExportComplete is like Export, but the file also declares absent settings, the account limits and
// the remotes.
func (s *Store) ExportComplete(ctx context.Context) ([]byte, error) {
	asOf := time.Now().UTC().Truncate(time.Millisecond)
	state, err := s.exportState(ctx, true)
	if err != nil {
		return nil, err
	}
	state.CompleteAsOf = asOf
	declareEmpty(&state.Accounts)
	for _, a := range state.all() {
		a.declareAbsent()
	}
	for i := range state.Accounts { // The operator account has neither field.
		declareZero(&state.Accounts[i].Closed)
		declareKeys(&state.Accounts[i].Keys)
	}
	return state.Encode(completeComment)
}

// declareZero declares an undeclared field with the zero value of its type.
func declareZero[T any](field **T) {
	if *field == nil {
		*field = new(T)
	}
}

// declareEmpty declares an undeclared list as empty.
func declareEmpty[S ~[]T, T any](list *S) {
	if *list == nil {
		*list = S{}
	}
}

// declareKeys declares a list of access keys, and the status of each.
func declareKeys(keys *[]Key) {
	declareEmpty(keys)
	for i := range *keys {
		declareZero(&(*keys)[i].Inactive)
	}
}

func (a *Account) declareAbsent() {
	declareZero(&a.Alias)
	declareZero(&a.Quota)
	declareZero(&a.RateLimit)
	a.Block = cmp.Or(a.Block, &Block{None: true})
	a.Passwords = cmp.Or(a.Passwords, &Passwords{None: true})
	declareEmpty(&a.Policies)
	declareEmpty(&a.Groups)
	declareEmpty(&a.Users)
	declareEmpty(&a.Roles)
	declareEmpty(&a.Providers)
	declareEmpty(&a.Targets)
	declareEmpty(&a.Buckets)

	for i := range a.Policies {
		declareEmpty(&a.Policies[i].Tags)
	}
	for i := range a.Groups {
		g := &a.Groups[i]
		g.Path = cmp.Or(g.Path, new("/"))
		declareZero(&g.Disabled)
		declareEmpty(&g.Attached)
		declareEmpty(&g.Inline)
	}
	for i := range a.Users {
		u := &a.Users[i]
		u.Path = cmp.Or(u.Path, new("/"))
		declareZero(&u.Disabled)
		declareZero(&u.RateLimit)
		declareEmpty(&u.Groups)
		declareKeys(&u.Keys)
		declareNoGrants(&u.Grants, &u.Tags)
	}
	for i := range a.Roles {
		o := &a.Roles[i]
		declareZero(&o.Description)
		declareNoGrants(&o.Grants, &o.Tags)
	}
	for i := range a.Providers {
		p := &a.Providers[i]
		declareEmpty(&p.Tags)
		declareEmpty(&p.Clients)
		declareEmpty(&p.Thumbprints)
	}
	for i := range a.Buckets {
		a.Buckets[i].declareAbsent()
	}
}

// declareNoGrants declares the absent policies, boundary and tags of a user or role.
func declareNoGrants(g *Grants, tags *[]policy.Tag) {
	declareEmpty(&g.Attached)
	declareEmpty(&g.Inline)
	declareZero(&g.Boundary)
	declareEmpty(tags)
}

func (b *Bucket) declareAbsent() {
	declareEmpty(&b.Tags)
	b.Quota = cmp.Or(b.Quota, new(bytesize.Size))
	declareZero(&b.RateLimit)
	declareZero(&b.Policy)
	declareEmpty(&b.CORS)
	declareEmpty(&b.Lifecycle)
	declareZero(&b.ABAC)
	declareZero(&b.Compression)
	declareZero(&b.Iceberg)
	declareZero(&b.UndoWindow)
	declareZero(&b.UndoWindowStrict)
	if b.ACL == nil {
		b.ACL = []Grant{{Account: OwnAccount, Permission: bucket.FullControl}}
	}
	if len(b.Lifecycle) > 0 {
		b.TransitionMinimumSize = cmp.Or(b.TransitionMinimumSize, new(bucket.AllClasses128K))
	}
	for _, s := range settings {
		if _, declared := b.Settings[s.field]; !declared {
			b.Settings[s.field] = ""
		}
	}
}

func (r *reader) completeAsOf(n *yaml.Node) time.Time {
	at, err := time.Parse(time.RFC3339, r.text(n, completeField))
	if err != nil || at.IsZero() {
		r.reject(n, "%s must be a time such as 2030-01-31T00:00:00Z", completeField)
	}
	return at.UTC()
}

func (r *run) isComplete() bool { return !r.state.CompleteAsOf.IsZero() }

// isSecretReplaced reports whether an existing access key has a secret that was set after a complete
// file was exported, and that the file does not supply.
func (r *run) isSecretReplaced(k Key) bool {
	if !r.isComplete() || !r.People.SecretChosenAt(k.ID).After(r.state.CompleteAsOf) {
		return false
	}
	_, err := r.Secrets(k.Secret)
	return err != nil
}

// prunePassword prunes a password that was set after a complete file was exported.
func (r *run) prunePassword(p place, u *iam.User) {
	if !r.isComplete() || u.Login == nil || !u.Login.Changed.After(r.state.CompleteAsOf) {
		return
	}
	r.surplus(r.thing(p, "user", u.Name)+", password set after the export", "", func(thing string) bool {
		return r.iam(p, 0, thing, "remove", "DeleteLoginProfile", "UserName", u.Name)
	})
}

// pruneAccounts closes the accounts that a complete file does not mention. It does not remove them,
// because they can own data.
func (r *run) pruneAccounts() {
	if !r.isComplete() || r.state.Accounts == nil {
		return
	}
	var open []*iam.Account
	for a, err := range r.People.Accounts() {
		if err != nil {
			r.note(0, "accounts", "list undeclared items", err)
			return
		}
		declared := slices.ContainsFunc(r.state.Accounts, func(x Account) bool { return x.Name == a.Name })
		if !declared && a.Closed.IsZero() && a.ID != r.People.Operator().ID {
			open = append(open, a)
		}
	}
	for _, a := range open {
		r.surplus("access to account "+a.Name, "", func(thing string) bool {
			return r.do(0, thing, "close the account", func() error {
				_, err := r.People.CloseAccount(r.ctx, a.ID)
				return err
			})
		})
	}
}

// pruneBucketAccess makes a bucket private that a complete file does not mention, but that cannot be
// removed. Blocking public access is not enough, because a policy for anonymous clients at one address
// does not count as public. The policy's Deny statements stay, because they may restrict the account's
// own users.
func (r *run) pruneBucketAccess(p place, b *bucket.Bucket) {
	block, _ := b.Config.PublicAccessBlock()
	hasPrivateACL := slices.Equal(b.Config.ACL(b.Owner).Grants, bucket.PrivateACL(b.Owner).Grants)
	denials, hasAllow := withoutAllow(b.Config.PolicyText(r.People.NameNow))
	isPrivate := block == bucket.AllBlocked && hasPrivateACL && !hasAllow
	if !r.isComplete() || isPrivate {
		return
	}

	c := configure{run: r, place: p, thing: r.thing(p, "bucket", b.Name), name: b.Name}
	access := c.thing + ", its grants and public access"
	if r.remove[c.thing] { // The bucket was still empty when the operator confirmed its removal.
		r.remove[access] = true
	}
	r.surplus(access, "", func(string) bool {
		private := &Bucket{
			Block: &Block{PublicAccessBlock: bucket.AllBlocked},
			ACL:   []Grant{{Account: OwnAccount, Permission: bucket.FullControl}},
		}
		failures := r.report.Failed
		r.access(c, private, b)
		if hasAllow && denials == "" {
			c.put("remove the policy", "policy", nil)
		} else if hasAllow {
			c.put("remove the policy's Allow statements", "policy", denials)
		}
		if r.report.Failed > failures || r.gone != nil {
			return false
		}
		r.report.Notes = append(r.report.Notes, c.thing+" is not in the file, so it is made private; its objects are kept")
		return true
	})
}

// withoutAllow returns a policy with only its Deny statements, or "" if it has none.
func withoutAllow(text string) (denials string, hasAllow bool) {
	all, _ := statementsOf(text) // A stored policy that cannot be parsed allows nothing.
	kept := slices.DeleteFunc(slices.Clone(all), func(s *yaml.Node) bool { return !isDeny(s) })
	if len(kept) > 0 {
		denials = withStatements(text, kept)
	}
	return denials, len(kept) < len(all)
}

// removeObjectLock handles a bucket that has Object Lock although the file declares none.
func (r *run) removeObjectLock(c configure) {
	if !r.isComplete() {
		r.reject(c.line, c.thing, "Object Lock cannot be disabled; to remove the default retention, declare {ObjectLockEnabled: Enabled}")
		return
	}
	c.putIfDifferent("remove the default retention", objectLock.subresource, &lockShape{ObjectLockEnabled: "Enabled"})
	r.report.Notes = append(r.report.Notes, c.thing+" keeps Object Lock, which cannot be disabled")
}
