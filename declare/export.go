package declare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/bytesize"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

// exportComment is the header of an exported file.
const exportComment = `Exported by ostraka admin export. Apply this file with ostraka admin apply.
It contains no secrets or passwords. To create an access key that does not exist yet, set the
environment variable that the key refers to, or replace the reference with file:PATH.`

// Export returns a state file that describes the store. Equal states produce identical files, even
// in different deployments.
func (s *Store) Export(ctx context.Context) ([]byte, error) {
	state, err := s.exportState(ctx, false)
	if err != nil {
		return nil, err
	}
	return state.Encode(exportComment)
}

// exportState returns the settings that exist. If complete is true, it includes the account limits
// and the remotes.
func (s *Store) exportState(ctx context.Context, complete bool) (*State, error) {
	if err := s.Refresh(ctx); err != nil {
		return nil, err
	}
	e := exporter{Store: s, ctx: ctx, buckets: map[string][]bucket.Bucket{}, byID: map[string]string{}}
	for _, b := range s.Buckets() {
		if !b.Deleting {
			e.buckets[b.Owner] = append(e.buckets[b.Owner], b)
		}
	}
	var all []*iam.Account
	for a, err := range s.People.Accounts() {
		if err != nil {
			return nil, err
		}
		all = append(all, a)
		e.byID[a.ID], e.byID[a.Canonical] = a.Name, a.Name
	}
	slices.SortFunc(all[1:], func(a, b *iam.Account) int { return strings.Compare(a.Name, b.Name) })
	state := &State{}
	for i, a := range all {
		x, err := e.account(a)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			x.Name = a.Name
		}
		if x.Targets, err = e.targets(a.ID, x.Name); err != nil {
			return nil, err
		}
		if complete && s.Limits != nil {
			x.Limits = new(s.Limits.Of(a))
		}
		if i == 0 {
			state.Operator = *x
			continue
		}
		state.Accounts = append(state.Accounts, *x)
	}
	if complete {
		state.Remotes = e.remotes()
	}
	return state, nil
}

type exporter struct {
	*Store
	ctx     context.Context
	buckets map[string][]bucket.Bucket // by owner
	byID    map[string]string          // Account names by account ID and canonical ID.
	names   accountNames               // Relative to the account being exported.
	id      string                     // ID of the account being exported.
}

// some returns a pointer to v, or nil if v equals the default value usual.
func some[T comparable](v, usual T) *T {
	if v == usual {
		return nil
	}
	return &v
}

// sorted converts an account's entities with f, in order of name. It returns nil if there are none.
func sorted[T, D any](b collection[T], account string, f func(*T) (D, error)) (list []D, err error) {
	all, err := b.All(account)
	for _, v := range all {
		d, err := f(v)
		if err != nil {
			return nil, err
		}
		list = append(list, d)
	}
	return list, err
}

func (e *exporter) account(a *iam.Account) (x *Account, err error) {
	e.id = a.ID
	e.names = accountNames{own: a.Name, name: func(id string) (string, bool) { name, ok := e.byID[id]; return name, ok }}
	x = &Account{Keys: keysOf(a.Keys), Quota: some(bytesize.Size(e.Quotas.OfAccount(a.ID)), 0)}
	x.whole(a)
	x.RateLimit = some(e.RateLimits.OfPrincipal(a.ID, ""), RateLimit{})
	if !a.Closed.IsZero() {
		x.Closed = new(true)
	}
	if x.Policies, err = sorted(&e.People.Policies, a.ID, e.policy); err != nil {
		return nil, err
	}
	if x.Groups, err = sorted(&e.People.Groups, a.ID, e.group); err != nil {
		return nil, err
	}
	if x.Users, err = sorted(&e.People.Users, a.ID, e.user); err != nil {
		return nil, err
	}
	if x.Roles, err = sorted(&e.People.Roles, a.ID, e.role); err != nil {
		return nil, err
	}
	if x.Providers, err = sorted(&e.People.Providers, a.ID, e.provider); err != nil {
		return nil, err
	}
	for _, b := range e.buckets[a.Canonical] {
		d, err := e.bucket(a, &b)
		if err != nil {
			return nil, errs.Wrap("declare.Export", err)
		}
		x.Buckets = append(x.Buckets, d)
	}
	return x, nil
}

func (e *exporter) document(text string) (Document, error) {
	text, err := e.names.withNames(text)
	return Document{Text: text}, err
}

func tagsOf(list []policy.Tag) []policy.Tag {
	return slices.SortedFunc(slices.Values(list), func(a, b policy.Tag) int { return strings.Compare(a.Key, b.Key) })
}

// variable returns the default environment variable for the secret of an access key.
func variable(id string) Reference {
	var name strings.Builder
	for _, c := range []byte(id) {
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' {
			name.WriteByte(c)
		} else {
			fmt.Fprintf(&name, "_%02X", c) // Escaping keeps the names of different keys distinct.
		}
	}
	return Reference("env:SECRET_" + name.String())
}

// keysOf converts access keys, referring to each secret by its default variable.
func keysOf(list []iam.AccessKey) (keys []Key) {
	for _, k := range list {
		keys = append(keys, Key{ID: k.ID, Secret: variable(k.ID), Inactive: some(k.Inactive, false), Service: k.Service})
	}
	slices.SortFunc(keys, func(a, b Key) int { return cmp.Compare(a.ID, b.ID) })
	return keys
}

func (e *exporter) policy(m *iam.Managed) (p Policy, err error) {
	p = Policy{Name: m.Name, Path: some(m.Path, "/"), Description: some(m.Description, ""), Tags: tagsOf(m.Tags)}
	if v := m.Version(m.Default); v != nil {
		p.Document, err = e.document(v.Text)
	}
	return p, err
}

// attached returns the name of a managed policy, or its full reference if the name would resolve to
// another policy.
func (e *exporter) attached(ref string) string {
	if m, err := e.People.Policies.ByID(e.id, ref); err == nil {
		return m.Name
	}
	name, provided := strings.CutPrefix(ref, iam.ProvidedPrefix)
	if _, err := e.People.Policies.Get(e.id, name); provided && err != nil {
		return name
	}
	return ref
}

func (e *exporter) grants(g *iam.Grants, boundary string) (x Grants, err error) {
	for _, ref := range g.Attached {
		x.Attached = append(x.Attached, e.attached(ref))
	}
	slices.Sort(x.Attached)
	if boundary != "" {
		x.Boundary = new(e.attached(boundary))
		if *x.Boundary == none { // In a state file, this name would remove the boundary.
			*x.Boundary = e.names.show(shownARN(e.People, e.id, boundary))
		}
	}
	for _, p := range g.Inline {
		d, err := e.document(p.Text)
		if err != nil {
			return x, err
		}
		x.Inline = append(x.Inline, Inline{p.Name, d})
	}
	return x, nil
}

func (e *exporter) group(g *iam.Group) (x Group, err error) {
	x = Group{Name: g.Name, Path: some(g.Path, "/"), Disabled: some(g.Disabled, false)}
	x.Grants, err = e.grants(&g.Grants, "")
	return x, err
}

func (e *exporter) user(u *iam.User) (x User, err error) {
	x = User{Name: u.Name, Path: some(u.Path, "/"), Tags: tagsOf(u.Tags), Keys: keysOf(u.Keys), Disabled: some(u.Disabled, false)}
	for _, id := range u.Groups {
		if g, err := e.People.Groups.ByID(e.id, id); err == nil {
			x.Groups = append(x.Groups, g.Name)
		}
	}
	slices.Sort(x.Groups)
	x.RateLimit = some(e.RateLimits.OfPrincipal(e.id, u.Name), RateLimit{})
	x.Grants, err = e.grants(&u.Grants, u.Boundary)
	return x, err
}

func (e *exporter) role(o *iam.Role) (x Role, err error) {
	trust, err := e.document(o.TrustText(e.People.NameNow))
	if err != nil {
		return x, err
	}
	x = Role{Name: o.Name, Path: some(o.Path, "/"), Tags: tagsOf(o.Tags), Description: some(o.Description, ""), MaxSession: &o.MaxSession, Trust: &trust}
	x.Grants, err = e.grants(&o.Grants, o.Boundary)
	return x, err
}

func (e *exporter) provider(p *iam.Provider) (Provider, error) {
	return Provider{URL: p.Name, Tags: tagsOf(p.Tags), Clients: slices.Sorted(slices.Values(p.Clients)), Thumbprints: p.Thumbprints}, nil
}

// bucket exports a bucket. It always includes the ownership controls and public access block,
// because their defaults depend on the server's settings.
func (e *exporter) bucket(owner *iam.Account, b *bucket.Bucket) (x Bucket, err error) {
	x = Bucket{
		Name:       b.Name,
		Region:     some(b.Region, ""),
		Tags:       tagsOf(b.Config.Tags()),
		Quota:      some(bytesize.Size(b.Config.Quota().Bytes), 0),
		RateLimit:  some(e.RateLimits.OfBucket(b), RateLimit{}),
		Versioning: some(b.Versioning, bucket.Unversioned),
		Ownership:  new(b.Config.Ownership()),
	}
	x.Block = new(e.blockOf(b))
	if acl := b.Config.ACL(b.Owner); !acl.IsPrivate() {
		x.ACL = grantsOf(acl, func(canonical string) string {
			if canonical == b.Owner {
				return OwnAccount
			}
			return escapeLiteral(cmp.Or(e.byID[canonical], canonical))
		})
	}
	if text := b.Config.PolicyText(e.People.NameNow); text != "" {
		d, err := e.document(text)
		if err != nil {
			return x, err
		}
		x.Policy = &d
	}
	if rules := b.Config.CORS(); len(rules) > 0 {
		x.CORS = rules
	}
	if l := b.Config.Lifecycle(); l != nil {
		x.Lifecycle, x.TransitionMinimumSize = l.Rules, some(cmp.Or(l.MinimumSize, bucket.AllClasses128K), bucket.AllClasses128K)
	}
	x.ABAC, x.Compression = some(b.Config.ABAC(), false), some(b.Config.Compresses(), false)
	x.Iceberg = some(b.Config.IsWarehouse(), false)
	x.UndoWindow = some(int(b.Config.UndoWindow().Days), 0)
	if window := b.Config.UndoWindow(); window.IsEnabled() {
		x.UndoWindowStrict = &window.Strict // If it were omitted, the file would create a strict window.
	}
	x.MFADeleteDisabled = b.Config.Document(bucket.MFADeleteDocument) != nil
	x.AccelerateSuspended = b.Config.Document(bucket.AccelerateDocument) != nil
	x.Settings, err = e.settings(owner, b)
	return x, err
}
