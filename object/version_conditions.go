package object

import (
	"strings"
	"time"

	"github.com/ostraka/ostraka/metadata"
)

// This file evaluates the preconditions of requests, such as If-Match. Each check returns the
// reason for rejecting the request, or nil if the conditions are met.

// zero reports whether no condition is set.
func (c *Conditions) zero() bool {
	return c.IfMatch == nil && c.IfNoneMatch == nil &&
		c.IfModifiedSince.IsZero() && c.IfUnmodifiedSince.IsZero() &&
		c.MatchModTime.IsZero() && c.MatchSize == nil &&
		c.currentSeq == 0
}

// matches reports whether any of tags matches etag. It ignores quotes and the weak prefix.
func matches(tags []string, etag string) bool {
	for _, t := range tags {
		t = strings.TrimPrefix(t, "W/")
		if t == "*" || strings.Trim(t, `"`) == etag {
			return true
		}
	}
	return false
}

// seconds returns t as Unix seconds, which is the precision of HTTP dates.
func seconds(t time.Time) int64 { return t.Unix() }

// checkWrite evaluates the conditions against v, the version that a write replaces. If v is nil or
// a delete marker, the object does not exist. It returns nil, ErrPrecondition or ErrNoSuchKey.
func (c *Conditions) checkWrite(v *metadata.Version) *Reason {
	live := v.IsLive()
	if c.IfNoneMatch != nil && live && matches(c.IfNoneMatch, v.ETag) {
		return ErrPrecondition
	}
	if c.IfMatch != nil {
		if !live {
			return ErrNoSuchKey
		}
		if !matches(c.IfMatch, v.ETag) {
			return ErrPrecondition
		}
	}
	return nil
}

// checkDelete evaluates the conditions against v, the target of a delete. A delete marker has no
// ETag, so only "*" matches it.
func (c *Conditions) checkDelete(v *metadata.Version) *Reason {
	if c.IfMatch == nil && c.MatchModTime.IsZero() && c.MatchSize == nil {
		return nil
	}
	if v == nil {
		return ErrNoSuchKey
	}
	if c.IfMatch != nil && !matches(c.IfMatch, v.ETag) {
		return ErrPrecondition
	}
	if !c.MatchModTime.IsZero() && seconds(c.MatchModTime) != seconds(time.Unix(0, v.ModTime)) {
		return ErrPrecondition
	}
	if c.MatchSize != nil && *c.MatchSize != v.Size {
		return ErrPrecondition
	}
	return nil
}

// checkRead evaluates the conditions of a read of v in the order of RFC 9110: If-Match takes
// precedence over If-Unmodified-Since, and If-None-Match over If-Modified-Since.
func (c *Conditions) checkRead(v *metadata.Version) *Reason {
	mod := seconds(time.Unix(0, v.ModTime))
	isTooNew := !c.IfUnmodifiedSince.IsZero() && mod > seconds(c.IfUnmodifiedSince)
	isTooOld := !c.IfModifiedSince.IsZero() && mod <= seconds(c.IfModifiedSince)
	switch {
	case c.IfMatch != nil && !matches(c.IfMatch, v.ETag):
		return ErrPrecondition
	case isTooNew && (c.IfMatch == nil || c.AlwaysCheckDates):
		return ErrPrecondition
	case matches(c.IfNoneMatch, v.ETag):
		return ErrNotModified
	case isTooOld && (c.IfNoneMatch == nil || c.AlwaysCheckDates):
		return ErrNotModified
	}
	return nil
}

// CheckRead evaluates the conditions of a read against the version that it has returned. It fails
// with ErrPrecondition or ErrNotModified, like Get.
func (c *Conditions) CheckRead(info *Info) error {
	reason := c.checkRead(&metadata.Version{ETag: info.ETag, ModTime: info.ModTime.UnixNano()})
	if reason == nil {
		return nil
	}
	return fail("CheckRead", &Failure{Reason: reason, Bucket: info.Bucket, Key: info.Key, Info: info})
}
