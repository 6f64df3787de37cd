package replication

import (
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// declaredStore is a control plane with the remote dr and the bucket data, and without grants.
type declaredStore struct {
	t       *testing.T
	control *cluster.Control
	checker DeclaredChecker
}

func newDeclaredStore(t *testing.T) *declaredStore {
	control := upkeeptest.New(t, bucket.Unversioned).OpenControl()
	env := feature.Env{Settings: &config.Server{}, Control: control, Operator: iam.Account{ID: "a"}}
	s := &declaredStore{t: t, control: control, checker: Declared(env)}

	remote := cluster.Document{Collection: cluster.SecretCollection + "remote", Key: "dr", Value: []byte(`{"url":"http://127.0.0.1:1"}`)}
	_, err := control.PutDocument(t.Context(), remote)
	s.must(err)
	_, err = control.CreateBucket(t.Context(), bucket.Bucket{Name: "data"})
	s.must(err)
	return s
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

func TestDeclaredRuleNeverGrantsTheWiderRuleThatItReplaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeclaredStore(t)
		s.storeRule(sharedRule(""))
		before := s.source()
		declared := sharedRule("b/")

		s.must(s.checker.CheckRule(t.Context(), before, declared))
		s.wantDenied("before the declared rule is stored", before, "a/ledger")

		s.storeRule(declared)
		s.must(s.checker.GrantStoredRule(t.Context(), before, declared))
		s.wantDenied("with an outdated copy of the rules", before, "a/ledger")
		s.wantDenied("with the declared rule", s.source(), "a/ledger")
		s.must(s.checker.grants.Check(new(s.source()), "dr", "shared", "b/ledger"))
	})
}

// A repeated run skips the rules that are already stored, so it could not add their grant.
func TestNewDeclaredDestinationIsGrantedBeforeItsRuleIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newDeclaredStore(t)
		declared := sharedRule("b/")
		s.must(s.checker.CheckRule(t.Context(), s.source(), declared))
		s.storeRule(declared)
		s.must(s.checker.grants.Check(new(s.source()), "dr", "shared", "b/ledger"))
	})
}
