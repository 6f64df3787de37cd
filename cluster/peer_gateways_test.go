package cluster

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
)

// A gateway must see every committed change promptly, even after the leader
// is lost, but must never receive a secret.
func TestAGatewayFollowsWithoutSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := testCluster(t, "", "", "")
		defer func() { stopAll(list) }()
		secret := func(revision uint64, what string) Document {
			d, err := list[0].PutDocument(t.Context(), Document{Collection: SecretCollection + "x", Key: "k", Revision: revision, Value: []byte("hidden " + what)})
			if err != nil {
				t.Fatal(err)
			}
			return d
		}
		d := secret(0, "before")
		if err := list[0].PutTrust(t.Context(), []byte("hidden trust"), 0); err != nil {
			t.Fatal(err)
		}
		g := joinAs(t, &process{f: f, node: testNode(9, ""), gateway: true}, 9, 0)
		list = append(list, g)
		settled(t)
		voters, learners := nodesOf(list)
		wantNodes(t, "the voters", voters, 1, 2, 3)
		wantNodes(t, "the learners", learners)

		d = secret(d.Revision, "after")
		if err := list[1].PutAccessKey(t.Context(), AccessKey{ID: "new", Secret: "hidden key"}); err != nil {
			t.Fatal(err)
		}
		if err := list[1].PutTrust(t.Context(), []byte("hidden trust 2"), 1); err != nil {
			t.Fatal(err)
		}
		if _, err := list[2].PutDocument(t.Context(), Document{Collection: "open", Key: "k", Value: []byte("seen")}); err != nil {
			t.Fatal(err)
		}
		for i := range 6 {
			if i == 3 {
				leading(list[:3]).stop()
			}
			createOn(t, g, fmt.Sprint("by-gateway-", i))
			name := fmt.Sprint("bucket-", i)
			for _, p := range list {
				if p.Control != nil && p != g {
					createOn(t, p, name)
					break
				}
			}
			if err := g.Refresh(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, ok := g.State().Bucket(name); !ok {
				t.Errorf("the gateway does not have the bucket %s", name)
			}
		}
		s := g.State()
		if raw := s.encode(); bytes.Contains(raw, []byte("hidden")) || bytes.Contains(raw, []byte(testKey.Secret)) {
			t.Error("the gateway's state contains a secret")
		}
		if is, ok := s.Document(d.Collection, d.Key); !ok || is.Revision != d.Revision {
			t.Errorf("the gateway has revision %d of the secret document, want %d", is.Revision, d.Revision)
		}
		if is, _ := s.Document("open", "k"); string(is.Value) != "seen" {
			t.Errorf("the gateway has %q for a document that is not secret, want seen", is.Value)
		}
		if _, revision := s.Trust(); revision != 2 {
			t.Errorf("the gateway has revision %d of the certificates' state, want 2", revision)
		}
		// A starting node fetches the state from any peer that is ahead of it. It must not accept a
		// gateway's state, which has no secrets.
		n := leading(list[:3])
		if !s.isMissingSecrets() || n.State().isMissingSecrets() {
			t.Error("a redacted state is not distinguished from a complete one")
		}
		if raw := n.fetchState(t.Context(), g.self()); len(raw) != 0 {
			t.Error("a node accepts the state of a gateway")
		}
		f.mu.Lock()
		f.tells = g.self()
		f.mu.Unlock()
		if raw := n.fetchState(t.Context(), g.self()); len(raw) == 0 || n.pullState(t.Context(), g.self()) {
			t.Errorf("a node accepts the %d-byte state of a gateway of an earlier build", len(raw))
		}
	})
}

func TestGatewayDistinguishesACutLinkFromAMissingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, nodes := testCluster(t, "", "", "")
		id := createdBucketID(t, nodes)
		g := joinAs(t, &process{f: f, node: testNode(9, ""), gateway: true}, 9, 0)
		defer stopAll(append([]*process{g}, nodes...))
		settled(t)
		wantCause := func(want error) {
			t.Helper()
			if err := g.Refresh(t.Context()); !errs.Is(err, errs.Unavailable) || errs.Public(err) != errs.Public(want) {
				t.Errorf("refresh: got %v, want %v", err, want)
			}
			// The outcome is unknown if the gateway has sent the change to a leader that did not respond.
			err := g.SetBucketConfig(t.Context(), id, "tags", []byte("x"))
			if errs.Is(err, errs.Unknown) {
				want = UnknownOutcome(want)
			}
			if err == nil || errs.Public(err) != errs.Public(want) {
				t.Errorf("change: got %v, want %v", err, want)
			}
		}

		leader := leading(nodes)
		f.cutOneWay(g.node.ID, leader.node.ID)
		wantCause(freshness.ErrLeaderUnreachable)

		// The former leader responds, but has lost its quorum.
		f.heal()
		for _, p := range nodes {
			if p != leader {
				p.stop()
			}
		}
		settled(t)
		wantCause(errNoLeader)

		leader.stop()
		wantCause(errNoLeader)
	})
}

// A gateway that waits at the barrier must learn that a node has raised the cluster version.
func TestGatewayFollowsAStoreFromVersionZero(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFabric(t)
		first := &process{f: f, node: testNode(1, ""), kvs: map[uint16]*memKV{1: newMemKV()}, behind: Version}
		first.run(t)
		if err := first.Init(t.Context(), [16]byte{9}, testLayout(t, 1), Account{ID: "a"}, testKey); err != nil {
			t.Fatal(err)
		}
		if err := first.BecomeCluster(t.Context(), first.node); err != nil {
			t.Fatal(err)
		}
		g := joinAs(t, &process{f: f, node: testNode(9, ""), gateway: true}, 9, 0)
		list := []*process{first, g}
		defer func() { stopAll(list) }()
		settled(t)
		_, learners := nodesOf(list)
		wantNodes(t, "the learners", learners)
		if bytes.Contains(g.State().encode(), []byte(testKey.Secret)) {
			t.Error("the gateway's state contains a secret")
		}
		createOn(t, g, "before")
		if err := first.Finalize(t.Context()); err != nil {
			t.Fatal(err)
		}
		settled(t)
		createOn(t, first, "after")
		time.Sleep(time.Second)
		if _, ok := g.State().Bucket("after"); !ok || g.State().Version != Version {
			t.Error("the gateway no longer receives changes")
		}
	})
}

func TestGatewayChangePermissions(t *testing.T) {
	self := disk.ID{1}
	for _, c := range []struct {
		what string
		c    command
		ok   bool
	}{
		{"make a bucket", command{op: opCreateBucket, bucket: bucket.Bucket{Name: "b"}}, true},
		{"suspend versioning", command{op: opSetVersioning, id: 1, versioning: bucket.Suspended}, true},
		{"report its address", command{op: opPutNode, node: Node{ID: self, Roles: RoleGateway}}, true},
		{"claim to have drives", command{op: opPutNode, node: Node{ID: self, Roles: RoleGateway | RoleStorage}}, false},
		{"speak for another", command{op: opPutNode, node: Node{ID: disk.ID{2}, Roles: RoleGateway}}, false},
		{"make itself a key", command{op: opPutKey, key: AccessKey{ID: "x", Secret: "y", Root: true}}, false},
		{"change the trust state", command{op: opPutTrust, value: []byte("x")}, false},
		{"write documents", command{op: opPutDocument, collection: "c", document: "k", value: []byte("x")}, false},
		{"configure a bucket", command{op: opPutDocument, collection: bucketCollection, document: configurationKey(1, "cors"), value: []byte("x")}, true},
		{"remove a node", command{op: opRemoveNode, node: Node{ID: self}}, false},
		{"add drives", command{op: opAddDrives, node: Node{ID: self}}, false},
		{"finalize", command{op: opFinalize, version: 1}, false},
	} {
		err := GatewayMay(self, c.c.encode())
		if (err == nil) != c.ok || err != nil && !errs.Is(err, errs.Denied) {
			t.Errorf("%s: %v", c.what, err)
		}
	}
	for op := range opCode(255) {
		if op.isKnown() && gatewayChanges[op] && op > opSetConfig && op != opPutNode {
			t.Errorf("a gateway may request change %d, which is not in the expected list", op)
		}
	}
}
