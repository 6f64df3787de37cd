package compare

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
)

// This file verifies the copies of current versions for replication. It walks and matches versions as
// replicas.go does, but requests a key only if the listings differ.

const (
	// A step ends after stepVersions listed versions or stepSuspects suspects, whichever comes first.
	stepVersions = 10_000
	stepSuspects = 32
	// maxDownload is the size up to which the data decides whether a copy with an unexpected ETag differs.
	maxDownload = 16 << 20
)

// The problems that Copies.Check reports.
const (
	CopyNotFound = "it does not exist at the destination"
	copyDiffers  = "the destination serves other data: a delayed request or a client has replaced the copy"
	copyOutdated = "the destination serves an older version"
	copyReturned = "it exists only at the destination"
	tagsOutdated = "the copy has other tags"
)

// Copies verifies the copies at one replication destination.
type Copies struct{ r *replicas }

// NewCopies returns the verification of b.Source, which has the given name in the rules of b.Local.
// keepsIDs is the result of KeepsVersions.
func NewCopies(b *Buckets, destination string, keepsIDs bool) Copies {
	return Copies{&replicas{Buckets: b, destination: destination, keepsIDs: keepsIDs}}
}

// Expect reports whether the destination must have a copy of a current version. etag is the ETag with
// which the destination has acknowledged that copy, or "". If a mirror should have deleted an object at the
// destination, current is a delete marker with that object's modification time.
type Expect func(ctx context.Context, current *object.Info) (etag string, expected bool, err error)

// Suspects compares the listings for a limited number of keys after the given one. It returns the keys
// that need a Check, and the last key that it has covered, or "" at the end.
func (c Copies) Suspects(ctx context.Context, after string, expect Expect) (suspects []string, next string, err error) {
	prefix := c.commonPrefix()
	if runes := []rune(prefix); after == "" && len(runes) > 0 {
		after = string(runes[:len(runes)-1])
	}
	versions := 0
	var failure error
	err = c.r.merge(ctx, remote.Range{After: after}, func(k *Key) bool {
		// At any other key, some local keys before it may still be missing from the walk.
		mayStop := k.Resumable || k.Unlisted
		if mayStop && k.Name > prefix && !strings.HasPrefix(k.Name, prefix) {
			return false
		}
		var suspect bool
		if suspect, failure = c.isSuspect(ctx, k, expect); suspect {
			suspects = append(suspects, k.Name)
		}
		versions += max(len(k.Source), len(k.Local))
		if mayStop && (versions >= stepVersions || len(suspects) >= stepSuspects) {
			next = k.Name
		}
		return failure == nil && next == ""
	})
	if err == nil {
		err = failure
	}
	return slices.Compact(slices.Sorted(slices.Values(suspects))), next, err
}

// commonPrefix returns the longest prefix of all keys that the destination's rules select.
func (c Copies) commonPrefix() string {
	prefixes := c.r.Local.Config.Replication().Prefixes(c.r.destination)
	if len(prefixes) == 0 {
		return ""
	}
	common := []rune(slices.Min(prefixes))
	for last := slices.Max(prefixes); !strings.HasPrefix(last, string(common)) && len(common) > 0; {
		common = common[:len(common)-1]
	}
	return string(common)
}

func (c Copies) isSuspect(ctx context.Context, k *Key, expect Expect) (bool, error) {
	if c.isReturned(k) {
		deletion := object.Info{Key: k.Name, VersionID: object.NullVersion, DeleteMarker: true, ModTime: k.Source[0].ModTime}
		_, expected, err := expect(ctx, &deletion)
		return expected && err == nil, err
	}
	if len(k.Local) == 0 || !c.r.replicates(&k.Local[0]) {
		return false, nil
	}
	if problem, _ := c.compareListings(k, ""); problem == "" {
		return false, nil
	}
	etag, expected, err := expect(ctx, &k.Local[0])
	if err != nil || !expected {
		return false, err
	}
	problem, _ := c.compareListings(k, etag)
	return problem != "", nil
}

// isReturned reports whether the destination of a mirror has an object that the rule should have deleted.
func (c Copies) isReturned(k *Key) bool {
	return len(k.Local) == 0 && c.r.Local.Versioning == bucket.Unversioned && c.r.planMirror(k).problem != nil
}

// compareListings returns the apparent problem with the copy of k.Local[0], or "". If only an ETag
// suggests the problem, it also returns the version whose data can decide.
func (c Copies) compareListings(k *Key, etag string) (problem string, doubtful *remote.Version) {
	l := &k.Local[0]
	if len(k.Source) == 0 {
		if l.DeleteMarker { // The destination serves nothing, like the source.
			return "", nil
		}
		return CopyNotFound, nil
	}
	if c.identifiesByID(l) {
		return c.compareByID(k), nil
	}

	current := &k.Source[0]
	hasContent := func(v remote.Version) bool {
		return !v.DeleteMarker && v.Size == l.Size && (v.ETag == l.ETag || etag != "" && v.ETag == etag)
	}
	// If both buckets have versions, the deletion of a newer local version leaves the copy noncurrent.
	hasHistory := c.r.Local.Versioning != bucket.Unversioned && c.r.Source.Versioning != bucket.Unversioned
	switch {
	case l.DeleteMarker && current.DeleteMarker, !l.DeleteMarker && hasContent(*current):
		return "", nil
	case l.DeleteMarker && c.r.Local.Versioning == bucket.Unversioned: // See Expect.
		return copyReturned, nil
	case !c.r.keepsIDs && servesOlderVersion(k):
		return copyOutdated, nil
	case l.DeleteMarker, hasHistory && slices.ContainsFunc(k.Source, hasContent):
		return "", nil
	case current.DeleteMarker:
		return CopyNotFound, nil
	case current.Size == l.Size:
		return copyDiffers, current
	}
	return copyDiffers, nil
}

// identifiesByID reports whether the copy of a version has the version's ID.
func (c Copies) identifiesByID(l *object.Info) bool {
	return c.r.keepsIDs && l.VersionID != object.NullVersion
}

// compareByID is compareListings for a version whose copy has its ID.
func (c Copies) compareByID(k *Key) string {
	l := &k.Local[0]
	i := c.r.match(k)[0]
	switch {
	case i < 0 && !l.DeleteMarker:
		return CopyNotFound
	case i < 0 && servesOlderVersion(k):
		return copyOutdated
	case i < 0, l.DeleteMarker:
		return ""
	}
	// A listing can omit tags for lack of a permission, so only listed tags are compared.
	listed := k.Source[i].Listed
	if listed != nil && len(listed.Tags) > 0 && !sameFields(listed.Tags, l.Tags, func(x, y string) bool { return x == y }) {
		return tagsOutdated
	}
	return ""
}

// servesOlderVersion reports whether the remote's current object has the data of a noncurrent local version.
func servesOlderVersion(k *Key) bool {
	current := &k.Source[0]
	return !current.DeleteMarker && slices.ContainsFunc(k.Local[1:], func(l object.Info) bool {
		return !l.DeleteMarker && l.Size == current.Size && l.ETag == current.ETag
	})
}

// Check requests the copy of a current version, and returns its problem, or "". etag is as for Expect.
// The problem is CopyNotFound only if the remote has stated that with an S3 error code.
func (c Copies) Check(ctx context.Context, current *object.Info, etag string) (problem string, err error) {
	k := &Key{Name: current.Key, Local: []object.Info{*current}, Unlisted: true}
	if err := c.r.resolve(ctx, k); err != nil {
		return "", err
	}
	if len(k.Source) > 0 && k.Source[0].Err != nil {
		return "", k.Source[0].Err
	}
	history, err := c.r.LocalVersions(ctx, k.Name)
	if err != nil {
		return "", err
	}
	if len(history) > 0 && history[0].VersionID == current.VersionID {
		k.Local = append(k.Local, history[1:]...)
	}

	problem, doubtful := c.compareListings(k, etag)
	isIntact := false
	switch {
	case problem == CopyNotFound:
		isIntact, err = c.r.Source.Exists(ctx, k.Name, c.remoteID(current))
	case doubtful != nil:
		isIntact, err = c.mayHaveSameData(ctx, doubtful, current, etag)
	}
	if isIntact || err != nil {
		return "", err
	}
	return problem, nil
}

// remoteID returns the version ID of a copy, or "" if the destination has generated it.
func (c Copies) remoteID(l *object.Info) string {
	switch {
	case !c.identifiesByID(l):
		return ""
	case c.r.Source.MinIO:
		return remote.MinIOVersionID(l.VersionID)
	}
	return l.VersionID
}

// mayHaveSameData examines a copy that has the right size, but is listed with an unexpected ETag.
func (c Copies) mayHaveSameData(ctx context.Context, v *remote.Version, l *object.Info, etag string) (bool, error) {
	served, err := c.r.Source.Current(ctx, l.Key) // Some stores list the ETag of the ciphertext.
	if err != nil || served == nil {
		return false, err
	}
	if served.ETag == l.ETag || served.ETag == etag {
		return true, nil
	}
	if l.Size > maxDownload { // With another number of parts, the same data has another ETag.
		_, acknowledgedParts, _ := strings.Cut(etag, "-")
		_, servedParts, _ := strings.Cut(served.ETag, "-")
		return etag == "" || acknowledgedParts != servedParts, nil
	}

	data, err := c.r.Source.Open(ctx, v)
	if errors.Is(err, remote.ErrArchived) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	defer data.Close()
	return c.r.SameData(ctx, data, l)
}
