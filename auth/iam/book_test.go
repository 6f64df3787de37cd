package iam_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/internal/errs"
)

const account = iamtest.Operator

func newUser(name string) *iam.User { return &iam.User{Entity: iam.Entity{Name: name}} }

func TestANameBelongsToOneUser(t *testing.T) {
	s := iamtest.New(new(clustertest.Documents), iam.Config{})
	ann, err := s.Users.Create(t.Context(), account, newUser("Ann"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Users.Create(t.Context(), account, newUser("aNN")); !errs.Is(err, errs.Exists) {
		t.Errorf("creating a duplicate name returned %v, want Exists", err)
	}
	keep := func(*iam.User) error { return nil }
	if _, err := s.Users.Rename(t.Context(), account, "ann", "Bea", keep); err != nil {
		t.Fatal(err)
	}
	if is, err := s.Users.Get(account, "bea"); err != nil || is.ID != ann.ID || is.Name != "Bea" {
		t.Errorf("the renamed user is %+v, %v; want ann's ID and the name Bea", is, err)
	}
	other, err := s.Users.Create(t.Context(), account, newUser("Ann"))
	if err != nil || other.ID == ann.ID {
		t.Errorf("reusing the old name returned %+v, %v; want a new user", other, err)
	}
	if _, err := s.Users.Rename(t.Context(), account, "Bea", "ann", keep); !errs.Is(err, errs.Exists) {
		t.Errorf("renaming to an existing name returned %v, want Exists", err)
	}
	if err := s.Users.Delete(t.Context(), account, "bea", keep); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Users.Get(account, "bea"); !errs.Is(err, errs.NotFound) {
		t.Errorf("reading a deleted user returned %v, want NotFound", err)
	}
	if _, err := s.Users.ByID(account, ann.ID); !errs.Is(err, errs.NotFound) {
		t.Errorf("reading a deleted user by ID returned %v, want NotFound", err)
	}
}

// Several processes concurrently create, rename and delete the same names, and some crash. Each
// name must have one user, each acknowledged user must be found by name, and every name must be
// reusable.
func TestNamesStayUniqueAfterCrashes(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	for round := range uint64(40) {
		docs := new(clustertest.Documents)
		var mu sync.Mutex
		dice := rand.New(rand.NewPCG(seed, round))
		docs.Before = func(cluster.Document) error {
			mu.Lock()
			defer mu.Unlock()
			if dice.IntN(12) == 0 {
				return errs.E("test", errs.Unavailable, "the process died")
			}
			return nil
		}
		names := []string{"a", "b", "c"}
		var wg sync.WaitGroup
		for i := range uint64(4) {
			s, dice := iamtest.New(docs, iam.Config{}), rand.New(rand.NewPCG(seed, round<<8|i))
			wg.Go(func() {
				for range 30 {
					name, to := names[dice.IntN(3)], names[dice.IntN(3)]
					keep := func(*iam.User) error { return nil }
					switch dice.IntN(3) {
					case 0:
						_, _ = s.Users.Create(t.Context(), account, newUser(name))
					case 1:
						_, _ = s.Users.Rename(t.Context(), account, name, to, keep)
					default:
						_ = s.Users.Delete(t.Context(), account, name, keep)
					}
				}
			})
		}
		wg.Wait()
		docs.Before = nil
		s := iamtest.New(docs, iam.Config{})
		all, err := s.Users.All(account)
		if err != nil {
			t.Fatal(err)
		}
		seen := map[string]bool{}
		for _, u := range all {
			if seen[u.ID] || seen[strings.ToLower(u.Name)] {
				t.Errorf("round %d: %s is listed twice: %+v", round, u.Name, all)
			}
			seen[u.ID], seen[strings.ToLower(u.Name)] = true, true
			if err := s.Users.Delete(t.Context(), account, u.Name, func(*iam.User) error { return nil }); err != nil {
				t.Errorf("round %d: delete: %v", round, err)
			}
		}
		for _, n := range names {
			if _, err := s.Users.Create(t.Context(), account, newUser(n)); err != nil {
				t.Errorf("round %d: %s cannot be used again: %v", round, n, err)
			}
		}
	}
}

// Other requests take both the old and the new name of a user during a rename. The user must remain
// visible and deletable.
func TestUserThatLosesBothNamesIsStillListed(t *testing.T) {
	docs := new(clustertest.Documents)
	s, other := iamtest.New(docs, iam.Config{}), iamtest.New(docs, iam.Config{})
	ann, err := s.Users.Create(t.Context(), account, newUser("ann"))
	if err != nil {
		t.Fatal(err)
	}
	step := 0
	docs.Before = func(d cluster.Document) error {
		if d.Collection != "iam-user-"+account || d.Key != ann.ID {
			return nil
		}
		docs.Before = nil
		step++
		// The new name is reserved but not yet in ann's document, so another request can take it.
		_, err := other.Users.Create(t.Context(), account, newUser("bea"))
		docs.Before = func(d cluster.Document) error {
			// ann is now named bea, and the name ann is free.
			docs.Before = nil
			step++
			_, err := other.Users.Create(t.Context(), account, newUser("ann"))
			return err
		}
		return err
	}
	if _, err := s.Users.Rename(t.Context(), account, "ann", "bea", func(*iam.User) error { return nil }); err == nil {
		t.Error("renaming to another user's name succeeded")
	}
	if step != 2 {
		t.Fatalf("%d of the 2 concurrent changes ran", step)
	}
	all, err := s.Users.All(account)
	if err != nil || len(all) != 3 {
		t.Fatalf("%d users are listed, want 3: %v", len(all), err)
	}
	if u, err := s.Users.ByID(account, ann.ID); err != nil || u.Name != "ann-"+ann.ID {
		t.Errorf("the renamed user is %+v, %v; want the ID appended to its name", u, err)
	}
}

func TestConflictingChangeIsRetried(t *testing.T) {
	s := iamtest.New(new(clustertest.Documents), iam.Config{})
	if _, err := s.Users.Create(t.Context(), account, newUser("ann")); err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			_, err := s.Users.Change(t.Context(), account, "ann", func(u *iam.User) error {
				u.Groups = append(u.Groups, fmt.Sprint(i))
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if u, err := s.Users.Get(account, "ann"); err != nil || len(u.Groups) != 8 {
		t.Errorf("the user is %v (%v), want all 8 concurrent changes", u, err)
	}
}
