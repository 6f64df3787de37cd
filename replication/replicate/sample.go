package replicate

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
)

// This file decides which versions must have a copy, selects a sample of them, and confirms misses.

const (
	sampleSize   = 16
	firstPage    = 256 // keys at the start of a rule's prefix from which a sample is drawn
	seekPage     = 32  // keys after each random position
	maxSeeks     = 12
	maxPrefixes  = 4
	confirmDelay = time.Second // between the two lookups that confirm a miss
	// resaveAfter is the time for which an unchanged result is not stored again.
	resaveAfter = time.Minute
)

// Inspector examines the copies at destinations. It changes nothing. An error of the kind Precondition
// means that the destination does not allow the examination, for example for lack of a permission.
type Inspector interface {
	// InspectCopy looks up the copy of a current version.
	InspectCopy(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule, c *Copy) (Fault, error)
	// ListSuspects compares the listings of the source and the destination for a limited number of keys
	// after the given one. It returns the keys whose copies appear to be missing or to differ, and the last
	// key that it has covered, or "" at the end. expect returns nil for a version that needs no copy.
	// If only the destination has an object, and a mirror's rule replicates its deletion, expect receives a
	// delete marker with that object's modification time. InspectCopy accepts that marker too.
	ListSuspects(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule, after string,
		expect func(context.Context, *object.Info) (*Copy, error)) (suspects []string, next string, err error)
}

// Copy describes a current version that the destination must have.
type Copy struct {
	Version object.Info
	Mark    object.Mark // zero if the version should have been marked, but was not
}

// Fault is the result of Inspector.InspectCopy. It is zero if the copy is intact.
type Fault struct {
	Problem  string
	NotFound bool // the destination has stated that the copy does not exist
}

// verifier verifies one destination under one revision of the rules.
type verifier struct {
	s      *Sender
	bucket object.Bucket
	rule   *bucket.ReplicationRule
	before Verification // when the verifier was created
}

func (s *Sender) newVerifier(b object.Bucket, rule *bucket.ReplicationRule) *verifier {
	return &verifier{s: s, bucket: b, rule: rule, before: s.VerificationOf(b, rule)}
}

// selectingRule returns the rule under which a version may have to have a copy, or nil. It reads no record.
func (x *verifier) selectingRule(v *object.Info) *bucket.ReplicationRule {
	for _, rule := range x.bucket.Config.Replication().Match(v.Key, tagsOf(v)) {
		switch {
		case rule.Destination() != x.rule.Destination():
		case x.before.mayHaveExpired(v.ModTime, x.s.now()):
		case v.DeleteMarker && !rule.DeleteMarkers:
		case v.Replication == "" && !rule.Existing:
		case v.Replication == object.ReplicationReplica && rule.Replicas != bucket.ForwardReplicas:
		case rule.Readded != "" && !rule.Existing && v.ModTime.Before(x.before.Since): // An earlier rule may have marked it.
		default:
			return rule
		}
	}
	return nil
}

// expect returns the copy that the destination must have of a listed current version, or nil.
func (x *verifier) expect(ctx context.Context, v *object.Info) (*Copy, error) {
	rule := x.selectingRule(v)
	if rule == nil {
		return nil, nil
	}
	destination := rule.Destination()
	marked, _, err := x.s.marks.Newest(ctx, addressOf(x.bucket.ID, v.Key), destination, math.MaxUint64)
	if err != nil {
		return nil, err
	}
	if marked == nil { // After its backfill, a rule for existing objects has missed this write.
		isSettled := v.Replication == "" || v.Replication == object.ReplicationCompleted
		if rule.Existing && isSettled && !v.DeleteMarker {
			return &Copy{Version: *v}, nil
		}
		return nil, nil
	}

	mark := marked.State.Mark(destination)
	isUnsentReplica := marked.State.Replica &&
		(rule.Replicas != bucket.ForwardReplicas || x.bucket.Config.DestinationState(destination).IsOriginOf(marked.State.Via))
	if !isSameVersion(&marked.Info, v) || mark.Pending() || !mark.Delivered || mark.HasYielded() || marked.WrittenOff || isUnsentReplica {
		return nil, nil
	}
	return &Copy{Version: *v, Mark: *mark}, nil
}

func isSameVersion(a, b *object.Info) bool {
	return a.VersionID == b.VersionID && a.ETag == b.ETag && a.ModTime.Equal(b.ModTime)
}

// expectKey is like expect for the present state of a key. It returns nil while the sender is still
// rechecking or replacing the copy.
func (x *verifier) expectKey(ctx context.Context, key string) (*Copy, error) {
	current, k, err := x.readKey(ctx, key)
	if err != nil || current == nil || isInProgress(&k, x.rule.Destination()) {
		return nil, err
	}
	return x.expect(ctx, current)
}

// readKey returns the current version of a key, or nil, and then its backlog.
func (x *verifier) readKey(ctx context.Context, key string) (current *object.Info, k object.KeyBacklog, err error) {
	page, err := x.s.store.ListVersions(ctx, x.bucket, object.ListVersionsOptions{Prefix: key, Limit: 1, Attributes: true})
	if err != nil {
		return nil, k, err
	}
	if len(page.Versions) > 0 && page.Versions[0].Key == key {
		current = &page.Versions[0]
	}
	k, err = x.s.marks.Backlog(ctx, addressOf(x.bucket.ID, key), 0, nil)
	return current, k, err
}

// isInProgress reports whether the sender is still changing or rechecking a key at a destination.
func isInProgress(k *object.KeyBacklog, destination string) bool {
	check := k.Check(destination)
	return check.NeedsVerification() || check.Promoted != 0 || k.Totals[destination].Count > 0
}

// inspectKey examines the copy of a key. It returns a miss only if two lookups have found a fault, and the
// version has not changed during them. Unless anyFault is set, only an absent copy is a miss.
func (x *verifier) inspectKey(ctx context.Context, key string, anyFault bool) (miss *Miss, intact bool, err error) {
	c, err := x.expectKey(ctx, key)
	if err != nil || c == nil {
		return nil, false, localFailure(err)
	}
	var fault Fault
	for lookup := range 2 {
		if lookup > 0 && !retry.Sleep(ctx, confirmDelay) {
			return nil, false, ctx.Err()
		}
		if fault, err = x.s.inspector.InspectCopy(ctx, x.bucket, x.rule, c); err != nil {
			return nil, false, err
		}
		if fault.Problem == "" || !fault.NotFound && !anyFault {
			return nil, fault.Problem == "", nil
		}
	}

	after, err := x.expectKey(ctx, key)
	if err != nil || after == nil || !isSameVersion(&after.Version, &c.Version) || after.Mark.Last != c.Mark.Last {
		return nil, false, localFailure(err)
	}
	return &Miss{Key: key, VersionID: c.Version.VersionID, Modified: c.Version.ModTime, Problem: fault.Problem}, false, nil
}

// localFailure keeps an error of the source from being taken for the destination's refusal.
func localFailure(err error) error {
	if err == nil {
		return nil
	}
	return errs.E("replicate.verify", errs.Unavailable, "cannot read the source: "+errs.Public(err))
}

// inspection is the result of inspectKeys.
type inspection struct {
	examined []string // the keys with a definite result
	misses   []Miss
	intact   int
}

// inspectKeys calls inspectKey for all keys. After an error, it also returns the results for the other keys.
func (x *verifier) inspectKeys(ctx context.Context, keys []string, anyFault func(key string) bool) (inspection, error) {
	misses := make([]*Miss, len(keys))
	intact := make([]bool, len(keys))
	finished := make([]bool, len(keys))
	err := parallel.Try(len(keys), maxConcurrentReads, func(i int) (err error) {
		misses[i], intact[i], err = x.inspectKey(ctx, keys[i], anyFault(keys[i]))
		finished[i] = err == nil
		return err
	})

	var result inspection
	for i, key := range keys {
		if finished[i] {
			result.examined = append(result.examined, key)
		}
		if misses[i] != nil {
			result.misses = append(result.misses, *misses[i])
		}
		if intact[i] {
			result.intact++
		}
	}
	return result, err
}

// checkSample looks up the known misses and a sample of other copies, and stores the result. It is not an
// error if the destination does not allow the lookups. During a backfill, it does nothing, because an
// unmarked version then needs no copy yet.
func (s *Sender) checkSample(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) error {
	if s.inspector == nil || s.planOf(b).statusOf(rule.Destination()).Backfilling {
		return nil
	}
	s.mu.Lock()
	p := s.probeStateOf(b, rule)
	absences := p.absences
	s.mu.Unlock()

	if err := s.takeSample(ctx, b, rule); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.sampledAbsences = max(p.sampledAbsences, absences)
	p.awaitsSample = false
	return nil
}

// takeSample performs the lookups of checkSample, and stores their result.
func (s *Sender) takeSample(ctx context.Context, b object.Bucket, rule *bucket.ReplicationRule) error {
	x := s.newVerifier(b, rule)
	keys, err := x.selectSample(ctx)
	if err != nil {
		return localFailure(err)
	}
	known := map[string]bool{}
	for _, m := range x.before.Misses {
		known[m.Key] = true
		keys = append(keys, m.Key)
	}
	slices.Sort(keys)
	result, err := x.inspectKeys(ctx, slices.Compact(keys), func(key string) bool { return known[key] })

	var refusal string
	if errs.Is(err, errs.Precondition) {
		refusal = errs.Public(err)
	} else if err != nil && len(result.misses) == 0 {
		return err
	}
	now := s.now()
	isVerified := err == nil && result.intact > 0
	isUnchanged := len(known) == 0 && len(result.misses) == 0 && refusal == x.before.SampleError && !(isVerified && x.before.Verified.IsZero())
	if isUnchanged && now.Sub(x.before.Sampled).Abs() < resaveAfter {
		return nil
	}
	return s.updateVerification(ctx, b, rule, func(v *Verification) {
		v.Sampled = now
		if v.ComparisonError == v.SampleError {
			v.ComparisonError = ""
		}
		v.SampleError = refusal
		v.replaceMisses(result.examined, result.misses, now)
		if isVerified && len(v.Misses) == 0 {
			v.Verified = now
		}
	})
}

// selectSample returns up to sampleSize keys from different parts of the bucket. They include the oldest
// object that it has listed.
func (x *verifier) selectSample(ctx context.Context) ([]string, error) {
	prefixes := x.bucket.Config.Replication().Prefixes(x.rule.Destination())
	shuffle(prefixes)
	prefixes = prefixes[:min(len(prefixes), maxPrefixes)]

	var pages [][]object.Info
	for _, prefix := range prefixes {
		found, err := x.listRandomPages(ctx, prefix, maxSeeks/len(prefixes))
		if err != nil {
			return nil, err
		}
		pages = append(pages, found...)
	}
	all := slices.Concat(pages...)
	if len(all) == 0 {
		return nil, nil
	}

	oldest := slices.MinFunc(all, func(a, b object.Info) int { return a.ModTime.Compare(b.ModTime) })
	keys := []string{oldest.Key}
	for i := range firstPage {
		for _, page := range pages {
			if i < len(page) && len(keys) < sampleSize && !slices.Contains(keys, page[i].Key) {
				keys = append(keys, page[i].Key)
			}
		}
	}
	return keys, nil
}

// listRandomPages returns the objects that may need a copy, from the first page under a prefix and from
// pages at random positions. Each page is shuffled.
func (x *verifier) listRandomPages(ctx context.Context, prefix string, seeks int) (pages [][]object.Info, err error) {
	options := object.ListOptions{Prefix: prefix, Limit: firstPage, Attributes: true}
	var landmark string // a listed key, from which the next position is derived
	for i := range 1 + seeks {
		page, err := x.s.store.List(ctx, x.bucket, options)
		if err != nil {
			return nil, err
		}
		if len(page.Objects) > 0 {
			landmark = page.Objects[rand.IntN(len(page.Objects))].Key
		}
		selected := slices.DeleteFunc(page.Objects, func(v object.Info) bool { return x.selectingRule(&v) == nil })
		shuffle(selected)
		pages = append(pages, selected)
		if i == 0 && !page.Truncated || landmark == "" {
			break
		}
		options.After = randomPosition(prefix, landmark)
		options.Limit = seekPage
	}
	return pages, nil
}

// randomPosition returns a position under prefix that shares a random number of characters with key. It
// continues with a random digit if the key does, because names with dates and numbers are common.
func randomPosition(prefix, key string) string {
	rest := []rune(key[len(prefix):])
	if len(rest) == 0 {
		return key
	}
	kept := rand.IntN(1 + rand.IntN(len(rest))) // An early change moves further.
	next := '0' + rand.Int32N('z'-'0'+1)
	if c := rest[kept]; '0' <= c && c <= '9' && rand.IntN(4) > 0 {
		next = '0' + rand.Int32N(10)
	}
	return prefix + string(rest[:kept]) + string(next)
}

func shuffle[T any](list []T) {
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
}
