package iam_test

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
)

// process simulates a separate process, which waits for its turn before each document operation.
type process struct {
	*clustertest.Documents
	waits chan struct{} // signals that the process is ready for its next step
	turn  chan bool     // true to proceed, false to crash
	dead  bool
}

func (p *process) Snapshot() iam.Snapshot { return p.Now() }

func (p *process) next() error {
	if !p.dead {
		p.waits <- struct{}{}
		p.dead = !<-p.turn
	}
	if p.dead {
		return errs.E("test", errs.Unavailable, "the process died")
	}
	return nil
}

func (p *process) Refresh(context.Context) error { return p.next() }

func (p *process) PutDocument(ctx context.Context, d cluster.Document) (cluster.Document, error) {
	if err := p.next(); err != nil {
		return d, err
	}
	return p.Documents.PutDocument(ctx, d)
}

func (p *process) DeleteDocument(ctx context.Context, collection, key string, revision uint64) error {
	if err := p.next(); err != nil {
		return err
	}
	return p.Documents.DeleteDocument(ctx, collection, key, revision)
}

// orders runs two operations in every interleaving that switches between them at most turns times.
// The shorter interleavings are also run with a crash at each step. check is called after every
// step, and once more at the end with the errors of both operations.
func orders(t *testing.T, turns int, prepare func(*iam.Store), ops [2]func(*iam.Store) error, check func(*iam.Store, bool, [2]error)) {
	t.Helper()
	runs := 0
	// A schedule lists the number of steps before each switch.
	run := func(first int, schedule []int, dies, at int) int {
		runs++
		docs := new(clustertest.Documents)
		store := iamtest.New(docs, iam.Config{})
		prepare(store)
		var procs [2]*process
		var checkRevoked [2]chan error
		for i, op := range ops {
			p := &process{Documents: docs, waits: make(chan struct{}), turn: make(chan bool)}
			procs[i], checkRevoked[i] = p, make(chan error, 1)
			s := iam.New(iam.Config{Documents: p, Operator: iam.Account{ID: iamtest.Operator, Canonical: iamtest.Canonical}})
			go func() {
				checkRevoked[i] <- op(s)
				close(p.waits)
			}()
		}
		longest, steps, now := 0, [2]int{}, first
		step := func(who int) bool { // returns false when the process has finished
			if _, on := <-procs[who].waits; !on {
				return false
			}
			steps[who]++
			procs[who].turn <- who != dies || steps[who] != at
			return true
		}
		for _, n := range append(slices.Clone(schedule), -1, -1) {
			did := 0
			for ; did != n && step(now); did++ {
				check(store, false, [2]error{})
			}
			longest = max(longest, did)
			now = 1 - now
		}
		check(store, true, [2]error{<-checkRevoked[0], <-checkRevoked[1]})
		if t.Failed() {
			t.Fatalf("first %d, schedule %v, %d crashes at step %d", first, schedule, dies, at)
		}
		return longest
	}
	var all func(first int, schedule []int)
	all = func(first int, schedule []int) {
		longest := run(first, schedule, -1, 0)
		for who := range 2 {
			for at := 1; at <= longest && len(schedule) < turns; at++ {
				run(first, schedule, who, at)
			}
		}
		if len(schedule) < turns {
			for n := 1; n <= longest; n++ {
				all(first, append(slices.Clone(schedule), n))
			}
		}
	}
	all(0, nil)
	all(1, nil)
	t.Logf("tested %d interleavings", runs)
}

const allowAll = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`

func newPolicy(name string) *iam.Managed {
	return &iam.Managed{Entity: iam.Entity{Name: name}, Versions: []iam.Version{{Number: 1, Text: allowAll}}, Default: 1, Last: 1}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// ref returns the ID by which documents reference the named policy.
func ref(s *iam.Store, name string) (string, error) {
	m, err := s.Policies.Get(account, name)
	if err != nil {
		return "", err
	}
	return m.ID, nil
}

func deletePolicy(name string) func(*iam.Store) error {
	return func(s *iam.Store) error {
		return s.DeletePolicy(context.Background(), account, name, func(*iam.Managed) error { return nil })
	}
}

// dangling reports whether ann references a deleted policy or boundary.
func dangling(s *iam.Store) (attached, boundary bool) {
	u, err := s.Users.Get(account, "ann")
	if err != nil {
		return false, false
	}
	for _, ref := range u.Attached {
		if _, err := s.Policies.ByID(account, ref); err != nil {
			attached = true
		}
	}
	if u.Boundary != "" {
		_, err = s.Policies.ByID(account, u.Boundary)
	}
	return attached, err != nil
}

func TestAttachRacingDeleteLeavesNoDanglingPolicy(t *testing.T) {
	attach := func(s *iam.Store) error {
		return s.Users.Attach(context.Background(), account, "ann", func(*iam.User) (string, error) { return ref(s, "p") })
	}
	for name, attach := range map[string]func(*iam.Store) error{
		"attached": attach,
		"attached, and deleted by another one, too": func(s *iam.Store) error {
			err := attach(s)
			_ = deletePolicy("p")(s)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			orders(t, 2, func(s *iam.Store) {
				must(s.Policies.Create(t.Context(), account, newPolicy("p")))
				must(s.Users.Create(t.Context(), account, newUser("ann")))
			}, [2]func(*iam.Store) error{attach, deletePolicy("p")}, func(s *iam.Store, end bool, failed [2]error) {
				attached, _ := dangling(s)
				if end && attached && !errs.Is(failed[0], errs.Unavailable) {
					// If the process crashed, the attachment was never acknowledged.
					t.Errorf("ann references a deleted policy: %v", failed)
				}
				if end && failed[0] == nil && failed[1] == nil {
					t.Error("both attaching and deleting the policy succeeded")
				}
			})
		})
	}
}

func TestBoundaryNeverDangles(t *testing.T) {
	for _, gone := range []string{"old", "new"} {
		t.Run("the "+gone+" one is deleted", func(t *testing.T) {
			orders(t, 2, func(s *iam.Store) {
				old := must(s.Policies.Create(t.Context(), account, newPolicy("old")))
				must(s.Policies.Create(t.Context(), account, newPolicy("new")))
				ann := newUser("ann")
				ann.Boundary = old.ID
				must(s.Users.Create(t.Context(), account, ann))
			}, [2]func(*iam.Store) error{
				func(s *iam.Store) error {
					return s.Users.Bound(context.Background(), account, "ann", func(*iam.User) (string, error) { return ref(s, "new") })
				},
				deletePolicy(gone),
			}, func(s *iam.Store, end bool, failed [2]error) {
				if _, boundary := dangling(s); boundary {
					t.Errorf("ann references a deleted boundary: %v", failed)
				}
				u := must(s.Users.Get(account, "ann"))
				if u.Boundary == "" {
					t.Error("ann has no boundary")
				}
				if name := must(s.Policies.ByID(account, u.Boundary)).Name; end && failed[0] == nil && name != "new" {
					t.Errorf("the boundary is %s, want new: %v", name, failed)
				}
			})
		})
	}
}

func TestCreateUserRacesWithDeletingItsBoundary(t *testing.T) {
	orders(t, 2, func(s *iam.Store) {
		must(s.Policies.Create(t.Context(), account, newPolicy("p")))
	}, [2]func(*iam.Store) error{
		func(s *iam.Store) error {
			ann, err := newUser("ann"), error(nil)
			if ann.Boundary, err = ref(s, "p"); err == nil {
				_, err = s.Users.Create(context.Background(), account, ann)
			}
			return err
		},
		deletePolicy("p"),
	}, func(s *iam.Store, end bool, failed [2]error) {
		if _, boundary := dangling(s); end && boundary && !errs.Is(failed[0], errs.Unavailable) {
			t.Errorf("ann references a deleted boundary: %v", failed)
		}
		if u, err := s.Users.Get(account, "ann"); err == nil && u.Boundary == "" {
			t.Error("ann has no boundary")
		}
		if end && failed[0] == nil && failed[1] == nil {
			t.Error("both creating the user with the boundary and deleting the boundary succeeded")
		}
	})
}

// An interrupted deletion does not block later deletions or attachments.
func TestInterruptedPolicyDeletionIsHarmless(t *testing.T) {
	docs := new(clustertest.Documents)
	s := iamtest.New(docs, iam.Config{})
	p := must(s.Policies.Create(t.Context(), account, newPolicy("p")))
	must(s.Users.Create(t.Context(), account, newUser("ann")))
	changes := 0
	docs.Before = func(cluster.Document) error {
		if changes++; changes > 1 {
			return errs.E("test", errs.Unavailable, "the process died")
		}
		return nil
	}
	if err := deletePolicy("p")(s); !errs.Is(err, errs.Unavailable) {
		t.Fatal(err)
	}
	docs.Before = nil
	if err := s.Users.Attach(t.Context(), account, "ann", func(*iam.User) (string, error) { return p.ID, nil }); err != nil {
		t.Fatal(err)
	}
	if err := deletePolicy("p")(s); !errs.Is(err, errs.Precondition) {
		t.Errorf("deleting an attached policy returned %v, want Precondition", err)
	}
	if attached, _, err := s.Usage(account); err != nil || fmt.Sprint(attached) != "map["+p.ID+":1]" {
		t.Errorf("the usage is %v, %v; want one attachment", attached, err)
	}
	must(s.Users.Change(t.Context(), account, "ann", func(u *iam.User) error { u.Detach(p.ID); return nil }))
	if err := deletePolicy("p")(s); err != nil {
		t.Error(err)
	}
}
