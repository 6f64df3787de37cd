package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// spreadCluster creates a cluster of nodes with one drive each, and a layout over all of them.
func spreadCluster(t *testing.T, nodes byte, p erasure.Profile) (*fabric, []*process) {
	t.Helper()
	f := newFabric(t)
	list := []*process{found(t, f, 1, "", 1)}
	if err := list[0].Expect(t.Context(), Expectation{Nodes: uint32(nodes), Profile: p}); err != nil {
		t.Fatal(err)
	}
	for n := byte(2); n <= nodes; n++ {
		list = append(list, join(t, f, n, "", 1))
	}
	was := list[0].State().Layout()
	l, err := placement.NewLayout(was.Drives(), p, 6)
	if err == nil {
		err = list[0].LayOut(t.Context(), l, was.Number())
	}
	if err != nil {
		t.Fatal(err)
	}
	settled(t)
	return f, list
}

// slowCopy is a drive that takes long to update its copy of the state.
type slowCopy struct{ *memKV }

func (s slowCopy) Apply(b *metadata.Batch, sync bool) error {
	if slices.ContainsFunc(b.Ops, func(o metadata.Op) bool { return bytes.HasPrefix(o.Key, rowKey(rowCommand)) }) {
		time.Sleep(copyTimeout * 3 / 2)
	}
	return s.memKV.Apply(b, sync)
}

func followers(list []*process) []*process {
	leader := leading(list)
	return slices.DeleteFunc(slices.Clone(list), func(p *process) bool { return p == leader })
}

func TestAcknowledgedSettingIsStoredInEveryReadQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := spreadCluster(t, 7, erasure.Profile{Data: 2, Parity: 1})
		defer stopAll(list)
		for _, p := range followers(list)[:3] { // The other four drives are enough for an acknowledgment.
			for num, kv := range p.kvs {
				p.DriveReturned(DriveStore{num, slowCopy{kv}})
			}
		}
		settled(t)
		for i, p := range list {
			id := fmt.Sprint("key-", i)
			if err := p.PutAccessKey(t.Context(), AccessKey{ID: id}); err != nil {
				t.Fatal(err)
			}
			stored := map[uint16]bool{}
			for _, other := range list {
				for num, kv := range other.kvs {
					if s, err := readCopy(kv.crash()); err == nil && s != nil {
						_, stored[num] = s.AccessKey(id)
					}
				}
			}
			for l, partition := p.State().Layout(), uint32(0); partition < l.Partitions(); partition++ {
				g := l.Group(partition)
				if missing := slices.DeleteFunc(slices.Clone(g.Drives), func(num uint16) bool { return stored[num] }); len(missing) >= g.Quorum.R {
					t.Fatalf("change %d: the drives %v of partition %d are a read quorum without it", i, missing, partition)
				}
			}
			if leading(list).State().HasUnconfirmedSettings() {
				t.Fatalf("change %d is unconfirmed", i)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func TestSettingIsUnconfirmedWhileAReadQuorumIsOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := spreadCluster(t, 3, erasure.Profile{Data: 1, Parity: 1})
		defer stopAll(list)
		leader, rest := leading(list), followers(list)
		rest[0].kill()
		settled(t)
		marker := func() uint64 {
			d, _ := leader.State().Document(UnconfirmedCollection, unconfirmedKey)
			return d.Revision
		}
		putSecret(t, rest[1], "not a setting")
		if marker() != 0 {
			t.Error("another kind of change is unconfirmed")
		}
		for i := range 3 {
			start, before := time.Now(), leader.State().Applied
			createOn(t, rest[1], fmt.Sprint("bucket-", i))
			if took := time.Since(start); marker() <= before || i > 0 && took >= copyTimeout {
				t.Errorf("change %d after index %d took %v, and the marker has revision %d", i, before, took, marker())
			}
		}
		settled(t)
		if !rest[1].State().HasUnconfirmedSettings() {
			t.Error("the settings are confirmed although the node is still offline")
		}
		rest[0].run(t)
		settled(t)
		if marker() != 0 {
			t.Error("the settings are still unconfirmed after the node has returned")
		}
	})
}

func TestSettingHasAnUnknownOutcomeIfTheLeaderDoesNotConfirmIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := spreadCluster(t, 3, erasure.Profile{Data: 2, Parity: 1})
		defer stopAll(list)
		p := followers(list)[0]
		b, err := p.CreateBucket(t.Context(), bucket.Bucket{Name: "bkt", Owner: "a"})
		if err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		f.loses = methodConfirm
		f.mu.Unlock()
		for _, policy := range [][]byte{[]byte("{}"), nil, nil} { // The last request changes nothing.
			if err := p.SetBucketConfig(t.Context(), b.ID, bucket.PolicyDocument, policy); !errs.Is(err, errs.Unknown) {
				t.Errorf("policy %q: got %v, want an error of kind Unknown", policy, err)
			}
		}
	})
}

func TestOnlyDocumentsThatDecideRequestsAreConfirmed(t *testing.T) {
	for collection, want := range map[string]bool{
		bucketCollection: true, SecretCollection + "keys": true, SecretCollection + "named-keys": true, "compat": true,
		"iam-account": true, SecretCollection + "iam-key": true, SecretCollection + "master": true,
		"iam-used-1": false, LossCollection: false, UnconfirmedCollection: false, startsCollection: false,
	} {
		if got := (&command{op: opPutDocument, collection: collection}).changesSettings(); got != want {
			t.Errorf("%s: got %v, want %v", collection, got, want)
		}
	}
}

func TestWriteSettingsRaiseTheBucketEpochOnceFinalized(t *testing.T) {
	for _, version := range []uint64{4, Version} {
		s, _ := applyAll(emptyState(), &command{op: opInit, layout: testLayout(t, 3), version: version}, &command{op: opCreateBucket, bucket: bucket.Bucket{Name: "bkt"}})
		versioning := &command{op: opSetVersioning, id: 1, versioning: bucket.Enabled}
		inline := &command{op: opSetConfig, id: 1, document: bucket.EncryptionDocument, value: (&bucket.Encryption{Algorithm: bucket.AES256}).Encode()}
		document := func(name string) *command {
			return &command{op: opPutDocument, collection: bucketCollection, document: configurationKey(1, name), value: bucket.Retention{}.Encode()}
		}
		for i, c := range []struct {
			change *command
			raises bool
		}{{versioning, true}, {versioning, false}, {inline, true}, {inline, false}, {document(bucket.LockDocument), true}, {document(bucket.CORSDocument), false}} {
			want := s.bucketByID(1).Epoch
			if c.raises && !s.follows(noSettingEpochs) {
				want++
			}
			var result any
			if s, result = applyAll(s, c.change); s.bucketByID(1).Epoch != want {
				t.Errorf("version %d, change %d: the epoch is %d, want %d; result %v", version, i, s.bucketByID(1).Epoch, want, result)
			}
		}
	}
}
