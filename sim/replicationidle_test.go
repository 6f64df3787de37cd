package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/devtools/replay"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// The bounds that the manual states, after which a broken destination must not be reported as current.
const (
	probeBound  = 2 * time.Minute
	sampleBound = 24 * time.Hour // in addition to probeBound
)

const (
	ignoresProbes mutation = "a failed probe is ignored"
	trustsCopies  mutation = "a missing copy is ignored"
)

// idleFaults holds a site's part in the faults that happen while no client writes.
type idleFaults struct {
	verifies   atomic.Bool // the site's processes verify their copies, from their next start
	records    durableRecords
	stopped    atomic.Bool
	lockedOut  atomic.Bool  // the site rejects the credentials of the other one
	generation atomic.Int32 // the number of times that the site's buckets were created again
}

// durableRecords stands for the control plane's records, because it outlives the site's processes.
type durableRecords struct{ replicate.MemoryRecords }

func (*durableRecords) IsDurable() bool { return true }

// probeFailure returns the error of a probe of the site.
func (x *site) probeFailure() error {
	switch {
	case x.pair.mutation == ignoresProbes:
	case x.idle.stopped.Load():
		return errLink
	case x.idle.lockedOut.Load():
		return replicate.ErrRejected
	}
	return nil
}

// InspectCopy implements replicate.Inspector.
func (l siteLinks) InspectCopy(ctx context.Context, _ object.Bucket, rule *bucket.ReplicationRule, c *replicate.Copy) (fault replicate.Fault, err error) {
	from := l.s.w.site
	err = siteLink{l.s, from.other()}.arrive(ctx, func(ctx context.Context, to *server) error {
		_, err := to.store.Head(ctx, rule.Bucket, c.Version.Key, object.GetOptions{VersionID: &c.Version.VersionID})
		if !errors.Is(err, object.ErrNoSuchKey) && !errors.Is(err, object.ErrNoSuchVersion) {
			return err
		}
		if from.pair.mutation != trustsCopies {
			fault = replicate.Fault{Problem: "it does not exist", NotFound: true}
		}
		return nil
	}, func() {})
	return fault, err
}

// ListSuspects implements replicate.Inspector. It finds nothing, so that the samples must meet the bound.
func (siteLinks) ListSuspects(context.Context, object.Bucket, *bucket.ReplicationRule, string,
	func(context.Context, *object.Info) (*replicate.Copy, error),
) (suspects []string, next string, err error) {
	return nil, "", nil
}

// currentBuckets returns the buckets whose destination the site reports as current.
func (x *site) currentBuckets() (names []string) {
	x.must("reading the status", func(ctx context.Context, s *server) error {
		names = nil
		for _, status := range s.sender.Statuses() {
			b, err := s.store.HeadBucket(ctx, status.Bucket)
			if err != nil {
				return err
			}
			evidence := s.sender.EvidenceOf(b, b.Config.Replication().EnabledRule(status.Destination))
			if status.Pending == 0 && !status.Watermark.IsZero() && evidence.SupportsCurrent() {
				names = append(names, status.Bucket)
			}
		}
		return nil
	})
	return names
}

// erase deletes all versions in the site's buckets.
func (x *site) erase() {
	x.must("erasing the buckets", func(ctx context.Context, s *server) error {
		for _, name := range []string{replicatedBucket, mirroredBucket} {
			page, err := s.store.ListVersions(ctx, name, object.ListVersionsOptions{Limit: object.MaxListKeys})
			if err != nil {
				return err
			}
			for _, v := range page.Versions {
				if _, err := s.store.Delete(ctx, name, v.Key, object.DeleteOptions{VersionID: &v.VersionID}); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// requireCurrent waits for both buckets of the site, and checks that they are then reported as current.
func (x *site) requireCurrent(when string) {
	for _, name := range x.replicated() {
		x.must("waiting for "+name, func(ctx context.Context, s *server) error { return x.waitOrRetry(ctx, s, name) })
	}
	sleep(5 * time.Second) // for the next survey
	if names := x.currentBuckets(); len(names) != 2 && !x.pair.failed() {
		x.w.failf("%s, only %q are current", when, names)
	}
}

// breakIdleDestination applies a fault to the destination of an idle source, and then repairs it.
func (p *pair) breakIdleDestination(kind string) {
	source := p.sites[0]
	destination := p.sites[1]
	sleep(time.Duration(p.dice.intn(60)) * time.Second)
	source.w.count(kind)
	switch kind {
	case "stopped":
		destination.idle.stopped.Store(true)
		destination.w.shutDown()
	case "locked out":
		destination.idle.lockedOut.Store(true)
	case "recreated":
		destination.erase()
		destination.idle.generation.Add(1)
	case "emptied": // or recreated, at a store whose buckets have no IDs
		destination.erase()
		source.w.ahead.Store(source.w.skew.Add(int64(sampleBound)))
	}
	sleep(probeBound)
	check := func(when string) {
		if names := source.currentBuckets(); len(names) > 0 {
			source.w.failf("%q are still current %s, although the destination is %s", names, when, kind)
		}
	}
	check("after the bound")
	source.w.shutDown()
	source.w.boot()
	for range 4 {
		sleep(2 * time.Second)
		check("after a restart")
	}
	for _, name := range source.replicated() {
		if source.try(5*time.Second, func(ctx context.Context, s *server) error { return source.wait(ctx, s, name) }) == nil {
			source.w.failf("a wait for %s succeeds, although the destination is %s", name, kind)
		}
	}

	destination.idle.lockedOut.Store(false)
	if destination.idle.stopped.Swap(false) {
		destination.w.boot()
	}
	if kind == "recreated" || kind == "emptied" {
		for _, name := range source.replicated() {
			source.must("requesting a resync", func(ctx context.Context, s *server) error {
				b, err := s.store.HeadBucket(ctx, name)
				return errors.Join(err, s.sender.Resync(ctx, b, "other/"+name))
			})
		}
	}
	source.requireCurrent("after the destination was " + kind + " and repaired")
}

// idleScenario returns a scenario that applies the given faults in a random order.
func idleScenario(kinds ...string) func(*pair) {
	return func(p *pair) {
		source := p.sites[0]
		p.mu.Lock()
		p.converging = true
		p.mu.Unlock()
		source.idle.verifies.Store(true)
		source.w.shutDown()
		source.w.boot()
		for _, name := range source.replicated() {
			source.must("writing an object", func(ctx context.Context, s *server) error {
				_, err := s.store.Put(ctx, name, "archive", strings.NewReader("12345678"), object.PutOptions{Size: 8})
				return err
			})
		}
		source.requireCurrent("before the faults")
		for left := slices.Clone(kinds); len(left) > 0 && !p.failed(); {
			i := p.dice.intn(len(left))
			p.breakIdleDestination(left[i])
			left = slices.Delete(left, i, i+1)
		}
	}
}

func TestSimReplicationWithAnIdleSource(t *testing.T) {
	skipIfShort(t)
	runs := max(*flagRuns, 1)
	from := max(*flagFrom, 1)
	if *flagSeed != 0 {
		runs = 1
		from = *flagSeed
	}
	for i := range uint64(runs) {
		seed := (from | 1) + 2*i // Odd seeds replicate one way.
		_, problems := playPair(t, seed, false, "", idleScenario("stopped", "locked out", "recreated", "emptied"))
		for _, problem := range problems {
			t.Errorf("seed %d: %s", seed, problem)
		}
		if len(problems) > 0 {
			replay.LogCommand(t, seed)
		}
	}
}

func TestSimReplicationIdleMutations(t *testing.T) {
	skipIfShort(t)
	if raceEnabled {
		t.Skip("the race detector learns nothing from these runs that TestSimReplicationWithAnIdleSource does not show")
	}
	for m, kind := range map[mutation]string{ignoresProbes: "locked out", trustsCopies: "emptied"} {
		_, problems := playPair(t, 1, false, m, idleScenario(kind))
		if !slices.ContainsFunc(problems, func(text string) bool { return strings.Contains(text, "are still current") }) {
			t.Errorf("seed 1 has not detected that %s: %q", m, problems)
		}
	}
}
