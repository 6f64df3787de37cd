package cluster

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

func putIn(t *testing.T, tx *Transaction, collection, key, value string) error {
	_, err := tx.PutDocument(t.Context(), Document{Collection: collection, Key: key, Value: []byte(value)})
	return err
}

// bucketWithInlineTags creates a versioned bucket whose tags are stored in the bucket record.
func bucketWithInlineTags(t *testing.T, k *Control) bucket.Bucket {
	t.Helper()
	config := bucket.Parse(map[string][]byte{"tags": []byte("inline")})
	b, err := k.CreateBucket(t.Context(), bucket.Bucket{Name: "b", Owner: "a", Versioning: bucket.Enabled, Config: config})
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestTransactionIsOneDurableChange(t *testing.T) {
	for _, tags := range [][]byte{nil, {}, []byte("new")} {
		t.Run(fmt.Sprintf("%#v", tags), inBubble(func(t *testing.T) {
			kvs := mem(1)
			k := openTest(t, true, kvs...)
			created := bucketWithInlineTags(t, k)
			putDocument(t, k, "users", "bob", "old")
			err := k.Transact(t.Context(), func(tx *Transaction) error {
				err := errors.Join(
					putIn(t, tx, "users", "ann", "1"),
					putIn(t, tx, "grants", "ann", ""),
					tx.DeleteDocument("users", "bob"),
					tx.SetBucketConfig(created.ID, "tags", tags),
					tx.SetBucketConfig(created.ID, bucket.LockDocument, bucket.Retention{}.Encode()),
				)
				ann, _ := tx.Document("users", "ann")
				if _, hasBob := tx.Document("users", "bob"); hasBob || string(ann.Value) != "1" {
					t.Error("the transaction does not read its own writes")
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			live := k.State()
			k.Close()

			replayed := openTest(t, false, kvs...).State()
			decoded, err := decodeState(live.encode())
			if err != nil {
				t.Fatal(err)
			}
			for name, s := range map[string]*State{"live": live, "replayed": replayed, "decoded": decoded} {
				ann, _ := s.Document("users", "ann")
				grant, hasGrant := s.Document("grants", "ann")
				if _, hasBob := s.Document("users", "bob"); hasBob || !hasGrant || grant.Revision != ann.Revision {
					t.Errorf("%s: the documents are %q", name, contents(s))
				}
				b, _ := s.BucketByID(created.ID)
				got := b.Config.Document("tags")
				if !bytes.Equal(got, tags) || (got == nil) != (tags == nil) || len(s.inlineConfigs(&b)) != 0 {
					t.Errorf("%s: the tags are %#v, want %#v as a document", name, got, tags)
				}
				if !b.ObjectLock || b.Epoch != created.Epoch+1 {
					t.Errorf("%s: Object Lock is %t in epoch %d, want true in epoch %d", name, b.ObjectLock, b.Epoch, created.Epoch+1)
				}
			}
		}))
	}
}

func TestTransactionIsRepeatedAfterAConflict(t *testing.T) {
	for name, interfere := range map[string]func(t *testing.T, k *Control, id uint64) error{
		"a document that it read": func(t *testing.T, k *Control, _ uint64) error {
			putDocument(t, k, "users", "read", "changed")
			return nil
		},
		"a document that it found absent": func(t *testing.T, k *Control, _ uint64) error {
			putDocument(t, k, "users", "absent", "")
			return nil
		},
		"a document that it writes": func(t *testing.T, k *Control, _ uint64) error {
			putDocument(t, k, "users", "written", "")
			return nil
		},
		"another setting of the bucket": func(t *testing.T, k *Control, id uint64) error {
			return k.SetBucketConfig(t.Context(), id, "tags", []byte("changed"))
		},
		"the versioning state": func(t *testing.T, k *Control, id uint64) error {
			return k.SetVersioning(t.Context(), id, bucket.Suspended)
		},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			k := openTest(t, true, mem(1)...)
			id := bucketWithInlineTags(t, k).ID
			putDocument(t, k, "users", "read", "1")
			first := k.State()
			err := k.Transact(t.Context(), func(tx *Transaction) error {
				tx.Document("users", "read")
				tx.Document("users", "absent")
				err := errors.Join(
					putIn(t, tx, "is-first-attempt", fmt.Sprint(tx.base.Applied == first.Applied), ""),
					putIn(t, tx, "users", "written", "mine"),
					tx.SetBucketConfig(id, "cors", []byte("x")),
				)
				if k.State().Applied == first.Applied {
					return errors.Join(err, interfere(t, k, id))
				}
				return err
			})

			_, hasFirst := k.State().Document("is-first-attempt", "true")
			_, hasSecond := k.State().Document("is-first-attempt", "false")
			if err != nil || hasFirst || !hasSecond {
				t.Errorf("got %v and %q, want only the writes of the second attempt", err, contents(k.State()))
			}
		}))
	}
}

func TestRejectedTransactionWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := openTest(t, true, mem(1)...)
		unversioned, err := k.CreateBucket(t.Context(), bucket.Bucket{Name: "b", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		k.EnforceLimits(func(canonical string) Tenant { return Tenant{ID: "1", Canonical: canonical} })
		putDocument(t, k, LimitsCollection, DefaultLimitsKey, `{"bytes":10000}`)
		charged := WithCharge(t.Context(), Charge{Owner: "a"})
		putMany := func(count, size int) func(*Transaction) error {
			return func(tx *Transaction) (err error) {
				for i := range count {
					err = errors.Join(err, putIn(t, tx, "users", fmt.Sprint(i), string(make([]byte, size))))
				}
				return err
			}
		}

		before := contents(k.State())
		for name, c := range map[string]struct {
			build func(*Transaction) error
			want  errs.Kind
		}{
			"too many documents": {putMany(maxTransactionSteps, 0), errs.Invalid},
			"too many bytes":     {putMany(4, MaxDocument), errs.Invalid},
			"the account limit":  {putMany(2, 6000), errs.Full},
			"a missing bucket":   {func(tx *Transaction) error { return tx.SetBucketConfig(99, "cors", nil) }, errs.NotFound},
			"a setting as a document": {func(tx *Transaction) error {
				return putIn(t, tx, bucketCollection, configurationKey(unversioned.ID, "cors"), "x")
			}, errs.Invalid},
			"Object Lock without versioning": {func(tx *Transaction) error {
				return tx.SetBucketConfig(unversioned.ID, bucket.LockDocument, bucket.Retention{}.Encode())
			}, errs.Precondition},
		} {
			err := k.Transact(charged, func(tx *Transaction) error {
				if err := putIn(t, tx, "users", "ann", "1"); err != nil {
					return err
				}
				return c.build(tx)
			})
			if !errs.Is(err, c.want) || !maps.Equal(contents(k.State()), before) {
				t.Errorf("%s: got %v, want an error of kind %v and no change", name, err, c.want)
			}
		}
	})
}

func TestTransactionWaitsForFinalization(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, err := Open(t.Context(), Config{Drives: drives(mem(1)...), Behind: Version - upgrade.Transactions.Version() + 1})
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if err := k.Init(t.Context(), [16]byte{9}, testLayout(t, 1), Account{ID: "a"}, testKey); err != nil {
			t.Fatal(err)
		}

		put := func(tx *Transaction) error { return putIn(t, tx, "users", "ann", "1") }
		before := k.State().Applied
		if err := k.Transact(t.Context(), put); !errs.Is(err, errs.Precondition) || k.State().Applied != before {
			t.Errorf("got %v, want an error of kind Precondition and no log entry", err)
		}
		if err := errors.Join(k.Finalize(t.Context()), k.Transact(t.Context(), put)); err != nil {
			t.Error(err)
		}
	})
}

func TestGatewayFollowsTransactionsWithoutSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, nodes := testCluster(t, "", "", "")
		id := createdBucketID(t, nodes)
		g := joinAs(t, &process{f: f, node: testNode(9, ""), gateway: true}, 9, 0)
		defer stopAll(append([]*process{g}, nodes...))
		settled(t)

		attempts := 0
		err := nodes[1].Transact(t.Context(), func(tx *Transaction) error {
			attempts++
			if attempts == 1 { // The rejected attempt must not reach the gateway either.
				putDocument(t, nodes[0].Control, SecretCollection+"x", "k", "hidden")
			}
			return errors.Join(putIn(t, tx, SecretCollection+"x", "k", "hidden"), tx.SetBucketConfig(id, "cors", []byte("seen")))
		})
		if err := errors.Join(err, g.Refresh(t.Context())); err != nil {
			t.Fatal(err)
		}

		b, _ := g.State().BucketByID(id)
		if got := string(b.Config.Document("cors")); got != "seen" || bytes.Contains(g.State().encode(), []byte("hidden")) {
			t.Errorf("the gateway has %q, want the setting and no secret", contents(g.State()))
		}
		nodes[1].mu.Lock()
		defer nodes[1].mu.Unlock()
		for _, change := range nodes[1].recentChanges.list {
			if bytes.Contains(change.redacted, []byte("hidden")) {
				t.Errorf("gateways receive a secret in change %d", change.index)
			}
		}
	})
}

func TestTransactionHasTheRestrictionsOfItsWrites(t *testing.T) {
	for _, c := range []struct {
		collection            string
		action                documentAction
		gatewayMay, confirmed bool
	}{
		{bucketCollection, putAction, true, true},
		{"iam-user-1", checkAction, true, false},
		{"iam-user-1", deleteAction, false, true},
		{"jobs", putAction, false, false},
	} {
		step := documentStep{Document: Document{Collection: c.collection, Key: "k"}, action: c.action}
		cmd := &command{op: opTransaction, transaction: transaction{documents: []documentStep{step}}}
		err := GatewayMay(disk.ID{1}, cmd.encode())
		if (err == nil) != c.gatewayMay || cmd.changesSettings() != c.confirmed {
			t.Errorf("%+v: a gateway gets %v, and changesSettings is %t", c, err, cmd.changesSettings())
		}
	}
}

// Logs contain these bytes, so neither the encoding nor bucketRevision may change.
func TestTransactionFormatIsStable(t *testing.T) {
	b := &bucket.Bucket{Epoch: 3, Versioning: bucket.Enabled, Config: bucket.Parse(map[string][]byte{"tags": []byte("t")})}
	cmd := &command{op: opTransaction, transaction: transaction{
		documents: []documentStep{
			{Document: Document{Collection: "c", Key: "a", Revision: 7}},
			{Document: Document{Collection: "c", Key: "b", Value: []byte("v")}, action: putAction},
			{Document: Document{Collection: "c", Key: "c", Revision: 8}, action: deleteAction},
		},
		buckets: []bucketStep{{id: 2, revision: bucketRevision(b), startsEpoch: true, enablesLock: true}},
	}}
	const want = "083ec201080a01631201611807c2010b0a01631201622201762801c2010a0a016312016318082802" +
		"ca012808021220" + "217195f59e8f9771e91ef1ebd327541e55265f391caeb10e9d1fae4c66a8f136" + "18012001"

	decoded, err := decodeCommand(cmd.encode())
	if err != nil {
		t.Fatal(err)
	}
	if got := hex.EncodeToString(decoded.encode()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
