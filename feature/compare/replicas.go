package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file compares a bucket with one of its replication destinations. Only what the rules replicate
// must be equal. Version deletions and lifecycle actions are not replicated, so their effects are
// reported separately, as excluded. Neither leaves a trace, so they are recognized by these effects:
//
//   - A version exists only at the destination.
//   - A noncurrent version has been delivered, but does not exist at the destination.
//   - A delete marker has no replication mark, in a bucket with lifecycle rules.
//
// A current version that the destination lacks is always a difference, whatever its mark claims. So is
// one that the destination hides below another object, unless one of those causes can explain that object.
//
// The same code compares the current objects of two buckets that no rule connects.

const maxExcluded = 100 // excluded keys that one page lists

// KeepsVersions reports whether the destination of a rule keeps the IDs and times of versions.
type KeepsVersions func(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (bool, error)

// replicas is the comparison of one page of a replicated bucket.
type replicas struct {
	*Buckets
	destination string // if empty, there is no rule, and all keys are compared
	keepsIDs    bool
	data        bool
	currentOnly bool // compare only current versions, and exclude nothing

	mu       sync.Mutex // guards the fields below
	excluded []adminapi.KeyProblem
	count    int64
	notes    []string
}

// page compares the keys after the given one.
func (r *replicas) page(ctx context.Context, after string, check func(context.Context, *Key) (*adminapi.KeyProblem, error)) (*adminapi.BucketPage, error) {
	page, err := r.Page(ctx, after, check)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(r.excluded, func(a, b adminapi.KeyProblem) int { return strings.Compare(a.Key, b.Key) })
	page.Replicated, page.Excluded, page.ExcludedCount, page.Notes = r.destination != "", r.excluded, r.count, append(page.Notes, r.notes...)
	return page, nil
}

func (r *replicas) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
	}
}

// ruleFor returns the rule that replicates an object with the given key and tags, or nil.
func (r *replicas) ruleFor(key string, tags []metadata.Field) *bucket.ReplicationRule {
	tagged := func(name, value string) bool { return slices.Contains(tags, metadata.Field{Name: name, Value: value}) }
	for _, rule := range r.Local.Config.Replication().Match(key, tagged) {
		if rule.Destination() == r.destination {
			return rule
		}
	}
	return nil
}

// pair is a local version and its replica.
type pair struct {
	local  *object.Info
	remote *remote.Version
}

// plan is the result of comparing the listings of one key.
type plan struct {
	pairs             []pair // the versions whose contents must be equal
	problem, excluded *adminapi.KeyProblem
	hidden            bool // the remote has the current version, but serves one that does not exist locally
}

// covers reports whether a key is compared.
func (r *replicas) covers(k *Key) bool {
	if r.destination == "" {
		return true
	}
	if r.currentOnly { // The destination may still serve an earlier object whose tags matched a rule.
		rules := r.Local.Config.Replication().Match(k.Name, func(_, _ string) bool { return true })
		return slices.ContainsFunc(rules, func(rule *bucket.ReplicationRule) bool { return rule.Destination() == r.destination })
	}
	return r.ruleFor(k.Name, nil) != nil || slices.ContainsFunc(k.Local, func(l object.Info) bool { return r.ruleFor(k.Name, l.Tags) != nil })
}

func (r *replicas) check(ctx context.Context, k *Key) (*adminapi.KeyProblem, error) {
	if !r.covers(k) {
		return nil, nil
	}
	if err := r.resolve(ctx, k); err != nil {
		return Problem(ctx, k, "", err)
	}
	var p plan
	if r.currentOnly || r.Local.Versioning == bucket.Unversioned || r.Source.Versioning != bucket.Enabled || r.Source.CurrentOnly() {
		p = r.planMirror(k)
	} else {
		p = r.planVersions(k)
	}
	if p.problem != nil {
		return p.problem, nil
	}
	for _, x := range p.pairs {
		if text, err := r.difference(ctx, x); err != nil {
			return Problem(ctx, k, x.local.VersionID, err)
		} else if text != "" {
			return &adminapi.KeyProblem{Key: k.Name, VersionID: x.local.VersionID, Problem: text}, nil
		}
	}
	if p.hidden {
		if text, err := r.servedDifference(ctx, k); err != nil {
			return Problem(ctx, k, "", err)
		} else if text != "" {
			return &adminapi.KeyProblem{Key: k.Name, Problem: text}, nil
		}
	}
	if p.excluded != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.count++; len(r.excluded) < maxExcluded {
			r.excluded = append(r.excluded, *p.excluded)
		}
	}
	return nil, nil
}

// resolve requests a key that the destination has not listed. Unlike Resolve, it sends no local version
// IDs, because the destination may generate its own.
func (r *replicas) resolve(ctx context.Context, k *Key) (err error) {
	if !k.Unlisted {
		return nil
	}
	if k.Source, err = r.Source.ListKey(ctx, k.Name); err != nil || len(k.Source) > 0 {
		return err
	}
	current, err := r.Source.Current(ctx, k.Name)
	if current != nil {
		k.Source = []remote.Version{*current}
	}
	return err
}

const onlyAtRemote = "it exists only at the remote: either the local copy was deleted or expired, or a client wrote it directly to the remote"

func missing(l *object.Info) string {
	switch l.Replication {
	case object.ReplicationPending:
		return "it does not exist at the remote: its replication is pending"
	case object.ReplicationFailed:
		return "it does not exist at the remote: its replication has failed"
	case object.ReplicationCompleted, object.ReplicationReplica: // Version deletions are not replicated.
		return "it does not exist at the remote: if a client deleted it there, delete it here too; " +
			"otherwise, run `ostraka admin replication resync`"
	}
	return "it does not exist at the remote; to send it, run `ostraka admin replication resync`"
}

// planMirror compares the current versions of a key.
func (r *replicas) planMirror(k *Key) (p plan) {
	inLocal, inRemote := len(k.Local) > 0 && !k.Local[0].DeleteMarker, len(k.Source) > 0 && !k.Source[0].DeleteMarker
	rule := r.ruleFor(k.Name, nil)
	switch {
	case inLocal && r.destination != "" && r.ruleFor(k.Name, k.Local[0].Tags) == nil && !(inRemote && r.currentOnly):
	case inLocal && inRemote:
		p.pairs = []pair{{&k.Local[0], &k.Source[0]}}
	case inLocal && len(k.Source) > 0 && r.currentOnly:
		p.problem = &adminapi.KeyProblem{Key: k.Name, Problem: "its current version at the remote is a delete marker"}
	case inLocal && r.destination == "":
		p.problem = &adminapi.KeyProblem{Key: k.Name, Problem: "it does not exist at the remote"}
	case inLocal:
		p.problem = &adminapi.KeyProblem{Key: k.Name, Problem: missing(&k.Local[0])}
	case inRemote && rule != nil && (rule.Deletes || rule.DeleteMarkers && len(k.Local) > 0) && r.Local.Config.Lifecycle() == nil:
		p.problem = &adminapi.KeyProblem{Key: k.Name, Problem: "it exists only at the remote, although the replication rule should have deleted it there"}
	case inRemote && r.currentOnly:
		p.problem = &adminapi.KeyProblem{Key: k.Name, Problem: onlyAtRemote}
	case inRemote:
		p.excluded = &adminapi.KeyProblem{Key: k.Name, Problem: onlyAtRemote}
	}
	return p
}

// match returns, for each local version, the index of its replica in k.Source, or -1.
func (r *replicas) match(k *Key) []int {
	found, used := slices.Repeat([]int{-1}, len(k.Local)), make([]bool, len(k.Source))
	// pass assigns to each remaining local version the newest remaining remote version with the same key.
	pass := func(local func(*object.Info) string, other func(*remote.Version) string) {
		free := map[string][]int{}
		for j := range k.Source {
			if !used[j] {
				key := other(&k.Source[j])
				free[key] = append(free[key], j)
			}
		}
		for i := range k.Local {
			if key := local(&k.Local[i]); found[i] < 0 && len(free[key]) > 0 {
				found[i], free[key] = free[key][0], free[key][1:]
				used[found[i]] = true
			}
		}
	}
	if r.keepsIDs {
		byID := func(v *remote.Version) string { return v.ID }
		pass(func(l *object.Info) string { return l.VersionID }, byID)
		pass(func(l *object.Info) string { return remote.MinIOVersionID(l.VersionID) }, byID)
	}
	for _, withETag := range []bool{true, false} {
		content := func(marker bool, size int64, etag string) string {
			if marker || !withETag {
				etag = ""
			}
			return fmt.Sprint(marker, size, "/", etag)
		}
		pass(func(l *object.Info) string {
			if r.keepsIDs && l.VersionID != object.NullVersion || !r.replicates(l) {
				return ""
			}
			return content(l.DeleteMarker, l.Size, l.ETag)
		}, func(v *remote.Version) string { return content(v.DeleteMarker, v.Size, v.ETag) })
	}
	return found
}

// replicates reports whether a rule selects a local version.
func (r *replicas) replicates(l *object.Info) bool {
	rule := r.ruleFor(l.Key, l.Tags)
	return rule != nil && (!l.DeleteMarker || rule.DeleteMarkers)
}

// planVersions compares the histories of a key.
func (r *replicas) planVersions(k *Key) (p plan) {
	report := func(to **adminapi.KeyProblem, id, text string) {
		*to = cmp.Or(*to, &adminapi.KeyProblem{Key: k.Name, VersionID: id, Problem: text})
	}
	found, used, previous := r.match(k), make([]bool, len(k.Source)), -1
	for i, j := range found {
		l := &k.Local[i]
		delivered := l.Replication == object.ReplicationCompleted || l.Replication == object.ReplicationReplica
		switch {
		case j >= 0:
			// Without IDs, the order of older versions is not kept if a delivery is repeated.
			if j < previous && r.keepsIDs && l.VersionID != object.NullVersion {
				report(&p.problem, l.VersionID, "the versions are in a different order")
			}
			used[j], previous, p.pairs = true, j, append(p.pairs, pair{l, &k.Source[j]})
		case !r.replicates(l):
		case l.DeleteMarker && l.Replication == "" && r.Local.Config.Lifecycle() != nil:
			report(&p.excluded, l.VersionID, "a local lifecycle rule created this delete marker, so it is not replicated")
		case delivered && i > 0:
			report(&p.excluded, l.VersionID, "this noncurrent version was replicated, but the remote's copy has since expired or been deleted")
		default:
			report(&p.problem, l.VersionID, missing(l))
		}
	}
	if len(found) > 0 && found[0] > 0 && !used[0] && !(k.Local[0].DeleteMarker && k.Source[0].DeleteMarker) {
		p.excluded = &adminapi.KeyProblem{Key: k.Name, VersionID: k.Source[0].ID,
			Problem: "the remote has the current version, but also has a newer version or delete marker that does not exist locally"}
		p.hidden = true
	}
	if j := slices.Index(used, false); j >= 0 {
		report(&p.excluded, k.Source[j].ID, onlyAtRemote)
	}
	if !r.keepsIDs && len(p.pairs) > 0 && p.pairs[0].remote != &k.Source[0] {
		newest := &k.Source[0]
		if slices.ContainsFunc(p.pairs[1:], func(x pair) bool {
			return x.remote.DeleteMarker == newest.DeleteMarker && x.remote.ETag == newest.ETag
		}) {
			report(&p.problem, p.pairs[0].local.VersionID, "the remote's current version matches an older version of the local object")
		}
	}
	return p
}

var md5ETag = regexp.MustCompile(`^[0-9a-f]{32}$`)

// difference describes the first difference between a version and its replica, or returns "".
func (r *replicas) difference(ctx context.Context, x pair) (string, error) {
	l, v := x.local, x.remote
	sameID := r.keepsIDs && l.VersionID != object.NullVersion && (v.ID == l.VersionID || v.ID == remote.MinIOVersionID(l.VersionID))
	switch {
	case v.DeleteMarker != l.DeleteMarker:
		return "it is a delete marker in one bucket, but not in the other", nil
	case v.Size != l.Size:
		return fmt.Sprintf("the size is %d at the remote and %d here", v.Size, l.Size) + r.newerSide(x), nil
	case sameID && v.ModTime.Unix() != l.ModTime.Unix():
		return fmt.Sprintf("the modification time is %s at the remote and %s here", v.ModTime.UTC(), l.ModTime.UTC()), nil
	case v.DeleteMarker:
		return "", nil
	case sameID && v.ETag != l.ETag && !r.Source.MinIO:
		return fmt.Sprintf("the ETag is %q at the remote and %q here", v.ETag, l.ETag), nil
	}
	// Different MD5 sums suggest different data, but encryption also changes an ETag.
	// If the delivery is incomplete, the remote may have an earlier object of the same size.
	undelivered := l.Replication == object.ReplicationPending || l.Replication == object.ReplicationFailed
	suspect := v.ETag != l.ETag && (undelivered || r.currentOnly || md5ETag.MatchString(v.ETag) && md5ETag.MatchString(l.ETag))
	if !r.data && !suspect {
		if v.ETag != l.ETag {
			r.note("the remote generates its own ETags for some objects; use --data to compare their contents")
		}
		if ListedAttributesMatch(v, l) {
			return "", nil
		}
		a, err := r.stat(ctx, v)
		if err != nil {
			return "", err
		}
		return r.attributeDifference(ctx, *a, x), nil
	}
	source, err := r.Source.Open(ctx, v)
	if errors.Is(err, remote.ErrArchived) {
		return r.archivedDifference(ctx, x)
	} else if err != nil {
		return "", err
	}
	defer source.Close()
	if same, err := r.SameData(ctx, source, l); err != nil || !same {
		return "the data differs" + r.newerSide(x), err
	}
	return r.attributeDifference(ctx, *source.Attributes, x), nil
}

// newerSide helps an operator to choose between two current objects that no rule keeps equal.
func (r *replicas) newerSide(x pair) string {
	if r.destination != "" {
		return ""
	}
	return fmt.Sprintf("; it was written at %s at the remote and at %s here",
		x.remote.ModTime.UTC().Format(time.RFC3339), x.local.ModTime.UTC().Format(time.RFC3339))
}

// archivedDifference compares a version with a replica whose data cannot be read.
func (r *replicas) archivedDifference(ctx context.Context, x pair) (string, error) {
	r.archived.Store(true)
	a, err := r.Source.Head(ctx, x.remote)
	if err != nil {
		return "", err
	}
	// With SSE-KMS or other part sizes, a replica has its own ETag. Then only its delivery is evidence.
	opaque := a.Encryption == bucket.AWSKMS || len(x.local.Encryption) > 0 || !md5ETag.MatchString(x.remote.ETag) || !md5ETag.MatchString(x.local.ETag)
	if x.remote.ETag != x.local.ETag {
		if !opaque || r.data || r.destination == "" || x.local.Replication != object.ReplicationCompleted {
			return "its ETag differs, and its data is archived at the remote: restore it there to compare the data", nil
		}
		r.note("some archived objects have their own ETags at the remote, so only their sizes and attributes were compared")
	}
	return r.attributeDifference(ctx, *a, x), nil
}

// attributeDifference is like AttributeDifference, but ignores what the destination's own settings
// determine: the storage class, the encryption, and the defaults for retention and the content type.
func (r *replicas) attributeDifference(ctx context.Context, a remote.Attributes, x pair) string {
	l := x.local
	a.EventHold = false                                                        // It comes from the destination's default retention.
	if a.Class, a.Encryption = l.Class, ""; !l.RetainUntil.After(time.Now()) { // Most stores reject an expired retention.
		a.Lock.RetainMode, a.Lock.RetainUntil = l.RetainMode, l.RetainUntil
	}
	isType := func(f metadata.Field) bool { return f.Name == "content-type" }
	if !slices.ContainsFunc(l.Headers, isType) {
		a.Headers = slices.DeleteFunc(slices.Clone(a.Headers), isType)
	}
	if len(a.Tags) == 0 && len(l.Tags) > 0 && r.Local.Config.DestinationState(r.destination).TagsDropped != "" {
		r.note("replication has dropped tags, so missing tags were not counted as differences")
		a.Tags = l.Tags
	}
	if len(a.Tags) == 0 && len(l.Tags) > 0 {
		switch err := r.Source.CheckTags(ctx, x.remote); {
		case errs.Is(err, errs.Unsupported):
			r.note("the remote does not support tags, so they were not compared")
			a.Tags = l.Tags
		case errs.Is(err, errs.Denied):
			return "cannot read its tags at the remote: allow s3:GetObjectTagging and s3:GetObjectVersionTagging there"
		}
	}
	return AttributeDifference(&a, l)
}
