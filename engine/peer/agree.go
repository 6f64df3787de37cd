package peer

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/node"
)

// This file lets nodes that share one --join list agree on a cluster. Until a node belongs to one, it is a
// candidate, and probes all listed addresses:
//
//   - If any of them is a member of a cluster, the node joins that cluster.
//   - If all of them are candidates with the same list, the first of them generates a cluster ID, and
//     promises itself to join that cluster. It then asks the others for the same promise, and creates the
//     cluster once it has them all.
//
// Promises are stored in the drive directories, and a member makes none. So there can be no second
// cluster while any listed node has its drives or its promise, whether or not it is reachable.
//
// A promise does not keep a node from joining a cluster that a listed node belongs to. That member cannot
// promise, so the promised cluster can no longer be created.

// Agreement configures Agree. All fields are required.
type Agreement struct {
	Settings *config.Server
	Listener *Listener
	// Drives must have no node ID. Unless they are fresh, they hold a standalone store or the beginning of a
	// new cluster, and can only become the first node.
	Drives *node.Set
	// CheckCreate returns an error if the fresh drives must not become a new cluster.
	CheckCreate   func() error
	ReportWaiting func(reason string)
	Logger        *slog.Logger
}

// Decision is the result of Agree. Exactly one of its fields is not zero.
type Decision struct {
	Create  disk.ID // This node must create the cluster with this ID.
	JoinVia string  // This node must join the cluster of the member at this address.
}

// candidate is a node that runs Agree.
type candidate struct {
	Agreement
	secret trust.Secret

	mu   sync.Mutex // guards self, and is held while a promise is stored
	self trust.Candidate
}

// Agree waits until this node may create a cluster, or has found one to join.
func Agree(ctx context.Context, a Agreement) (Decision, error) {
	c, err := newCandidate(a)
	if err != nil {
		return Decision{}, err
	}
	server, err := trust.NewCandidateServer(c.secret, c.respond)
	if err != nil {
		return Decision{}, err
	}
	// No promise may be made after the decision, so wait for all connections.
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	serving.Go(func() { a.Listener.serveUntil(ctx, server.Serve) })

	for last := ""; ; {
		d, err := c.decide(ctx)
		if ctx.Err() != nil {
			return Decision{}, errs.Wrap("server", ctx.Err())
		}
		if !errs.Is(err, errs.Unavailable) {
			return d, err
		}
		if text := errs.Public(err); text != last {
			a.Logger.Warn("cannot create or join the cluster yet; will retry", "err", text)
			a.ReportWaiting("cannot create or join the cluster yet: " + text)
			last = text
		}
		if !retry.Sleep(ctx, retryInterval) {
			return Decision{}, errs.Wrap("server", ctx.Err())
		}
	}
}

func newCandidate(a Agreement) (*candidate, error) {
	secret, err := readSecret(a.Settings)
	if err != nil {
		return nil, err
	}
	if secret.IsZero() {
		return nil, errs.E("server", errs.Invalid, "the --cluster-secret-file does not exist: for a new cluster, create it with "+
			"`ostraka admin cluster generate-secret FILE`, and copy it to every node")
	}
	c := &candidate{Agreement: a, secret: secret}
	c.self.Process = disk.NewID()
	c.self.List = sha256.Sum256([]byte(strings.ToLower(strings.Join(a.Settings.Join, ","))))
	if !a.Drives.Fresh() {
		c.self.Promised = a.Drives.Cluster()
		return c, nil
	}
	c.self.Promised, err = a.Drives.Promised()
	return c, err
}

// respond decides on a proposal, unless it is nil, and describes this node.
func (c *candidate) respond(p *trust.Proposal) (trust.Candidate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p == nil || !c.Drives.Fresh() {
		return c.self, nil
	}
	if promised := disk.ID(c.self.Promised); !promised.IsZero() && promised != p.Cluster && !p.Override {
		return c.self, nil
	}
	// Store a repeated promise again, because a crash may have interrupted the first attempt.
	if err := c.Drives.Promise(p.Cluster); err != nil {
		return c.self, err
	}
	if c.self.Promised != p.Cluster {
		c.Logger.Info("promised to join a new cluster", "cluster", disk.ID(p.Cluster))
	}
	c.self.Promised = p.Cluster
	return c.self, nil
}

// probeResult is the response from one listed address.
type probeResult struct {
	address string
	trust.Standing
	err error
}

// probeAll probes all listed addresses in parallel, and returns the results in the order of the list. Once
// it has found a member, it cancels the remaining probes.
func (c *candidate) probeAll(ctx context.Context, p *trust.Proposal) []probeResult {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make([]probeResult, len(c.Settings.Join))
	var probing sync.WaitGroup
	for i, address := range c.Settings.Join {
		r := &results[i]
		r.address = address
		if c.Settings.IsOwnAddress(address) { // Behind a NAT, a node may not reach its own address.
			r.Candidate, r.err = c.respond(p)
			continue
		}
		probing.Go(func() {
			r.Standing, r.err = trust.Probe(ctx, c.Settings.Network().DialContext, address, c.secret, p)
			if r.isMember() {
				cancel()
			}
		})
	}
	probing.Wait()
	return results
}

func (r probeResult) isMember() bool { return r.err == nil && !disk.ID(r.Member).IsZero() }

// decide runs one round of probes. If it reaches no decision, the error is of kind Unavailable.
func (c *candidate) decide(ctx context.Context) (Decision, error) {
	const op = "server"
	self, _ := c.respond(nil) // It fails only for a proposal.
	results := c.probeAll(ctx, nil)
	isFirst := results[0].err == nil && results[0].Candidate.Process == self.Process

	if i := slices.IndexFunc(results, probeResult.isMember); i >= 0 {
		if !c.Drives.Fresh() {
			return Decision{}, errs.E(op, errs.Invalid, fmt.Sprintf("these drives belong to a standalone server, but %s is already a node of cluster %s; "+
				"remove --join and --node-address to serve their data, or join with other directories", results[i].address, disk.ID(results[i].Member)))
		}
		return Decision{JoinVia: results[i].address}, nil
	}
	if !c.Drives.Fresh() && !isFirst && results[0].err == nil {
		return Decision{}, errs.E(op, errs.Invalid, "these drives belong to a standalone server, which can only become the first node of a cluster; "+
			"put its address first in the --join list of all nodes, or join with other directories")
	}
	if err := checkCandidates(results, self); err != nil {
		return Decision{}, err
	}
	if !isFirst {
		return Decision{}, errs.E(op, errs.Unavailable, "waiting for the first node in --join, "+results[0].address+", to create the cluster")
	}
	return c.propose(ctx, results)
}

// checkCandidates returns an error unless all listed nodes are candidates with the same list as self.
func checkCandidates(results []probeResult, self trust.Candidate) error {
	var problems []string
	for _, r := range results {
		switch {
		case errs.Is(r.err, errs.Denied):
			problems = append(problems, r.address+" has a different cluster secret")
		case r.err != nil:
			problems = append(problems, fmt.Sprintf("%s does not respond (%s)", r.address, errs.Public(r.err)))
		case r.isMember():
			problems = append(problems, r.address+" already belongs to a cluster")
		case r.Candidate.List != self.List:
			problems = append(problems, r.address+" has a different --join list, or another order")
		}
	}
	if len(problems) > 0 {
		return errs.E("server", errs.Unavailable, "a new cluster needs every node in --join, but "+strings.Join(problems, "; "))
	}
	return nil
}

// propose asks all listed nodes for their promises. found holds the results of the preceding round.
func (c *candidate) propose(ctx context.Context, found []probeResult) (Decision, error) {
	const op = "server"
	id := disk.ID(found[0].Candidate.Promised)
	if !c.Settings.NewStore {
		if err := c.checkEarlierPromises(found, id); err != nil {
			return Decision{}, err
		}
	}
	if c.Drives.Fresh() {
		if err := c.CheckCreate(); err != nil {
			return Decision{}, err
		}
	}
	if id.IsZero() {
		id = disk.NewID()
	}

	// This node's own promise comes first, so that it proposes the same cluster after a crash.
	self, err := c.respond(&trust.Proposal{Cluster: id})
	if err != nil {
		return Decision{}, err
	}
	results := c.probeAll(ctx, &trust.Proposal{Cluster: self.Promised, Override: c.Settings.NewStore})
	if err := checkCandidates(results, self); err != nil {
		return Decision{}, err
	}
	for _, r := range results {
		if r.Candidate.Promised != self.Promised {
			return Decision{}, errs.E(op, errs.Unavailable, r.address+" has not promised to join the new cluster")
		}
	}
	return Decision{Create: self.Promised}, nil
}

// checkEarlierPromises returns an error if a listed node has promised to join another cluster than id. The
// first node has then lost the drives on which it may have created that cluster.
func (c *candidate) checkEarlierPromises(found []probeResult, id disk.ID) error {
	for _, r := range found {
		if promised := disk.ID(r.Candidate.Promised); !promised.IsZero() && promised != id {
			return errs.E("server", errs.Unavailable, fmt.Sprintf("%s waits for cluster %s, of which this node has no drives. Are the disks mounted? "+
				"If they are lost, restart this node with --new-store", r.address, promised))
		}
	}
	return nil
}
