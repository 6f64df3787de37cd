package remote

import (
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
)

// This file defines automatic grants, and computes which keys they cover.

// pair is an automatic grant. It lets one local bucket replicate to one bucket of the remote.
//
// It covers a key only if the key has both one of Prefixes and the prefix of a rule that the local
// bucket has for the destination. It therefore shrinks and ends with the rules, even if a gateway
// changes them, and only an operator can widen it.
type pair struct {
	Source string `json:"source"`
	// Created identifies the local bucket, because a restore keeps its creation time, unlike its ID.
	Created     int64  `json:"created"`
	Destination string `json:"destination"`
	// Prefixes holds the sorted prefixes that an operator has granted. It is empty in a pair from before
	// cluster version 9, which only the rules limit. See pairupgrade.go.
	Prefixes []string `json:"prefixes,omitempty"`
}

func newPair(source *bucket.Bucket, destination string) pair {
	return pair{Source: source.Name, Created: source.Created.UnixNano(), Destination: destination}
}

func (p *pair) belongsTo(b *bucket.Bucket) bool {
	return p.Source == b.Name && p.Created == b.Created.UnixNano()
}

func lacksPrefixes(p pair) bool { return len(p.Prefixes) == 0 }

// indexOfPair returns the index of the pair for source and a bucket of the remote, or -1.
func indexOfPair(pairs []pair, source *bucket.Bucket, destination string) int {
	return slices.IndexFunc(pairs, func(p pair) bool { return p.belongsTo(source) && p.Destination == destination })
}

// limit returns the parts of the sorted prefixes of some rules that p has granted.
func (p *pair) limit(rules []string) (covered []string) {
	if lacksPrefixes(*p) {
		return rules
	}
	for _, prefix := range rules {
		if hasAnyPrefix(prefix, p.Prefixes) {
			covered = append(covered, prefix)
			continue
		}
		for _, granted := range p.Prefixes {
			if strings.HasPrefix(granted, prefix) {
				covered = append(covered, granted)
			}
		}
	}
	return sortedSet(covered)
}

// rulePrefixes returns the sorted prefixes of the rules for one bucket of a remote. r may be nil.
func rulePrefixes(r *bucket.Replication, remote, name string) (list []string) {
	if r == nil {
		return nil
	}
	for i := range r.Rules {
		if rule := &r.Rules[i]; rule.Remote == remote && rule.Bucket == name {
			list = append(list, rule.Prefix)
		}
	}
	return sortedSet(list)
}

// rulesOf returns the rules that keep a bucket's pairs alive. Staged rules are about to return.
func rulesOf(c *bucket.Config) *bucket.Replication {
	if staged := c.StagedReplication(); staged != nil {
		return staged
	}
	return c.Replication()
}

// storedPrefixes returns the prefixes of the rules that the bucket of p has for its destination in s.
func (p *pair) storedPrefixes(s *cluster.State, remote string) []string {
	b, exists := s.Bucket(p.Source)
	if !exists || !p.belongsTo(&b) {
		return nil
	}
	return rulePrefixes(rulesOf(b.Config), remote, p.Destination)
}

// usedPrefixes returns the granted prefixes that have keys in common with one of the rules' prefixes.
// It never splits a prefix, so that an account's rules cannot make a grant too large to change.
func usedPrefixes(granted, rules []string) []string {
	return slices.DeleteFunc(slices.Clone(granted), func(prefix string) bool {
		return !slices.ContainsFunc(rules, func(rule string) bool {
			return strings.HasPrefix(rule, prefix) || strings.HasPrefix(prefix, rule)
		})
	})
}

// withoutEndedPrefixes returns pairs without the prefixes that no rule in s uses, and without the
// pairs that have no other.
func withoutEndedPrefixes(pairs []pair, s *cluster.State, remote string) (kept []pair) {
	for _, p := range pairs {
		if !lacksPrefixes(p) {
			p.Prefixes = usedPrefixes(p.Prefixes, p.storedPrefixes(s, remote))
			if len(p.Prefixes) == 0 {
				continue
			}
		}
		kept = append(kept, p)
	}
	return kept
}

func hasAnyPrefix(key string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// sortedSet sorts list in place, and removes its duplicates.
func sortedSet(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}
