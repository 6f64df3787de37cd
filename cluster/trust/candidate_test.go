package trust

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

func TestSecretNamesOnlyTheClusterItWasGeneratedFor(t *testing.T) {
	id := [16]byte{1, 2, 3}
	for text, want := range map[string][16]byte{
		NewSecretFor(id).Reveal():                          id,
		NewSecretFor(id).ForGateways().Reveal():            {},
		NewSecret().Reveal():                               {},
		"my-cluster-0123456789abcdef0123456789abcdef":      {},
		"ostraka-cluster-0123456789abcdef0123456789abcdeX": {},
	} {
		secret, err := ParseSecret([]byte(text + "\r\n"))
		if err != nil || secret.Cluster() != want {
			t.Errorf("%s names %x, %v; want %x", text, secret.Cluster(), err, want)
		}
	}
}

func TestCandidatePromisesOnlyToPeersWithTheSecret(t *testing.T) {
	secret := NewSecret()
	var mu sync.Mutex
	self := Candidate{Process: [16]byte{1}, List: [32]byte{2}}
	server, err := NewCandidateServer(secret, func(p *Proposal) (Candidate, error) {
		mu.Lock()
		defer mu.Unlock()
		if p != nil && p.Override {
			return self, errs.E("test", errs.Drive, "the drive has failed")
		}
		if p != nil {
			self.Promised = p.Cluster
		}
		return self, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		client, conn := net.Pipe()
		serving.Go(func() { server.Serve(ctx, conn) })
		return client, nil
	}

	proposal := &Proposal{Cluster: [16]byte{3}}
	if _, err := Probe(t.Context(), dial, "node", NewSecret(), proposal); !errs.Is(err, errs.Denied) {
		t.Errorf("with another secret: %v, want kind Denied", err)
	}
	if _, err := Probe(t.Context(), dial, "node", secret, &Proposal{Cluster: proposal.Cluster, Override: true}); !errs.Is(err, errs.Drive) {
		t.Errorf("with a promise that cannot be stored: %v, want kind Drive", err)
	}
	// A gateway, or a node without the shared list, must retry until the cluster exists.
	for _, s := range []Secret{secret, secret.ForGateways()} {
		_, err := Join(t.Context(), Request{Addresses: []string{"node"}, Secret: s, Node: [16]byte{4}, Dial: dial})
		if !errs.Is(err, errs.Unavailable) {
			t.Errorf("joining through a candidate: %v, want kind Unavailable", err)
		}
	}

	want := Standing{Candidate: Candidate{Process: [16]byte{1}, List: [32]byte{2}}}
	if got, err := Probe(t.Context(), dial, "node", secret, nil); got != want || err != nil {
		t.Errorf("before the proposal: %v, %v; want %v", got, err, want)
	}
	want.Candidate.Promised = proposal.Cluster
	if got, err := Probe(t.Context(), dial, "node", secret, proposal); got != want || err != nil {
		t.Errorf("after the proposal: %v, %v; want %v", got, err, want)
	}
}
