// Package storageclass manages the erasure profiles that an operator assigns to storage classes
// with --class-profile. The profiles are stored in the control plane, because all processes must
// encode data in the same way.
package storageclass

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/placement"
)

// collection holds one document of the form K+M for each storage class that has its own profile,
// keyed by class name. The profiles apply to the whole cluster, because all processes must encode
// and re-encode data in the same way.
var collection = &docstore.Collection[[]byte]{Name: "storage-class", Noun: "storage class profile", Restore: docstore.Local}

// Profiles holds the erasure profiles of the storage classes.
type Profiles struct {
	control *controlplane.Control
	pending map[string]*erasure.Profile // configured, but not stored yet; written only by Apply
}

// New returns the profiles that are stored in the control plane.
func New(control *controlplane.Control) *Profiles { return &Profiles{control: control} }

// Module returns the storage class feature. Call profiles.Apply first.
func Module(env feature.Env, profiles *Profiles) feature.Module {
	m := feature.Module{
		Name:        "storageclass",
		Collections: docstore.Catalog{collection},
	}
	if len(profiles.pending) > 0 {
		m.Jobs = []feature.Job{func(ctx context.Context) { profiles.retryPending(ctx, env.Logger) }}
	}
	return m
}

// Parse parses --class-profile into profiles by class. A nil profile resets the class to that of
// STANDARD.
func Parse(cfg *config.Server) (map[string]*erasure.Profile, error) {
	const op = "server"
	out := map[string]*erasure.Profile{}
	for _, entry := range strings.FieldsFunc(cfg.ClassProfile, func(r rune) bool { return r == ',' || r == ' ' }) {
		class, text, ok := strings.Cut(entry, "=")
		class = strings.ToUpper(class)
		if _, twice := out[class]; !ok || twice {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("class-profile: %q does not have the form CLASS=K+M, or repeats a class", entry))
		}
		if !slices.Contains(placement.OtherClasses(), class) {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("class-profile: unsupported storage class %q; supported classes are %s "+
				"(use --profile for STANDARD and --rrs-profile for REDUCED_REDUNDANCY)", class, strings.Join(placement.OtherClasses(), ", ")))
		}
		if out[class] = nil; text == "default" {
			continue
		}
		p, err := controlplane.ParseProfile(text)
		if err != nil {
			return nil, err
		}
		out[class] = &p
	}
	return out, nil
}

// applyTimeout is how long startup waits for the control plane to store the profiles.
const applyTimeout = 5 * time.Second

// Apply stores the configured profiles in the control plane. Classes that are not listed keep their
// profile. If the cluster has no leader, Apply lets startup continue, and the module's job stores
// the profiles later.
func (s *Profiles) Apply(ctx context.Context, cfg *config.Server, log *slog.Logger) error {
	want, err := Parse(cfg)
	if err != nil {
		return err
	}
	l := s.control.State().Layout()
	// While the cluster is waiting for its nodes, the layout is provisional and narrower than the
	// final one, so the profiles cannot be checked against it.
	waits := s.control.State().Expects().Nodes > 0
	for class, p := range want {
		if p != nil && !waits && (placement.Profiles{Standard: l.Profile(), Reduced: l.Reduced()}).With(*p) != *p {
			return errs.E("server", errs.Invalid, fmt.Sprintf("class-profile: %s=%s is invalid: a profile can have at most %d shards (one per drive of a partition), and needs at least %d parity shards "+
				"(as many as REDUCED_REDUNDANCY has)", class, p, l.N(), l.Reduced().Parity))
		}
	}
	first, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	if err = controlplane.Persist(first, func() error { return s.storeAll(first, want) }); err != nil {
		log.Warn("cannot apply --class-profile yet; will retry when the control plane accepts the change", "err", err)
		s.pending = want
	}
	return ctx.Err()
}

// retryPending retries storing the profiles that Apply could not store, until it succeeds or ctx is
// done.
func (s *Profiles) retryPending(ctx context.Context, log *slog.Logger) {
	for retry.Sleep(ctx, time.Second) {
		if s.control.HasLeader() && s.storeAll(ctx, s.pending) == nil {
			log.Info("applied the erasure profiles of --class-profile")
			return
		}
	}
}

func (s *Profiles) storeAll(ctx context.Context, want map[string]*erasure.Profile) error {
	for class, p := range want {
		if err := s.store(ctx, class, p); err != nil {
			return err
		}
	}
	return nil
}

func (s *Profiles) store(ctx context.Context, class string, p *erasure.Profile) error {
	d, there := s.control.State().Document(collection.Name, class)
	switch {
	case p == nil && !there, p != nil && there && string(d.Value) == p.String():
		return nil
	case p == nil:
		return s.control.DeleteDocument(ctx, collection.Name, class, d.Revision)
	}
	_, err := collection.Put(ctx, s.control, class, d.Revision, new([]byte(p.String())))
	if errs.Is(err, errs.Stale) { // Another node stored a profile concurrently; retry.
		return errs.As("server", errs.Unavailable, err)
	}
	return err
}

// Get returns the profile of a class, if the class has its own.
func (s *Profiles) Get(class string) (erasure.Profile, bool) {
	d, ok := s.control.State().Document(collection.Name, class)
	if !ok {
		return erasure.Profile{}, false
	}
	p, err := controlplane.ParseProfile(string(d.Value))
	return p, err == nil
}

// Fingerprint returns a string that identifies all class-specific profiles, or "" if there are
// none.
func (s *Profiles) Fingerprint() string {
	var b strings.Builder
	for d := range s.control.State().Documents(collection.Name) {
		fmt.Fprintf(&b, " %s=%s", d.Key, d.Value)
	}
	return b.String()
}
