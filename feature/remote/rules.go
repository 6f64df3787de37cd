package remote

import (
	"context"
	"reflect"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// This file changes a bucket's replication rules together with its automatic grants.

// ChangeRules replaces the replication document of source with the result of change, which may be
// called several times. In the same atomic change, source gets an automatic grant for the prefix of
// each rule in granted, unless its account has a grant for the destination, and loses the prefixes
// that its rules no longer use. The caller must be allowed to grant remotes if granted is not empty.
//
// When ChangeRules returns nil, every later write is marked according to the new rules. It does not
// work on a gateway.
func (g Grants) ChangeRules(ctx context.Context, source bucket.Bucket, granted []bucket.ReplicationRule,
	change func(*bucket.Config) ([]byte, error),
) error {
	if len(granted) > 0 {
		if err := g.RequireOpenAccount(&source); err != nil {
			return err
		}
	}
	if err := g.Env.Control.Refresh(ctx); err != nil {
		return err
	}
	c := ruleChange{granted: &bucket.Replication{Rules: granted}}
	if !g.storesPrefixes() {
		return g.changeRulesInSteps(ctx, source, c.granted, change)
	}

	err := g.Env.Control.Transact(ctx, func(tx *cluster.Transaction) (err error) { // This is the commit point.
		c.source, err = tx.Bucket(source.ID)
		if err != nil {
			return err
		}
		if c.source.Deleting {
			return errs.E(op, errs.Busy, "the bucket is being deleted")
		}
		document, err := change(c.source.Config)
		if err != nil {
			return err
		}
		if err := tx.SetBucketConfig(source.ID, bucket.ReplicationDocument, document); err != nil {
			return err
		}

		c.after = rulesOf(c.source.Config.With(bucket.ReplicationDocument, document))
		for _, remote := range c.remotes() {
			if err := g.updatePairs(ctx, tx, &c, remote); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return g.Env.Engine.Objects.FenceAfterChange(ctx, source, bucket.ReplicationDocument)
}

// storesPrefixes reports whether pairs are stored with their prefixes.
func (g Grants) storesPrefixes() bool { return g.Env.Control.State().Supports(upgrade.Transactions) }

// updatePairs applies c to the grant for one remote.
func (g Grants) updatePairs(ctx context.Context, tx *cluster.Transaction, c *ruleChange, remote string) error {
	key := g.AccountOf(&c.source) + "/" + remote
	current, revision, grantErr := grants.Get(tx, key)
	stored, _, remoteErr := collection.Get(tx, remote)
	isGranting := slices.ContainsFunc(c.granted.Rules, func(rule bucket.ReplicationRule) bool { return rule.Remote == remote })
	switch {
	case !isGranting && (current == nil || stored == nil):
		return nil // A missing or damaged grant allows nothing, and must not keep a rule from being removed.
	case grantErr != nil:
		return grantErr
	case remoteErr != nil:
		return remoteErr
	case stored == nil:
		return errNoRemote(remote)
	}
	if current == nil || current.Store != storeOf(stored.URL) { // A grant for another store counts as empty.
		current = &grant{Store: storeOf(stored.URL)}
	}

	next := *current
	next.Pairs = c.pairsAfter(current, remote)
	// A renewed pair is written even if it is unchanged, so that a concurrent removal of ended pairs conflicts.
	if !isGranting && reflect.DeepEqual(next.Pairs, current.Pairs) {
		return nil
	}
	if len(next.Pairs) > len(current.Pairs) { // The pairs of deleted buckets and rules must not fill the grant.
		state := g.Env.Control.State()
		next.Pairs = slices.DeleteFunc(next.Pairs, func(p pair) bool { return !p.belongsTo(&c.source) && p.storedPrefixes(state, remote) == nil })
	}
	if err := next.checkSize(); err != nil {
		return err
	}
	_, err := grants.Put(ctx, tx, key, revision, &next)
	return err
}

// ruleChange is a change of one bucket's rules.
type ruleChange struct {
	source  bucket.Bucket       // with the previous rules
	after   *bucket.Replication // the new rules, or nil
	granted *bucket.Replication // the new rules that get a grant
}

// remotes returns the remotes of the previous and the new rules.
func (c *ruleChange) remotes() (list []string) {
	for _, destination := range append(rulesOf(c.source.Config).Destinations(), c.after.Destinations()...) {
		remote, _, _ := strings.Cut(destination, "/")
		list = append(list, remote)
	}
	return sortedSet(list)
}

// pairsAfter returns the pairs that a remote's grant has after the change.
func (c *ruleChange) pairsAfter(current *grant, remote string) (next []pair) {
	for _, p := range current.Pairs {
		if p.belongsTo(&c.source) {
			p.Prefixes = c.prefixesAfter(current, &p, remote)
			if len(p.Prefixes) == 0 {
				continue
			}
		}
		next = append(next, p)
	}
	for _, rule := range c.granted.Rules {
		if rule.Remote == remote && !current.allows(rule.Bucket) && indexOfPair(next, &c.source, rule.Bucket) < 0 {
			p := newPair(&c.source, rule.Bucket)
			p.Prefixes = rulePrefixes(c.granted, remote, rule.Bucket)
			next = append(next, p)
		}
	}
	return next
}

// prefixesAfter returns the prefixes that an existing pair of the source has after the change.
func (c *ruleChange) prefixesAfter(current *grant, p *pair, remote string) []string {
	before := rulePrefixes(rulesOf(c.source.Config), remote, p.Destination)
	kept := before
	if !lacksPrefixes(*p) {
		kept = usedPrefixes(p.Prefixes, before)
	}
	var added []string
	if !current.allows(p.Destination) {
		added = rulePrefixes(c.granted, remote, p.Destination)
	}

	// A rule that gets its own prefix does not keep a wider one alive.
	others := slices.DeleteFunc(rulePrefixes(c.after, remote, p.Destination), func(prefix string) bool { return slices.Contains(added, prefix) })
	return sortedSet(append(usedPrefixes(kept, others), added...))
}
