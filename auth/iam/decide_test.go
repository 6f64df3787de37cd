package iam_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/policy"
)

func identity(u *iam.User) auth.Identity {
	return auth.Identity{AccountID: iamtest.Canonical, Account: account, UserName: u.Name, UniqueID: u.ID, UserARN: iam.ARN(account, "user", &u.Entity)}
}

// may reports whether an identity may read an object of the operator account.
func may(s *iam.Store, who auth.Identity) bool {
	return auth.Decide(context.Background(), s, &auth.AccessRequest{Identity: &who, Action: "s3:GetObject", Resource: auth.Resource{ARN: "arn:aws:s3:::b/k", Owner: iamtest.Canonical}}) == nil
}

func denyAll() string { return strings.Replace(allowAll, "Allow", "Deny", 1) }

func inline(t *testing.T, g *iam.Grants, kind policy.Kind, name, text string) {
	t.Helper()
	if err := g.PutInline(kind, name, text); err != nil {
		t.Fatal(err)
	}
}

func TestUserPermissions(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(s *iam.Store, u *iam.User, g *iam.Group, p *iam.Managed) error
		want   bool
	}{
		{"nothing by default", func(*iam.Store, *iam.User, *iam.Group, *iam.Managed) error { return nil }, false},
		{"by an inline policy", func(_ *iam.Store, u *iam.User, _ *iam.Group, _ *iam.Managed) error {
			return u.PutInline(policy.UserInline, "p", allowAll)
		}, true},
		{"by a managed policy", func(_ *iam.Store, u *iam.User, _ *iam.Group, p *iam.Managed) error {
			u.Attached = []string{p.ID}
			return nil
		}, true},
		{"by a policy of the group", func(_ *iam.Store, u *iam.User, g *iam.Group, _ *iam.Managed) error {
			u.Groups = []string{g.ID}
			return nil
		}, true},
		{"by a policy within the boundary", func(_ *iam.Store, u *iam.User, _ *iam.Group, p *iam.Managed) error {
			u.Attached, u.Boundary = []string{p.ID}, iam.ProvidedPrefix+"ReadOnlyAccess"
			return nil
		}, true},
		{"by a policy outside the boundary", func(_ *iam.Store, u *iam.User, _ *iam.Group, p *iam.Managed) error {
			u.Attached, u.Boundary = []string{p.ID}, iam.ProvidedPrefix+"IAMFullAccess"
			return nil
		}, false},
		{"within a deleted boundary", func(_ *iam.Store, u *iam.User, _ *iam.Group, p *iam.Managed) error {
			u.Attached, u.Boundary = []string{p.ID}, "ANPA0"
			return nil
		}, false},
		{"with a policy that does not parse any more", func(_ *iam.Store, u *iam.User, _ *iam.Group, p *iam.Managed) error {
			u.Attached, u.Inline = []string{p.ID}, []iam.Inline{{Name: "old", Text: "{"}}
			return nil
		}, false},
		{"by a deleted group", func(_ *iam.Store, u *iam.User, _ *iam.Group, _ *iam.Managed) error {
			u.Groups = []string{"AGPA0"}
			return nil
		}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := iamtest.New(new(clustertest.Documents), iam.Config{})
			g := &iam.Group{Entity: iam.Entity{Name: "g"}}
			inline(t, &g.Grants, policy.GroupInline, "p", allowAll)
			g, p := must(s.Groups.Create(t.Context(), account, g)), must(s.Policies.Create(t.Context(), account, newPolicy("p")))
			must(s.Users.Create(t.Context(), account, newUser("ann")))
			ann := must(s.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { return c.change(s, u, g, p) }))
			if got := may(s, identity(ann)); got != c.want {
				t.Errorf("allowed is %v, want %v", got, c.want)
			}
			must(s.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { return u.PutInline(policy.UserInline, "old", denyAll()) }))
			if may(s, identity(ann)) {
				t.Error("a Deny policy has no effect")
			}
		})
	}
}

// A user that reuses a name inherits no permissions, and a deleted user has none.
func TestPermissionsFollowUniqueIDs(t *testing.T) {
	s := iamtest.New(new(clustertest.Documents), iam.Config{})
	first := newUser("ann")
	inline(t, &first.Grants, policy.UserInline, "p", allowAll)
	was := identity(must(s.Users.Create(t.Context(), account, first)))
	if !may(s, was) {
		t.Fatal("ann is denied, want allowed")
	}
	if err := s.Users.Delete(t.Context(), account, "ann", func(*iam.User) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if may(s, was) {
		t.Error("a deleted user is still allowed")
	}
	if may(s, identity(must(s.Users.Create(t.Context(), account, newUser("ann"))))) || may(s, was) {
		t.Error("a new user named ann, or the deleted one, has the old permissions")
	}
}

// An identity that is not root and has no unique ID must not be mistaken for the cached root
// principal.
func TestAnIdentityWithoutUniqueIDIsNotTheRootUser(t *testing.T) {
	s := iamtest.New(new(clustertest.Documents), iam.Config{})
	other := must(s.CreateAccount(t.Context(), "other"))
	root := auth.Identity{AccountID: other.Canonical, Account: other.ID, Root: true}
	ask := func(who auth.Identity) bool {
		return auth.Decide(t.Context(), s, &auth.AccessRequest{Identity: &who, Action: "s3:GetObject", Resource: auth.Resource{ARN: "arn:aws:s3:::b/k", Owner: other.Canonical}}) == nil
	}
	if !ask(root) {
		t.Fatal("the root user is denied")
	}
	user := root
	if user.Root = false; ask(user) {
		t.Error("a principal without a unique ID has the root user's permissions")
	}
	role := root
	if role.Root, role.UniqueID = false, must(
		s.Roles.Create(t.Context(), other.ID, &iam.Role{Entity: iam.Entity{Name: "r"}, Grants: iam.Grants{Attached: []string{iam.ProvidedPrefix + "AdministratorAccess"}}}),
	).ID; ask(
		role,
	) {
		t.Error("a role without a session is allowed")
	}
	must(s.CloseAccount(t.Context(), other.ID))
	if ask(root) {
		t.Error("the root user of a closed account is allowed")
	}
}

// A group's Deny must apply at every step of a rename, even if another group takes the new name
// first.
func TestAGroupDeniesWhileItIsRenamed(t *testing.T) {
	docs := new(clustertest.Documents)
	s, other := iamtest.New(docs, iam.Config{}), iamtest.New(docs, iam.Config{})
	g := &iam.Group{Entity: iam.Entity{Name: "limited"}}
	inline(t, &g.Grants, policy.GroupInline, "p", denyAll())
	g = must(s.Groups.Create(t.Context(), account, g))
	ann := newUser("ann")
	ann.Groups = []string{g.ID}
	inline(t, &ann.Grants, policy.UserInline, "p", allowAll)
	who := identity(must(s.Users.Create(t.Context(), account, ann)))
	steps, taken := 0, false
	docs.Before = func(d cluster.Document) error {
		before := docs.Before
		docs.Before = nil
		if steps++; d.Key == g.ID && !taken {
			// The new name is reserved but not yet in the group's document, so it can be taken.
			taken = true
			must(other.Groups.Create(t.Context(), account, &iam.Group{Entity: iam.Entity{Name: "new"}}))
		}
		if may(other, who) {
			t.Errorf("before step %d, ann is allowed, want denied", steps)
		}
		docs.Before = before
		return nil
	}
	if _, err := s.Groups.Rename(t.Context(), account, "limited", "new", func(*iam.Group) error { return nil }); !errs.Is(err, errs.Exists) {
		t.Errorf("renaming to a name that was taken concurrently returned %v, want Exists", err)
	}
	if steps < 3 || !taken {
		t.Fatalf("the group was renamed in %d steps, want at least 3 and a name conflict", steps)
	}
}

// moving is a document store that applies a change right after the first snapshot is taken.
type moving struct {
	*clustertest.Documents
	change func()
}

func (m *moving) Snapshot() iam.Snapshot {
	now := m.Now()
	if f := m.change; f != nil {
		m.change = nil
		f()
	}
	return now
}

// A Deny moves from one document to another while a request is authorized. The request must be
// denied regardless of the timing.
func TestPrincipalIsResolvedFromOneSnapshot(t *testing.T) {
	docs := new(clustertest.Documents)
	s := iamtest.New(docs, iam.Config{})
	g := &iam.Group{Entity: iam.Entity{Name: "g"}}
	inline(t, &g.Grants, policy.GroupInline, "no", denyAll())
	g = must(s.Groups.Create(t.Context(), account, g))
	ann := newUser("ann")
	ann.Groups = []string{g.ID}
	inline(t, &ann.Grants, policy.UserInline, "p", allowAll)
	who := identity(must(s.Users.Create(t.Context(), account, ann)))
	for after := range 6 {
		at := &moving{Documents: docs}
		asked := iam.New(iam.Config{Documents: at, Operator: iam.Account{ID: iamtest.Operator, Canonical: iamtest.Canonical}})
		var wait func(n int) func()
		wait = func(n int) func() {
			return func() {
				if n > 0 {
					at.change = wait(n - 1)
					return
				}
				must(s.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { return u.PutInline(policy.UserInline, "no", denyAll()) }))
				must(s.Groups.Change(t.Context(), account, "g", func(g *iam.Group) error { g.RemoveInline("no"); return nil }))
			}
		}
		at.change = wait(after)
		if may(asked, who) {
			t.Errorf("with a move after %d reads, ann is allowed, want denied", after+1)
		}
		must(s.Groups.Change(t.Context(), account, "g", func(g *iam.Group) error { return g.PutInline(policy.GroupInline, "no", denyAll()) }))
		must(s.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { u.RemoveInline("no"); return nil }))
	}
}

// tenPolicies creates a user with ten policies, and a request that only the last policy allows.
func tenPolicies(ctx context.Context) (*iam.Store, *auth.AccessRequest) {
	s := iamtest.New(new(clustertest.Documents), iam.Config{})
	ann := newUser("ann")
	for i := range 10 {
		p := newPolicy(fmt.Sprintf("p%d", i))
		p.Versions[0].Text = fmt.Sprintf(`{"Version":"2012-10-17","Statement":[
			{"Effect":"Allow","Action":["s3:GetObject","s3:PutObject","s3:DeleteObject"],"Resource":"arn:aws:s3:::bucket-%d/*"},
			{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::bucket-%[1]d","Condition":{"StringLike":{"s3:prefix":"${aws:username}/*"}}},
			{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::bucket-%[1]d/secret/*","Condition":{"Bool":{"aws:SecureTransport":"false"}}}]}`, i)
		ann.Attached = append(ann.Attached, must(s.Policies.Create(ctx, account, p)).ID)
	}
	who := identity(must(s.Users.Create(ctx, account, ann)))
	return s, &auth.AccessRequest{Identity: &who, Action: "s3:GetObject", Resource: auth.Resource{ARN: "arn:aws:s3:::bucket-9/some/key", Owner: iamtest.Canonical}}
}

func TestADecisionAllocatesNothing(t *testing.T) {
	s, r := tenPolicies(t.Context())
	if n := testing.AllocsPerRun(100, func() {
		if err := s.Decide(t.Context(), r); err != nil {
			t.Error(err)
		}
	}); n > 0 {
		t.Errorf("a decision allocates %v times, want 0", n)
	}
}

func BenchmarkDecide(b *testing.B) {
	s, r := tenPolicies(b.Context())
	b.ReportAllocs()
	for b.Loop() {
		if err := s.Decide(b.Context(), r); err != nil {
			b.Fatal(err)
		}
	}
}
