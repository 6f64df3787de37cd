package object

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// lockTime is a fake LockClock whose time the test controls.
type lockTime struct {
	now, covered, uncovered time.Time
	fails                   error
}

func (c *lockTime) Now() time.Time { return c.now }
func (c *lockTime) Cover(_ context.Context, until time.Time) error {
	if c.fails == nil && until.After(c.covered) {
		c.covered = until
	}
	return c.fails
}
func (c *lockTime) Uncovered(until time.Time) { c.uncovered = until }

// The wall clock alone must not end a retention. The retention date must be
// registered with the lock clock before the version is committed.
func TestRetentionExpiresByLockClock(t *testing.T) {
	ctx := context.Background()
	clock := &lockTime{now: time.Now()}
	wall := time.Now
	s := newStack(t, stackOptions{tune: func(c *Config) { c.Locks, c.Now = clock, func() time.Time { return wall() } }})
	s.bucketFor("bkt", Enabled)
	if err := s.SetBucketConfig(ctx, "bkt", bucket.LockDocument, bucket.Retention{Mode: bucket.Governance, Days: 2}.Encode()); err != nil {
		t.Fatal(err)
	}
	ends := clock.now.Add(48 * time.Hour)
	near := func(a time.Time) bool { return a.Sub(ends).Abs() < time.Minute }
	info, err := s.put("bkt", "k", body(1, 100), PutOptions{})
	if err != nil || info.RetainMode != bucket.Governance || !near(info.RetainUntil) || clock.covered.Before(info.RetainUntil) {
		t.Fatalf("a version is retained until %v, but the lock clock covers %v: %v", info.RetainUntil, clock.covered, err)
	}
	if _, err := s.put("bkt", "copied", body(1, 100), PutOptions{}); err != nil {
		t.Fatal(err)
	}
	clock.covered = time.Time{}
	if r, err := s.Copy(
		ctx,
		"bkt",
		"copied",
		"bkt",
		"copied",
		CopyOptions{ReplaceMeta: true},
	); err != nil || r.Info.RetainMode != bucket.Governance || !near(r.Info.RetainUntil) ||
		clock.covered.Before(r.Info.RetainUntil) {
		t.Errorf("a copy onto itself is retained until %v, but the lock clock covers %v: %v", r.Info.RetainUntil, clock.covered, err)
	}
	wall = func() time.Time { return time.Now().Add(1000 * time.Hour) }
	remove := DeleteOptions{VersionID: &info.VersionID}
	_, err = s.Delete(ctx, "bkt", "k", remove)
	var f *Failure
	if !errors.As(err, &f) || f.Reason != ErrLocked || !f.RetainUntil.Equal(info.RetainUntil) || !f.LockTime.Equal(clock.now) || !clock.uncovered.Equal(info.RetainUntil) {
		t.Errorf("with a wall clock that is ahead: got %v, %+v, and the uncovered retentions %v", err, f, clock.uncovered)
	}
	wall = func() time.Time { return time.Now().Add(-23 * time.Hour) }
	if info, err := s.put("bkt", "slow", body(1, 100), PutOptions{}); err != nil || !near(info.RetainUntil) {
		t.Errorf("with a wall clock that is behind, a version is retained until %v: %v", info.RetainUntil, err)
	}
	wall = func() time.Time { return info.RetainUntil }
	clock.now = info.RetainUntil.Add(-time.Second)
	if _, err := s.Delete(ctx, "bkt", "k", remove); !errors.Is(err, ErrLocked) {
		t.Errorf("a second before its end: %v", err)
	}
	clock.now = info.RetainUntil
	if _, err := s.Delete(ctx, "bkt", "k", remove); err != nil {
		t.Errorf("at its end: %v", err)
	}

	if _, err := s.put("bkt", "k", body(1, 100), PutOptions{Lock: Lock{RetainUntil: clock.now, RetainMode: bucket.Governance}}); !errors.Is(err, ErrPastRetention) {
		t.Errorf("a retention in the past: got %v, want ErrPastRetention", err)
	}
	clock.fails = errs.E("test", errs.Unavailable, "the control plane has no leader")
	if _, err := s.put("bkt", "k", body(1, 100), PutOptions{}); !errs.Is(err, errs.Unavailable) {
		t.Errorf("a retention that the lock clock cannot cover: got %v, want the kind Unavailable", err)
	}
	if page, err := s.ListVersions(ctx, "bkt", ListVersionsOptions{Limit: 10, Prefix: "k"}); err != nil || len(page.Versions) != 0 {
		t.Errorf("after the rejected write: got the versions %+v, %v", page.Versions, err)
	}
}

func TestLockOfACompletedUpload(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	if err := s.SetBucketConfig(ctx, "bkt", bucket.LockDocument, bucket.Retention{Mode: bucket.Compliance, Days: 2}.Encode()); err != nil {
		t.Fatal(err)
	}
	own := Lock{RetainUntil: time.Now().Add(time.Hour).Truncate(time.Second).UTC(), RetainMode: bucket.Governance, HoldOff: true}
	for _, lock := range []Lock{{}, own} {
		up, err := s.CreateUpload(ctx, "bkt", "k", UploadOptions{Lock: lock})
		if err != nil {
			t.Fatal(err)
		}
		part, err := s.PutPart(ctx, "bkt", "k", up.UploadID, 1, bytes.NewReader([]byte("x")), PartOptions{Size: 1})
		if err != nil {
			t.Fatal(err)
		}
		info, err := s.CompleteUpload(ctx, "bkt", "k", up.UploadID, []CompletedPart{{Number: 1, ETag: part.ETag}}, CompleteOptions{})
		switch {
		case err != nil || up.Locked != lock.IsSet():
			t.Errorf("an upload with the lock %+v: %+v, %v", lock, up, err)
		case lock.IsSet() && info.Lock != own:
			t.Errorf("an upload with the lock %+v created a version with %+v", lock, info.Lock)
		case !lock.IsSet() && (info.RetainMode != bucket.Compliance || time.Until(info.RetainUntil).Hours() < 47):
			t.Errorf("an upload without a lock created a version with %+v", info.Lock)
		}
	}
}

// Changing a version in place must preserve its lock. Only a caller that is allowed to bypass
// governance retention can weaken the lock.
func TestLocksChangeInPlace(t *testing.T) {
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	if _, err := s.put("bkt", "k", body(1, 100), PutOptions{}); err != nil {
		t.Fatal(err)
	}
	soon := time.Now().Add(time.Hour).Truncate(time.Second).UTC()
	retain := func(until time.Time, mode uint8, bypass bool) error {
		_, err := s.Retain(ctx, "bkt", "k", nil, until, mode, bypass)
		return err
	}
	for i, c := range []struct {
		until  time.Time
		mode   uint8
		bypass bool
		locked bool
	}{
		{soon, bucket.Governance, false, false},
		{soon.Add(-time.Second), bucket.Governance, false, true},
		{soon, bucket.Compliance, false, true},
		{time.Time{}, 0, false, true},
		{soon.Add(time.Second), bucket.Governance, false, false},
		{soon, bucket.Governance, true, false},
		{soon, bucket.Compliance, true, false},
		{soon, bucket.Governance, true, true},
		{time.Time{}, 0, true, true},
		{soon.Add(time.Second), bucket.Compliance, false, false},
	} {
		if err := retain(c.until, c.mode, c.bypass); errors.Is(err, ErrLocked) != c.locked || err != nil && !c.locked {
			t.Errorf("change %d, %+v: %v", i, c, err)
		}
	}
	info, err := s.Modify(ctx, "bkt", "k", nil, func(v *metadata.Version) error { v.Tags = []metadata.Field{{Name: "a", Value: "b"}}; return nil })
	if err != nil || len(info.Tags) != 1 || info.RetainMode != bucket.Compliance || !info.RetainUntil.Equal(soon.Add(time.Second)) {
		t.Errorf("new tags of a locked version: %+v, %v", info, err)
	}
}
