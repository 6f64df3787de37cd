package replication

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// declaredStore is a control plane with the remote dr and the bucket data, and without grants.
type declaredStore struct {
	t       *testing.T
	control *cluster.Control
	checker DeclaredChecker
}

func newDeclaredStore(t *testing.T, version uint64) *declaredStore {
	state := *upkeeptest.New(t, bucket.Unversioned).OpenControl().State()
	state.Version = version
	control := cluster.NewDraft(&state, slog.New(slog.DiscardHandler))
	objects := object.Draft(new(object.Store), engine.Control{Control: control})
	env := feature.Env{Settings: &config.Server{}, Control: control, Engine: &engine.Engine{Objects: objects}, Operator: iam.Account{ID: "a"}}
	s := &declaredStore{t: t, control: control, checker: Declared(env)}

	remote := cluster.Document{Collection: cluster.SecretCollection + "remote", Key: "dr", Value: []byte(`{"url":"http://127.0.0.1:1"}`)}
	_, err := control.PutDocument(t.Context(), remote)
	s.must(err)
	_, err = control.CreateBucket(t.Context(), bucket.Bucket{Name: "data"})
	s.must(err)
	return s
}

// inBothVersions runs a test before and after the finalization that enables transactions.
func inBothVersions(t *testing.T, test func(*testing.T, *declaredStore)) {
	first := upgrade.Transactions.Version()
	for name, version := range map[string]uint64{"unfinalized": first - 1, "finalized": first} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newDeclaredStore(t, version)) })
		})
	}
}

func (s *declaredStore) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *declaredStore) source() bucket.Bucket {
	b, _ := s.control.State().Bucket("data")
	return b
}

// storeRule makes rule the only rule of the bucket.
func (s *declaredStore) storeRule(rule *bucket.ReplicationRule) {
	s.t.Helper()
	b := s.source()
	document := b.Config.WithReplication(&bucket.Replication{Rules: []bucket.ReplicationRule{*rule}})
	s.must(s.control.SetBucketConfig(s.t.Context(), b.ID, bucket.ReplicationDocument, document))
}

// wantDenied fails the test if a sender with the given copy of the bucket may send key.
func (s *declaredStore) wantDenied(when string, source bucket.Bucket, key string) {
	s.t.Helper()
	if err := s.checker.grants.Check(&source, "dr", "shared", key); !errs.Is(err, errs.Denied) {
		s.t.Errorf("%s, the check of %s returned %v, want a denial", when, key, err)
	}
}

func sharedRule(prefix string) *bucket.ReplicationRule {
	return &bucket.ReplicationRule{ID: "rule", Remote: "dr", Bucket: "shared", Prefix: prefix}
}

// declare makes rule the only rule of the bucket, as a state file does. It calls beforeStoring when the
// new rule is about to be stored.
func (s *declaredStore) declare(rule *bucket.ReplicationRule, beforeStoring func() error) error {
	rules := []bucket.ReplicationRule{*rule}
	return s.checker.StoreRules(s.t.Context(), s.source(), rules, func(c *bucket.Config) ([]byte, error) {
		return c.WithReplication(&bucket.Replication{Rules: rules}), beforeStoring()
	})
}

func proceed() error { return nil }

func TestDeclaredRuleNeverGrantsTheWiderRuleThatItReplaces(t *testing.T) {
	inBothVersions(t, func(t *testing.T, s *declaredStore) {
		s.storeRule(sharedRule(""))
		before := s.source()

		if err := s.declare(sharedRule("b/"), func() error { return context.Canceled }); err == nil {
			t.Fatal("the interrupted change succeeded")
		}
		s.wantDenied("after an interrupted change", before, "a/ledger")

		s.must(s.declare(sharedRule("b/"), proceed))
		s.wantDenied("with an outdated copy of the rules", before, "a/ledger")
		s.wantDenied("with the declared rule", s.source(), "a/ledger")
		s.must(s.checker.grants.Check(new(s.source()), "dr", "shared", "b/ledger"))
	})
}

// A repeated run skips the rules that are already stored, so it could not add their grant.
func TestNewDeclaredDestinationIsGrantedOnceItsRuleIsStored(t *testing.T) {
	inBothVersions(t, func(t *testing.T, s *declaredStore) {
		s.must(s.declare(sharedRule("b/"), proceed))
		s.must(s.checker.grants.Check(new(s.source()), "dr", "shared", "b/ledger"))

		// A node of release 0.8.0 would not maintain the prefixes.
		stored, _ := s.control.State().Document("remote-grants", "a/dr")
		want := s.control.State().Supports(upgrade.Transactions)
		if got := strings.Contains(string(stored.Value), "prefixes"); got != want {
			t.Errorf("the grant %s has prefixes: %v, want %v", stored.Value, got, want)
		}
	})
}

func TestChangedRuleAndItsGrantAreOneChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeclaredStore(t, upgrade.Version)
		s.storeRule(sharedRule(""))
		before := s.control.State().Applied

		s.must(s.declare(sharedRule("b/"), proceed))
		if changes := s.control.State().Applied - before; changes != 1 {
			t.Errorf("the rule and its grant took %d changes, want 1", changes)
		}
		s.must(s.checker.grants.Check(new(s.source()), "dr", "shared", "b/ledger"))
	})
}

func TestRevocationDuringAChangeOfTheRulesIsNotUndone(t *testing.T) {
	inBothVersions(t, func(t *testing.T, s *declaredStore) {
		s.must(s.declare(sharedRule("b/"), proceed))
		s.must(s.checker.grants.ChangeRules(t.Context(), s.source(), nil, func(c *bucket.Config) ([]byte, error) {
			if stored, exists := s.control.State().Document("remote-grants", "a/dr"); exists {
				s.must(s.control.DeleteDocument(t.Context(), stored.Collection, stored.Key, stored.Revision))
			}
			return c.WithReplication(&bucket.Replication{Rules: []bucket.ReplicationRule{*sharedRule("b/1")}}), nil
		}))
		s.wantDenied("after the revocation", s.source(), "b/1")
	})
}

func TestDeclaredRuleEndsTheGrantOfTheDestinationThatItReplaces(t *testing.T) {
	inBothVersions(t, func(t *testing.T, s *declaredStore) {
		s.must(s.declare(sharedRule("b/"), proceed))
		s.must(s.declare(&bucket.ReplicationRule{ID: "rule", Remote: "dr", Bucket: "other"}, proceed))
		s.storeRule(sharedRule("b/"))
		s.wantDenied("after the rule has returned", s.source(), "b/ledger")
	})
}

// failingControl reports a failure after it has stored a bucket's setting, as a failed fence does.
type failingControl struct{ engine.Control }

func (c failingControl) ChangeBucketConfig(ctx context.Context, id uint64, name string, change func(*bucket.Config) ([]byte, error)) error {
	if err := c.Control.ChangeBucketConfig(ctx, id, name, change); err != nil {
		return err
	}
	return errs.E("test", errs.Unavailable, "too few drives are online")
}

func TestRulesThatAreStoredDespiteAnErrorAreGrantedBeforeFinalization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeclaredStore(t, upgrade.Transactions.Version()-1)
		s.storeRule(sharedRule(""))
		s.checker.grants.Env.Engine.Objects = object.Draft(new(object.Store), failingControl{engine.Control{Control: s.control}})

		if err := s.declare(sharedRule("b/"), proceed); !errs.Is(err, errs.Unavailable) {
			t.Errorf("got %v, want the failure", err)
		}
		s.must(s.checker.grants.Check(new(s.source()), "dr", "shared", "b/ledger"))
	})
}
