package replication

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/bucket"
)

// duplicateNotes returns the result of findDuplicates for a bucket. Callers from other accounts get
// no notes.
func (s *Service) duplicateNotes(ctx context.Context, b *bucket.Bucket) []string {
	rules := b.Config.Replication()
	user := admin.BucketUserOf(ctx)
	if rules == nil || user != nil && !user.InOwnerAccount() {
		return nil
	}
	return findDuplicates(b.Name, rules.Rules, s.grants.Address)
}

// findDuplicates returns a note for each destination that receives the same keys as an earlier one,
// through another remote with the same URL. addressOf returns a remote's URL, or "" if it is unknown.
//
// Such rules are not rejected, because some stores give each tenant its own bucket names.
func findDuplicates(source string, rules []bucket.ReplicationRule, addressOf func(remote string) string) (notes []string) {
	byLocation := map[string][]*bucket.ReplicationRule{}
	reported := map[string]bool{}
	for i := range rules {
		rule := &rules[i]
		address := addressOf(rule.Remote)
		if rule.Disabled || address == "" {
			continue
		}

		location := address + "/" + rule.Bucket
		earlier := byLocation[location]
		byLocation[location] = append(earlier, rule)
		at := slices.IndexFunc(earlier, func(o *bucket.ReplicationRule) bool {
			overlaps := strings.HasPrefix(o.Prefix, rule.Prefix) || strings.HasPrefix(rule.Prefix, o.Prefix)
			return overlaps && o.Remote != rule.Remote
		})
		if at < 0 || reported[rule.Destination()] {
			continue
		}

		reported[rule.Destination()] = true
		notes = append(notes, fmt.Sprintf("%s replicates to both %s and %s, whose remotes have the same URL; "+
			"if they are the same bucket, objects that match both rules are sent twice without adding a copy, "+
			"so remove one rule with `ostraka admin replication remove`", source, earlier[at].Destination(), rule.Destination()))
	}
	return notes
}
