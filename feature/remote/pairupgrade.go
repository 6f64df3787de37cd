package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
)

// This file handles the pairs without prefixes, which release 0.8.0 uses. They are written until the
// cluster is finalized, because an older node would not maintain the prefixes. Afterward, each of them
// takes the prefixes that its rules have.

// changeRulesInSteps is ChangeRules for a cluster without transactions.
func (g Grants) changeRulesInSteps(ctx context.Context, source bucket.Bucket, granted *bucket.Replication,
	change func(*bucket.Config) ([]byte, error),
) error {
	// A new destination is granted first, because a repeated apply skips the rules that are stored. The
	// others are granted last, because a pair would restart a revoked rule that is about to be replaced.
	used := source.Config.Replication().Destinations()
	for _, destination := range granted.Destinations() {
		if slices.Contains(used, destination) {
			continue
		}
		if err := g.addPair(ctx, &source, destination); err != nil {
			return err
		}
	}

	var written []byte
	changeErr := g.Env.Engine.Objects.ChangeBucketConfig(ctx, source, bucket.ReplicationDocument, func(c *bucket.Config) (_ []byte, err error) {
		written, err = change(c)
		return written, err
	})
	// The rules may have been stored despite an error, because the drives are fenced afterward.
	now, _ := g.Env.Control.State().BucketByID(source.ID)
	isStored := written != nil && bytes.Equal(now.Config.Document(bucket.ReplicationDocument), written)
	if changeErr != nil && !isStored {
		return changeErr
	}

	for _, destination := range granted.Destinations() {
		if err := g.addPair(ctx, &source, destination); err != nil {
			// A repeated apply would skip the stored rules, so the error must not look temporary.
			return errs.E(op, errs.Precondition, "the rules were stored, but "+destination+" could not be granted: "+errs.Public(err)+
				"; add the rules again with `ostraka admin replication add`, or grant the destination with `ostraka admin remote grant`")
		}
	}
	if changeErr != nil {
		return changeErr
	}
	kept := rulesOf(source.Config.With(bucket.ReplicationDocument, written)).Destinations()
	for _, destination := range used {
		if slices.Contains(kept, destination) {
			continue
		}
		if err := g.removePair(ctx, &source, destination); err != nil {
			return err
		}
	}
	return nil
}

// addPair gives source a pair without prefixes for REMOTE/BUCKET, unless it has such a pair, or its
// account has a grant.
func (g Grants) addPair(ctx context.Context, source *bucket.Bucket, destination string) error {
	remote, name, _ := strings.Cut(destination, "/")
	if account, automatic := g.find(source, remote, name); account || automatic != nil && lacksPrefixes(*automatic) {
		return nil
	}
	return g.change(ctx, g.AccountOf(source), remote, func(next *grant) error {
		// A pair without rules is kept unless its space is needed, because its rule may be about to be stored.
		full := len(next.Pairs) >= maxGrantedBuckets
		state := g.Env.Control.State()
		next.Pairs = slices.DeleteFunc(next.Pairs, func(p pair) bool {
			b, exists := state.Bucket(p.Source)
			isReplaced := p.belongsTo(source) && p.Destination == name
			return !exists || !p.belongsTo(&b) || isReplaced || full && p.storedPrefixes(state, remote) == nil
		})
		next.Pairs = append(next.Pairs, newPair(source, name))
		return nil
	})
}

// removePair undoes addPair.
func (g Grants) removePair(ctx context.Context, source *bucket.Bucket, destination string) error {
	remote, name, _ := strings.Cut(destination, "/")
	if _, automatic := g.find(source, remote, name); automatic == nil {
		return nil
	}
	return g.change(ctx, g.AccountOf(source), remote, func(next *grant) error {
		next.Pairs = slices.DeleteFunc(next.Pairs, func(p pair) bool { return p.belongsTo(source) && p.Destination == name })
		return nil
	})
}

// withPrefixes returns the grant that is stored under key, after its pairs without prefixes have taken
// those of their rules in s. It returns nil if the grant is nil, or has no such pair.
func withPrefixes(key string, current *grant, s *cluster.State) *grant {
	if current == nil || !slices.ContainsFunc(current.Pairs, lacksPrefixes) {
		return nil
	}
	_, remote, _ := strings.Cut(key, "/")
	next := &grant{Store: current.Store, Buckets: current.Buckets}
	for _, p := range current.Pairs {
		if lacksPrefixes(p) {
			p.Prefixes = p.storedPrefixes(s, remote)
		}
		if len(p.Prefixes) > 0 {
			next.Pairs = append(next.Pairs, p)
		}
	}
	return next
}

// UpgradeBackup returns the state of a backup as it must be restored into this cluster. Its pairs take
// the prefixes of the backup's rules, because the cluster's rules may have been widened since.
func (g Grants) UpgradeBackup(saved *cluster.State) *cluster.State {
	if !g.storesPrefixes() {
		return saved
	}
	var upgraded []cluster.Document
	for d := range saved.Documents(grants.Name) {
		current, _ := grants.Decode(d.Key, d.Value) // A damaged grant allows nothing.
		if next := withPrefixes(d.Key, current, saved); next != nil {
			d.Value, _ = json.Marshal(next) // This cannot fail, because a grant has only strings and numbers.
			upgraded = append(upgraded, d)
		}
	}
	if len(upgraded) == 0 {
		return saved
	}

	next := saved.Rewrite(saved.Buckets(), append(slices.Collect(saved.AllDocuments()), upgraded...))
	next.Version = saved.Version
	return next
}

// upgradeEvery bounds the time until a new leader upgrades the pairs, or until a failure is retried.
const upgradeEvery = time.Minute

// upgradePairs stores the prefixes of all pairs once the cluster is finalized. It runs until ctx is done.
func (g Grants) upgradePairs(ctx context.Context) {
	examined := map[string]uint64{} // the revisions of the grants that need no upgrade
	var retryAt time.Time
	for {
		changed := g.Env.Control.Changed()
		if g.storesPrefixes() && g.Env.Control.Leads() && !time.Now().Before(retryAt) {
			if err := g.upgradeGrants(ctx, examined); err != nil && ctx.Err() == nil {
				g.Env.Logger.Warn("failed to store the prefixes of automatic replication grants; will retry", "err", err)
				retryAt = time.Now().Add(upgradeEvery)
			}
		}
		if !tick.AwaitChange(ctx, changed, upgradeEvery) {
			return
		}
	}
}

// upgradeGrants upgrades the grants whose revisions are not in examined.
func (g Grants) upgradeGrants(ctx context.Context, examined map[string]uint64) (failure error) {
	for d := range g.Env.Control.State().Documents(grants.Name) {
		if examined[d.Key] == d.Revision {
			continue
		}
		granted, _ := grants.Decode(d.Key, d.Value)
		if granted == nil || !slices.ContainsFunc(granted.Pairs, lacksPrefixes) {
			examined[d.Key] = d.Revision
			continue
		}
		err := grants.Update(ctx, docstore.On(g.Env.Control), d.Key, func(current *grant) (*grant, error) {
			return withPrefixes(d.Key, current, g.Env.Control.State()), nil
		})
		if err != nil {
			failure = err
		}
	}
	return failure
}
