// Package transport delivers replicated versions to other stores. It implements the interfaces of
// package replication/replicate, which decides what to send and when to retry.
//
// There are three protocols. Another Ostraka site keeps every attribute of a version (ostraka.go).
// MinIO keeps its ID, time and ETag (minio.go). All other destinations, and all mirrors of unversioned
// buckets, receive plain S3 requests (plain.go). With each of them, a repeated transfer adds no second
// version. See docs/internals/replication-protocol.md.
//
// A transfer holds at most 256 KiB of object data in its own buffer, and streams larger objects. The
// package does not check whether an account may use a remote.
package transport

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

const (
	op = "replication"

	probeLifetime   = 30 * time.Second // how long the result of a probe is used
	failureLifetime = time.Second      // the same, if the probe has failed or is outdated
	idleLifetime    = 10 * time.Minute // how long an unused destination keeps its client
	sweepEvery      = time.Minute
)

// Remotes provides the clients of remotes. *remote.Remotes implements it.
type Remotes interface {
	Connect(ctx context.Context, name string) (*remote.Client, error)
	Revision(name string) uint64
}

// Config holds the dependencies of Destinations.
type Config struct {
	Storage compare.Storage
	Remotes Remotes
}

// Destinations implements replicate.Destinations. It is safe for concurrent use.
type Destinations struct {
	Config
	uploads openUploads

	mu      sync.Mutex // guards entries and their field used
	entries map[entryKey]*entry
}

// entryKey holds the parts of a rule that a probe depends on.
type entryKey struct {
	destination string
	unversioned bool
}

func keyOf(rule *bucket.ReplicationRule) entryKey {
	return entryKey{rule.Destination(), rule.UnversionedDestination}
}

// entry caches the client and the last probe of one destination.
type entry struct {
	used         time.Time
	last         atomic.Pointer[site] // the last successful probe
	lastRevision atomic.Uint64        // of the remote when last was probed

	lock     chan struct{} // holds an element while the fields below are in use
	client   *remote.Client
	revision uint64 // of the remote when client was created
	site     *site
	err      error
	probed   time.Time
}

// New returns Destinations. It sends no request.
func New(c Config) *Destinations { return &Destinations{Config: c, entries: map[entryKey]*entry{}} }

// Open implements replicate.Destinations. It fails in the same cases as Check, except that it
// leaves missing write permissions to the transfers.
func (d *Destinations) Open(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (replicate.Destination, error) {
	s, err := d.cachedSite(ctx, rule, probeLifetime)
	var protocol string
	if err == nil {
		protocol, err = s.protocolFor(d.Storage.StoreID, &source)
	}
	if err != nil {
		return nil, errors.New(errs.Public(err))
	}
	return &destination{d, s, protocol}, nil
}

// Check probes the destination of a rule, and returns the protocol that transfers will use. If the
// destination cannot receive the versions of source, the error has the kind errs.Precondition.
func (d *Destinations) Check(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (protocol string, err error) {
	client, err := d.connect(ctx, rule)
	if err != nil {
		return "", err
	}
	defer client.Close()
	s, err := probe(ctx, client, rule.Bucket)
	if err == nil {
		protocol, err = s.protocolFor(d.Storage.StoreID, &source)
	}
	if err == nil && protocol == Ostraka {
		err = s.checkPermissions(ctx, rule)
	}
	if err != nil {
		return "", errs.E(op, errs.Precondition, "cannot replicate to "+rule.Destination()+": "+errs.Public(err))
	}
	return protocol, nil
}

func (d *Destinations) connect(ctx context.Context, rule *bucket.ReplicationRule) (*remote.Client, error) {
	client, err := d.Remotes.Connect(ctx, rule.Remote)
	if err == nil {
		client.AssumeUnversioned = rule.UnversionedDestination
	}
	return client, err
}

// entryFor returns the entry of a rule's destination, and records its use.
func (d *Destinations) entryFor(rule *bucket.ReplicationRule) *entry {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := d.entries[keyOf(rule)]
	if e == nil {
		e = &entry{lock: make(chan struct{}, 1)}
		d.entries[keyOf(rule)] = e
	}
	e.used = time.Now()
	return e
}

// cachedSite returns the result of a probe that is younger than lifetime. Concurrent calls share one probe.
func (d *Destinations) cachedSite(ctx context.Context, rule *bucket.ReplicationRule, lifetime time.Duration) (*site, error) {
	e := d.entryFor(rule)
	select {
	case e.lock <- struct{}{}:
		defer func() { <-e.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	revision := d.Remotes.Revision(rule.Remote)
	if e.site == nil || e.site.outdated.Load() {
		lifetime = min(lifetime, failureLifetime)
	}
	if revision == e.revision && time.Since(e.probed) < lifetime {
		return e.site, e.err
	}
	e.site, e.err = nil, nil
	if e.client == nil || revision != e.revision {
		e.close()
		e.revision = revision
		e.client, e.err = d.connect(ctx, rule)
	}
	if e.err == nil {
		e.site, e.err = probe(ctx, e.client, rule.Bucket)
	}
	if e.site != nil {
		if last := e.last.Swap(e.site); last != nil {
			e.site.needsEvenParts.Store(last.needsEvenParts.Load())
		}
		e.lastRevision.Store(revision)
	}
	if e.probed = time.Now(); ctx.Err() != nil { // Other callers must not get this caller's error.
		e.probed = time.Time{}
	}
	return e.site, e.err
}

func (e *entry) close() {
	if e.client != nil {
		e.client.Close()
	}
}

// Run aborts abandoned uploads and closes unused connections, until ctx is done.
func (d *Destinations) Run(ctx context.Context) {
	for retry.Sleep(ctx, sweepEvery) {
		d.abortAbandoned(ctx)
		d.closeUnused(time.Now().Add(-idleLifetime))
	}
	d.closeUnused(time.Now())
}

// closeUnused removes the destinations that have not been opened since the given time.
func (d *Destinations) closeUnused(since time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, e := range d.entries {
		if e.used.After(since) {
			continue
		}
		select {
		case e.lock <- struct{}{}:
			e.close()
			delete(d.entries, name)
			<-e.lock
		default: // A probe is running.
		}
	}
}
